import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Security
import Store

/// Replaces the peer secret after a removal, and publishes the key with which this node can return if it
/// misses a replacement.
final class SecretRotator: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .seconds(1)
    /// Until its key is recorded, a node can return only at its member URL.
    private static let startupInterval: Instant.TimeAmount = .milliseconds(50)
    private static let proposalInterval: Instant.TimeAmount = .seconds(5)
    /// The notices to a removed member go first, because every request carries the secret's proof.
    private static let rotationDelay: Instant.TimeAmount = .seconds(2)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let gate: ConnectionGate
    private let submitter: CommandSubmitter
    private var nextCheck: Instant = .zero
    private var nextProposal: Instant = .zero
    private var dueSince: Instant?

    init(core: ReplicaCore, gate: ConnectionGate, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.gate = gate
        self.submitter = submitter
    }

    /// Needs no deadline, because gossip wakes every node that has peers, and the metrics sampler all others.
    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.interval
        let isOverlapping: Bool = gate.keyring.advanceOverlap(to: now)
        configuration.tls?.cluster?.isRemoved = core.isRemoved
        guard !environment.isStopping else { return }
        if gate.acceptsSecret { updateMemberKeys() }
        guard let revocation = dueRevocation else {
            dueSince = nil
            return
        }
        let since: Instant = dueSince ?? now
        dueSince = since
        guard now - since >= Self.rotationDelay, !isOverlapping else { return }
        dueSince = nil
        gate.keyring.rotate(revoking: revocation, isConfidential: memberList.isEncrypted)
        report(.notice("replaced the peer secret, because a member was removed"))
    }

    private func updateMemberKeys() {
        let keys: [String: String] = core.keyspace.memberKeys
        gate.keyring.update(memberKeys: keys)
        guard !memberList.peers.isEmpty, !core.isRemoved, nextProposal <= now else { return }
        var action: PublishMemberKey = PublishMemberKey()
        action.member = memberList.localID
        action.fingerprint = gate.keyring.memberKeyFingerprint
        guard keys[configuration.name] != action.fingerprint else { return }
        guard core.leaderHint != nil, core.keyspace.memberList.version > 0 else {
            nextCheck = now + Self.startupInterval
            return
        }
        nextProposal = now + Self.proposalInterval
        submitter.submitInternal(.act(AnyAction(action)))
    }

    /// On the leader, the members to revoke, unless the secret does so already or protects nothing.
    private var dueRevocation: Revocation? {
        guard core.isReady, gate.keyring.isRequired || configuration.tls != nil else { return nil }
        let nodes: [ClosedRange<UInt64>] = core.keyspace.revokedMembers
        let revocation: Revocation = Revocation(history: core.keyspace.history, nodes: nodes)
        guard !nodes.isEmpty, revocation != gate.keyring.secret?.summary.revocation else { return nil }
        // The quorum may need a leaving member until its removal is committed.
        return memberList.members.contains { core.keyspace.memberList.hasRemoved($0.id) } ? nil : revocation
    }
}

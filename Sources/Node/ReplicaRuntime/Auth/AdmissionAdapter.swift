package import API
package import Admission
import Backups
import Consensus
import NodeServices
import NodeSettings
package import Primitives
import Replication
package import Store

/// The source of a replica's users and permissions.
package protocol AccessAuthority: AnyObject {
    /// The root replica's state, if the replica has only a part of it.
    var rootAccess: Access? { get }
    /// Calls `completion` once the replica has every change that was committed before the call, or after a
    /// timeout. It gets the reason if the root replica could not catch up.
    func catchUp(then completion: @escaping (ProblemCode?) -> Void)
    func isVerified(_ password: Redacted, of user: String) -> Bool
    func verify(
        _ password: Redacted, of user: String, for client: WaitingClient,
        then completion: @escaping (PasswordVerdict) -> Void)
}

/// Shows a replica to its `AdmissionControl`.
package final class AdmissionAdapter: AdmissionHost {
    /// Set by the replica's owner before the first request.
    package unowned var authority: (any AccessAuthority)!
    /// Called when the replica gets input, possibly after its part of the turn.
    package var onInput: () -> Void = {}
    private let environment: NodeEnvironment
    private let core: ReplicaCore
    private let shared: SharedAccess
    private let recoveryToken: RecoveryToken?

    init(core: ReplicaCore, shared: SharedAccess, recoveryToken: RecoveryToken?) {
        environment = core.environment
        self.core = core
        self.shared = shared
        self.recoveryToken = recoveryToken
    }

    package var now: Instant { environment.now }
    package var wall: WallTime { environment.wall }
    package var authTime: WallTime { max(core.keyspace.lastTime, environment.wall) }
    package var access: AccessSummary {
        // Passed `inout`, because reading the property would copy the users and tokens.
        func summary(of keyspace: inout Keyspace) -> AccessSummary { AccessSummary(keyspace.access) }
        return summary(of: &core.borrowedKeyspace)
    }
    package var accessState: Access { core.keyspace.access }
    package var rootAccess: Access? { authority.rootAccess }
    package var keyspace: Keyspace { core.keyspace }
    package var hasBeenCurrent: Bool { core.currentAsOf != nil }
    package var hasFailed: Bool { environment.failure != nil }

    package var outage: Refusal? {
        if environment.isDraining { return .shuttingDown }
        guard let reason = core.outOfService else { return nil }
        return .outOfService(reason.message(node: environment.configuration.name))
    }

    package var startupState: AuthReadiness.NodeState {
        .init(
            appliedIndex: core.keyspace.appliedIndex,
            hasLeader: core.raft.leader != nil,
            hasLostData: core.missingVote != nil, now: now, isRemoved: core.isRemoved)
    }

    package func readIndex(
        within timeout: Instant.TimeAmount, then completion: @escaping ((any Error)?) -> Void
    ) {
        read(register(completion), within: timeout)
    }

    package func refreshAccess(
        within timeout: Instant.TimeAmount, then completion: @escaping ((any Error)?) -> Void
    ) {
        var rootFailure: Problem?
        // Registered first, so that a shutdown finds the call while it waits for the root group.
        let token: UInt64 = register { completion($0 ?? rootFailure) }
        authority.catchUp { [weak self] failure in
            rootFailure = failure.map { Problem($0) }
            self?.read(token, within: timeout)
        }
    }

    private func register(_ completion: @escaping ((any Error)?) -> Void) -> UInt64 {
        let detail: String? = core.isRemoved ? core.policy.removalDetail : nil
        return core.pending.insert(.continuation { code in completion(code.map { Problem($0, detail) }) })
    }

    private func read(_ token: UInt64, within timeout: Instant.TimeAmount) {
        onInput()
        core.requestReadIndex(token: token, deadline: now + timeout)
    }

    package func recordUse(ofToken id: String) { shared.recordUse(ofToken: id) }

    package func isRecoveryToken(_ secret: Redacted) -> Bool { recoveryToken?.matches(secret) == true }

    package func isVerified(_ password: Redacted, of user: String) -> Bool {
        authority.isVerified(password, of: user)
    }

    package func verify(
        _ password: Redacted, of user: String, for client: WaitingClient,
        then completion: @escaping (PasswordVerdict) -> Void
    ) {
        authority.verify(password, of: user, for: client, then: completion)
    }
}

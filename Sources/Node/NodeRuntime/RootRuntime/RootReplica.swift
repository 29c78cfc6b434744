import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store

/// The replica of `default`, as the rest of the node uses it: it has the catalogue, members and users.
final class RootReplica: EnvironmentAccess {
    /// How long a request waits for the root group before it proceeds with this node's copy of it.
    static let catchUpTimeout = Instant.TimeAmount.seconds(1)

    let environment: NodeEnvironment
    let replica: HostedReplica
    let core: ReplicaCore
    let passwords: PasswordVerifier
    private let locator: any PeerLocator
    private let gate: ConnectionGate
    private let node: any ProcessView
    /// Whether the root replica has input that only its next turn will process.
    var needsTurn = false
    /// Whether namespaces may be served with this node's copy of the catalogue and the permissions.
    var freshness: CatalogueFreshness = CatalogueFreshness(at: .zero) {
        didSet { cachedSnapshot = nil }
    }
    /// Whether the node has started far enough for clients to reach it, also through a load balancer.
    var servesClients: Bool = false {
        didSet {
            core.node.setServesClients(servesClients)
            cachedSnapshot = nil
        }
    }
    private var cachedSnapshot: RootSnapshot?

    init(
        _ replica: HostedReplica, passwords: PasswordVerifier, locator: any PeerLocator, gate: ConnectionGate,
        node: any ProcessView
    ) {
        environment = replica.environment
        core = replica.core
        self.replica = replica
        self.passwords = passwords
        self.locator = locator
        self.gate = gate
        self.node = node
        replica.components.base.admissionHost.onInput = { [weak self] in self?.needsTurn = true }
    }

    func start() throws(StartError) { try replica.start(locator: locator, authority: passwords) }

    /// Serves a request that names no other namespace than `default`.
    func route(_ request: Request, on handle: RequestHandle) {
        if gate.requiresClientCertificate || gate.policy.isConfined { updateGate() }
        replica.route(request, on: handle)
    }

    func updateGate() { gate.setAuthentication(enabled: replica.admission.isAuthEnabled) }

    /// Looks for a new address of a member that is unreachable.
    func relocate(_ member: NodeID) { locator.relocate(member) }

    var startupChecks: [NodeStatus.Check] { replica.components.operations.statusReporter.startupChecks() }
    var level: FormatLevel { core.keyspace.agreedLevel }
    var accessVersion: UInt64 { core.keyspace.access.version }

    /// Returns the same object until the permissions, the level or the node's startup state change.
    func snapshot() -> RootSnapshot {
        if let cachedSnapshot, cachedSnapshot.access.version == accessVersion, cachedSnapshot.level == level {
            return cachedSnapshot
        }
        let snapshot: RootSnapshot = RootSnapshot(
            of: core, freshness: freshness, servesClients: servesClients)
        cachedSnapshot = snapshot
        return snapshot
    }

    /// Makes the next snapshot include the current members and the number of replicas.
    func invalidateSnapshot() { cachedSnapshot = nil }

    /// Whether an injected fault blocks a request to a node or its response.
    func isPartitioned(from peer: NodeID) -> Bool {
        node.isPartitioned(memberList.localID, from: peer, at: now)
    }

    func submit(_ action: some Action) { submit(erased: AnyAction(action)) }

    func submit(erased action: AnyAction) {
        replica.submitter.submitInternal(.act(action))
        needsTurn = true
    }

    /// Proposes a client's write, and responds with its outcome.
    func write(_ plan: WritePlan, on handle: RequestHandle) {
        replica.components.handlers.writes.write(plan, on: handle)
        needsTurn = true
    }

    /// On the leader, makes all nodes write their commit index to disk, which they otherwise do only with the
    /// next entry. A node that restarts without a quorum knows the catalogue only up to that index.
    func persistCommitIndex() {
        guard core.isLeader else { return }
        replica.submitter.submitInternal(.agree(core.keyspace.agreedLevel))
        needsTurn = true
    }

    /// Calls `completion` once this node has applied everything that the root group has committed, or with
    /// the reason why that can't be confirmed.
    func catchUp(then completion: @escaping (ProblemCode?) -> Void) {
        let token = core.pending.insert(.continuation(completion))
        core.requestReadIndex(token: token, deadline: now + Self.catchUpTimeout)
        needsTurn = true
    }
}

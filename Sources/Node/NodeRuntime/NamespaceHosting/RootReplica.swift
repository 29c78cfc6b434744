import API
import Messaging
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store

/// What the hosting of namespaces, the relay and the ports need from the root replica.
final class RootReplica: EnvironmentAccess {

    /// How long a request waits for the root group before it proceeds with this node's copy of it.
    static let catchUpTimeout = Instant.TimeAmount.seconds(1)

    let environment: NodeEnvironment
    let services: RequestServices
    let process: ProcessResources
    let passwords: PasswordVerifier
    let backups: BackupCoordinator
    let locator: any PeerLocator
    let status: StatusReporter
    let usedMemory: () -> Int
    let handle: ReplicaHandle
    let core: ReplicaCore
    let responder: Responder
    let watches: WatchManager
    private let writes: WriteHandler
    let peerConnections: PeerConnections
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

    init(_ components: RootComponents) {
        let replica: ReplicaComponents = components.replica
        environment = components.environment
        process = components.process
        passwords = components.passwords
        locator = components.locator
        services = replica.services
        core = services.core
        responder = services.responder
        handle = ReplicaHandle(replica)
        peerConnections = replica.cluster.peerConnections
        watches = replica.hostedReplica.watches
        writes = replica.hostedReplica.writes
        backups = replica.operations.backups
        status = replica.operations.statusReporter
        usedMemory = { [resources = replica.operations.resources] in resources.usedMemory }
        services.admissionHost.onInput = { [weak self] in self?.needsTurn = true }
    }

    var gate: ConnectionGate { process.shared.gate }
    var restoreWorkers: WorkerPool { process.shared.workers.restores }
    var transport: HTTPTransport { process.http }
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

    /// The members that are alive according to gossip, including this node.
    var liveNodes: Set<NodeID> {
        Set(process.shared.mainLoop.datagrams.membership.liveMembers + [memberList.localID])
    }

    /// Whether an injected fault blocks a request to a node or its response.
    func isPartitioned(from node: NodeID) -> Bool {
        process.shared.isPartitioned(memberList.localID, from: node)
    }

    func submit(_ action: some Action) { submit(erased: AnyAction(action)) }

    func submit(erased action: AnyAction) {
        services.submitter.submitInternal(.act(action))
        needsTurn = true
    }

    /// Proposes a client's write, and responds with its outcome.
    func write(_ plan: WritePlan, on handle: RequestHandle) {
        writes.write(plan, on: handle)
        needsTurn = true
    }

    /// On the leader, makes all nodes write their commit index to disk, which they otherwise do only with the
    /// next entry. A node that restarts without a quorum knows the catalogue only up to that index.
    func persistCommitIndex() {
        guard core.isLeader else { return }
        services.submitter.submitInternal(.agree(core.keyspace.agreedLevel))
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

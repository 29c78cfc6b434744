import API
import Consensus
import FaultInjection
import Gossip
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// What the replicas of namespaces need from the root replica in the same process.
final class RootReplica: EnvironmentAccess {
    /// The resolved addresses of the `host:port` in a member's URL.
    struct Addresses: Equatable {
        let authority: String
        private(set) var all: [SocketAddress]

        mutating func rotate() { if all.count > 1 { all.append(all.removeFirst()) } }

        static func == (a: Addresses, b: Addresses) -> Bool {
            a.authority == b.authority && a.all.map(\.description) == b.all.map(\.description)
        }
    }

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
    let memory = SharedMemoryGauge()
    var addresses: [NodeID: Addresses] = [:]
    /// Whether the root replica has input that only its next turn will process.
    var needsTurn = false
    /// Whether namespaces may be served with this node's copy of the catalogue and the permissions.
    var freshness: CatalogueFreshness = CatalogueFreshness(at: .zero)
    /// Whether the node has started far enough for clients to reach it, also through a load balancer.
    var servesClients: Bool = false {
        didSet { core.node.setServesClients(servesClients) }
    }

    init(components: NodeComponents, process: ProcessResources) {
        (environment, services) = (components.services.environment, components.services)
        passwords = components.services.admissionHost.passwords
        locator = components.cluster.locator
        backups = components.operations.backups
        self.process = process
        status = components.operations.statusReporter
        usedMemory = { [resources = components.operations.resources] in resources.usedMemory }
        services.admissionHost.onInput = { [weak self] in self?.needsTurn = true }
    }

    var core: ReplicaCore { services.core }
    var level: FormatLevel { core.node.replica.keyspace.agreedLevel }
    var accessVersion: UInt64 { core.node.replica.keyspace.access.version }

    /// The members that are alive according to gossip, including this node.
    var liveNodes: Set<NodeID> { Set(process.datagrams.membership.liveMembers + [memberList.localID]) }

    /// Whether an injected fault blocks a request to a node or its response.
    func isPartitioned(from node: NodeID) -> Bool {
        guard let control = process.faultControl else { return false }
        let local: NodeID = memberList.localID
        return control.table.isBlocked(local, node, at: now) || control.table.isBlocked(node, local, at: now)
    }

    func submit(_ action: some Action) {
        services.submitter.submitInternal(.act(AnyAction(action)))
        needsTurn = true
    }

    /// On the leader, makes all nodes write their commit index to disk, which they otherwise do only with the
    /// next entry. A node that restarts without a quorum knows the catalogue only up to that index.
    func persistCommitIndex() {
        guard core.node.replica.raft.role == .leader else { return }
        services.submitter.submitInternal(.agree(core.node.replica.keyspace.agreedLevel))
        needsTurn = true
    }

    /// Calls `completion` once this node has applied everything that the root group has committed, or with
    /// the reason why that can't be confirmed.
    func catchUp(then completion: @escaping (ProblemCode?) -> Void) {
        let token = core.pending.insert(.continuation(completion))
        core.step(.read(token: token, deadline: now + Self.catchUpTimeout))
        needsTurn = true
    }
}

/// Measures and trims the process's memory for many replicas, without repeating the work for each.
final class SharedMemoryGauge {
    private var sample = (bytes: 0, validUntil: Instant.zero)
    private var nextTrim = Instant.zero

    func used() -> Int {
        let now = Clock.now()
        if now >= sample.validUntil { sample = (Memory.used(), now + .milliseconds(2)) }
        return sample.bytes
    }

    /// Returns false if it is too early for another trim.
    @discardableResult func trim() -> Bool {
        let start = Clock.now()
        guard start >= nextTrim else { return false }
        Memory.trim()
        let end = Clock.now()
        // Trimming a large heap is slow, so it may take only a tenth of the event loop's time.
        (nextTrim, sample.validUntil) = (end + (end - start) * 10, .zero)
        return true
    }
}

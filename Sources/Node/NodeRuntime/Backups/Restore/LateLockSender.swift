import Primitives
import ReplicaRuntime
import Store

/// Passes locks that were reported late from the catalogue to the carried shards that this node leads.
final class LateLockSender: EnvironmentAccess {
    private static let retryInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private var inFlight: Set<ShardID> = []
    /// The delays that shards have started. Repeating one would undo an operator's end of it.
    private var started: [ShardID: LockDelay] = [:]
    private(set) var deadline: Instant = .zero

    init(root: RootReplica, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.host = host
    }

    func catalogueChanged() { deadline = .zero }

    func advance() {
        guard deadline <= now else { return }
        let entries: [Namespace] = host.catalogue.values.filter {
            $0.isCarried && $0.servesClients && $0.restored.lockDelay != LockDelay()
        }
        started = started.filter { id, _ in entries.contains { $0.shardID == id } }
        deadline = entries.isEmpty ? .never : now + Self.retryInterval
        for entry in entries.sorted(by: { $0.shardID < $1.shardID }) {
            if started[entry.shardID] == entry.restored.lockDelay {
                root.submit(ConfirmShardDelay(of: entry))
            } else if let replica = host.loops[entry.group], replica.statistics.isLeader {
                send(entry, to: replica)
            }
        }
    }

    private func send(_ entry: Namespace, to replica: OpenReplica) {
        guard inFlight.insert(entry.shardID).inserted else { return }
        host.loops.submit(.act(AnyAction(DelayShardLocks(of: entry))), to: entry.shardID, in: replica) {
            [self] outcome in
            inFlight.remove(entry.shardID)
            let result: NamespaceChange? = outcome?.output()
            if result != nil { started[entry.shardID] = entry.restored.lockDelay }
        }
    }
}

import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Fences the replaced shards of this node's carriers, and reports their locks to the root group.
///
/// Every replica of a carrier does this, so no step depends on a particular node.
final class ShardFencer: EnvironmentAccess {
    private struct Key: Hashable {
        let group: GroupID
        let shard: ShardID
    }

    private enum Stage {
        case asking
        case searching(BackgroundTask<LockDelay>)
        case waiting(until: Instant)
    }

    private static let retryInterval: Instant.TimeAmount = .seconds(1)
    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let workers: NodeWorkers
    private let host: NamespaceHost
    private var stages: [Key: Stage] = [:]
    private(set) var deadline: Instant = .zero

    init(root: RootReplica, workers: NodeWorkers, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.workers = workers
        self.host = host
    }

    func catalogueChanged() { deadline = min(deadline, now + Self.pollInterval) }

    func advance() {
        guard deadline <= now else { return }
        let records: [DeletedLocks] = root.core.keyspace.deletedLocks().filter {
            $0.awaitsFence && host.groups[$0.group]?.replica(on: memberList.localID) != nil
        }
        let keys: [Key] = records.map { Key(group: $0.group, shard: $0.shard) }
        stages = stages.filter { keys.contains($0.key) }
        deadline = records.isEmpty ? .never : now + Self.pollInterval
        for (key, record) in zip(keys, records) {
            switch stages[key] ?? .waiting(until: now) {
            case .asking: break
            case .waiting(let until): if until <= now { ask(key) }
            case .searching(let task):
                guard let delay = task.result else { continue }
                stages[key] = .waiting(until: now + Self.retryInterval)
                root.submit(ReportDeletedLocks(delay, ofFenced: record))
            }
        }
    }

    /// Searches the shard's last state if the replica has applied the fence, and otherwise proposes that.
    private func ask(_ key: Key) {
        guard let replica = host.loops[key.group] else { return }
        stages[key] = .asking
        host.readShard(key.shard, in: replica) { [self] shard in
            guard let shard, shard.record.isFenced else { return fence(key) }
            stages[key] = .searching(
                BackgroundTask(on: workers.restores) { _ in LockDelay(afterClosing: shard.keyspace) })
        }
    }

    private func fence(_ key: Key) {
        guard let replica = host.loops[key.group] else { return stages[key] = nil }
        let change: ChangeShard = ChangeShard(.fence, of: key.shard, epoch: 0)
        host.loops.submit(.act(AnyAction(change)), to: .carrier, in: replica) { [self] outcome in
            let result: ShardChange? = outcome?.output()
            stages[key] = .waiting(until: result == nil ? now + Self.retryInterval : now)
        }
    }
}

extension NamespaceHost {
    /// Gets a copy of a shard from a running replica; nil if that lacks the shard, or has closed.
    func readShard(_ id: ShardID, in replica: OpenReplica, completion: @escaping (CarriedShard?) -> Void) {
        loops.run(on: replica) { replica -> [CarriedShard] in
            replica.core.groupStore.shards[id].map { [$0] } ?? []
        } completion: {
            completion($0?.first)
        }
    }
}

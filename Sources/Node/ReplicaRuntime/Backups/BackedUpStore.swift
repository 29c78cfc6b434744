import Backups
import Consensus
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store

/// A shard's time in one group. It tells the reports of workers from those for an earlier stay.
package struct ShardStay: Hashable, Sendable {
    let id: ShardID
    let epoch: UInt64

    init(_ record: ShardRecord) {
        id = record.id
        epoch = record.epoch
    }
}

/// A copy of one store's state, from which a worker encodes a backup.
struct FrozenState: Sendable {
    /// Nil for a group's own store.
    let shard: ShardID?
    let state: Keyspace
    let cluster: ClusterID

    var position: LogPosition { LogPosition(index: state.appliedIndex, term: state.appliedTerm) }
}

/// Where the backups of one store come from: the files of its group, or for a carried shard the memory.
protocol BackedUpStore: AnyObject {
    var core: ReplicaCore { get }
    /// Nil for the group's own store.
    var stay: ShardStay? { get }
    /// The cluster ID in the files.
    var cluster: ClusterID { get }
    /// Where the store has the small files of its backups.
    var directory: String { get }
    var watermark: BackupWatermark? { get }
    /// Whether this replica has had none of the store's earlier entries, so that others back them up.
    var isNew: Bool { get }
    /// The number of stores whose audits take turns with this one's.
    var peerCount: Int { get }

    /// Nil while the store has further entries here. Otherwise the last one to copy; zero for none.
    var end: LogIndex? { get }
    /// Whether the store has ended in a group that goes on, so that no final backup will copy its entries.
    var isDivided: Bool { get }
    /// The store alone, without any entry after its end.
    var state: Keyspace { get }
    /// Whether the group's checkpoints have this store and nothing else.
    var hasCheckpoints: Bool { get }

    /// The entry before the first one that can be read.
    var logBase: LogIndex { get }
    /// The last entry that is known, whether or not it is applied.
    var lastIndex: LogIndex { get }
    func term(at index: LogIndex) -> Term?
    func cachedEntry(at index: LogIndex) -> Entry?
    /// Whether an applied entry can be read only later.
    func isPending(_ index: LogIndex) -> Bool
    /// Returns the first of these entries, or nil if the log worker will report them.
    func read(_ range: Range<LogIndex>) -> [Entry]?
    /// Notes that the backups need no entry up to this one.
    func release(upTo index: LogIndex)

    /// Returns, only once, the state in which a new shard has begun, so that its span can begin there.
    func takeFirstState() -> FrozenState?
    /// Returns whether a full backup may begin. If not, the coordinator is told when to ask again.
    func admitFullBackup() -> Bool
    /// Returns when a periodic timer is next due, after at most `delay`.
    func wakeTime(after delay: Instant.TimeAmount) -> Instant
}

extension BackedUpStore {
    /// The last applied entry that belongs to the store.
    var appliedIndex: LogIndex { end ?? core.keyspace.appliedIndex }
    var frozen: FrozenState { FrozenState(shard: stay?.id, state: state, cluster: cluster) }
}

/// A group's own store, whose entries are those of the log up to its seal.
final class OwnBackupStore: BackedUpStore {
    let core: ReplicaCore
    let watermark: BackupWatermark?
    private let diskQueue: WorkQueue<LogCommand>
    private let isCarrier: Bool

    init(core: ReplicaCore, records: ReplicaRecords, queues: ReplicaQueues) {
        self.core = core
        watermark = records.watermark
        diskQueue = queues.disk
        isCarrier = core.configuration.namespace.map(Namespace.isCarrierName) ?? false
    }

    var stay: ShardStay? { nil }
    var cluster: ClusterID { core.memberList.cluster }
    var directory: String { core.configuration.dataDirectory }
    var isNew: Bool { core.raft.lastIndex == .zero || core.keyspace.history.isPendingRestore }
    var peerCount: Int { core.configuration.namespace == nil ? 1 : core.environment.replicaCount - 1 }

    var end: LogIndex? {
        guard isCarrier || !core.groupStore.shards.ownPhase.isOwned else { return nil }
        return isCarrier ? .zero : core.groupStore.shards.sealedOwnStore?.keyspace.appliedIndex ?? .zero
    }

    var isDivided: Bool { end ?? .zero > .zero && core.groupStore.shards.all.count > 1 }
    var state: Keyspace { core.groupStore.shards.sealedOwnStore?.keyspace ?? core.groupStore.ownStore }
    var hasCheckpoints: Bool { core.groupStore.shards.isEmpty }

    var logBase: LogIndex { LogIndex(core.raft.firstIndex.rawValue - 1) }
    var lastIndex: LogIndex { core.raft.lastIndex }
    func term(at index: LogIndex) -> Term? { core.raft.term(at: index) }
    func cachedEntry(at index: LogIndex) -> Entry? { core.node.replica.cachedEntry(at: index) }

    func isPending(_: LogIndex) -> Bool { false }

    func read(_ range: Range<LogIndex>) -> [Entry]? {
        diskQueue.deliver(.inspect(token: IncrementalScheduler.token, range))
        return nil
    }

    /// Only checkpoints shorten the log.
    func release(upTo _: LogIndex) {}

    func takeFirstState() -> FrozenState? { nil }
    func admitFullBackup() -> Bool { true }
    func wakeTime(after delay: Instant.TimeAmount) -> Instant { core.now + delay }
}

/// A carried shard, whose entries are in its journal. ``CarrierBackups`` copies the last ones.
final class CarriedBackupStore: BackedUpStore {
    private static let maxTimerGrid: Instant.TimeAmount = .seconds(1)

    let core: ReplicaCore
    let cluster: ClusterID
    let directory: String
    let watermark: BackupWatermark?
    let isNew: Bool
    private let shard: ShardStay
    private let limits: BackupLimits
    private var firstState: FrozenState?

    init(_ record: ShardRecord, core: ReplicaCore, records: ReplicaRecords, limits: BackupLimits) {
        self.core = core
        self.limits = limits
        shard = ShardStay(record)
        cluster = Namespace.clusterID(of: record.id, in: records.rootCluster)
        directory = ShardRecords(of: record.id, in: core.configuration.dataDirectory).directory
        watermark = records.shardWatermarks[shard] ?? nil
        isNew = records.shardWatermarks[shard] == nil
        if isNew, record.epoch == 0, core.configuration.backups.plan != nil { firstState = frozen }
    }

    var stay: ShardStay? { shard }
    var peerCount: Int { max(0, core.environment.replicaCount - 2) + core.groupStore.shards.all.count }

    var end: LogIndex? {
        let record: ShardRecord? = core.groupStore.shards.record(of: shard.id)
        let isHere: Bool = record?.epoch == shard.epoch && record?.phase.isOwned == true
        return isHere && !core.environment.hasShardLeft ? nil : .zero
    }

    var isDivided: Bool { false }
    var state: Keyspace { core.keyspace }
    var hasCheckpoints: Bool { false }

    var logBase: LogIndex { withJournal { $0.start?.index } ?? lastIndex }
    var lastIndex: LogIndex { core.keyspace.appliedIndex }
    func term(at index: LogIndex) -> Term? { withJournal { $0.term(at: index) } }
    func cachedEntry(at index: LogIndex) -> Entry? { withJournal { $0[index] } }

    func isPending(_ index: LogIndex) -> Bool {
        core.node.awaitsRefill(shard.id) && index > withJournal { $0.lastIndex } ?? index
    }

    func read(_ range: Range<LogIndex>) -> [Entry]? {
        let previous: LogIndex = LogIndex(range.lowerBound.rawValue - 1)
        let entries: [Entry]? = withJournal {
            $0.entries(after: previous, maxBytes: IncrementalScheduler.maxBytes)
        }
        return Array((entries ?? []).prefix { range.contains($0.index) })
    }

    func release(upTo index: LogIndex) {
        guard end == nil else { return }
        _ = core.node.withJournal(of: shard.id) { $0.releaseFromBackups(upTo: index) }
    }

    private func withJournal<Value>(_ body: (inout ShardJournal) -> Value?) -> Value? {
        core.node.withJournal(of: shard.id, body) ?? nil
    }

    func takeFirstState() -> FrozenState? {
        firstState.take().flatMap { $0.position.index >= logBase ? $0 : nil }
    }

    func admitFullBackup() -> Bool { limits.beginCopy(of: shard, bytes: core.keyspace.checkpointBytes) }

    /// The shards of a group wake together, so that their number adds no turns.
    func wakeTime(after delay: Instant.TimeAmount) -> Instant {
        let due: Int64 = (core.now + delay).nanoseconds
        return Instant(nanoseconds: due - due % max(1, min(delay, Self.maxTimerGrid).nanoseconds))
    }
}

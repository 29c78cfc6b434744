import Consensus
import Primitives
import Storage
import Testing

@testable import Backups
@testable import ReplicaRuntime
@testable import Replication
@testable import Store

private func put(_ index: UInt64, bytes: Int = 1_000, to address: ShardID? = nil) -> Entry {
    var command: Command = Command(
        requestID: RequestID(high: 1, low: index), time: WallTime(milliseconds: 1_800_000_000_000),
        operation: .put(
            key: Array("\(index)".utf8), value: [UInt8](repeating: 7, count: bytes), guard: nil,
            returnPrevious: false))
    command.address = address
    return Entry(index: LogIndex(index), term: Term(1), kind: .command, payload: command.encode())
}

@Suite struct ShardBackupTests {
    @Test func `a frozen copy has the bytes of a checkpoint, in whichever order they are read`() {
        var state: Keyspace = Keyspace()
        for index in UInt64(1)...60 { state.replay(put(index, bytes: 10_000)) }
        var writer: CheckpointWriter = CheckpointWriter(state, cluster: ClusterID(7))
        var bytes: [UInt8] = []
        while let chunk = writer.next() { bytes += chunk }
        let snapshot: FrozenSnapshot = FrozenSnapshot(state, cluster: ClusterID(7))
        for offset in [400_000, 0, 100_000, 50, bytes.count - 9, bytes.count] {
            let isEqual: Bool =
                snapshot.read(at: offset, count: 100_000) == Array(bytes[offset...].prefix(100_000))
            #expect(isEqual, "at \(offset)")
        }
    }

    @Test func `a busy shard's journal is shortened, and a quiet one keeps its entries`() throws {
        let (quiet, busy): (ShardID, ShardID) = (ShardID(2), ShardID(3))
        var group: Keyspace = Keyspace()
        for id in [quiet, busy] { group.shards.set(CarriedShard(ShardRecord { $0.id = id }, Keyspace())) }
        var journals: ShardJournals = ShardJournals(of: group, maxBytes: 50_000)
        journals.replay((UInt64(1)...200).map { put($0, to: $0 <= 2 ? quiet : busy) }, in: &group)
        #expect(journals.all[quiet]?.entries(after: .zero, maxBytes: .max)?.map(\.index.rawValue) == [1, 2])
        var journal: ShardJournal = try #require(journals.all[busy])
        #expect(journal.lastIndex == LogIndex(198) && journal.bytes <= 50_000)
        #expect(journal.entries(after: .zero, maxBytes: .max) == nil)
        journal.releaseFromBackups(upTo: LogIndex(198))
        #expect(journal.backupBytes == 0 && journal.start == LogPosition(index: LogIndex(198), term: Term(1)))
    }

    @Test func `a large shard is copied alone, and the next ones follow in order`() {
        let limits: BackupLimits = BackupLimits()
        let shards: [ShardStay] = (UInt64(1)...12).map { id in ShardStay(ShardRecord { $0.id = ShardID(id) })
        }
        #expect(limits.beginCopy(of: shards[0], bytes: 1 << 30))
        for shard in shards[1...] { #expect(!limits.beginCopy(of: shard, bytes: 1)) }
        #expect(limits.endCopy(of: shards[0]) == Array(shards[1...8]))
        for shard in shards[1...8] { #expect(limits.beginCopy(of: shard, bytes: 1)) }
        #expect(!limits.beginCopy(of: shards[9], bytes: 1))
    }

    @Test func `the parts of a divided shard have histories of backups of their own`() {
        var parent: Keyspace = Keyspace()
        parent.setHistory(HistoryStamp(origin: nil, id: HistoryID(5), since: .zero))
        var (left, right): (Keyspace, Keyspace) = (parent, parent)
        left.beginBackupHistory(ofShard: ShardID(8))
        right.beginBackupHistory(ofShard: ShardID(9))
        #expect(Set([parent, left, right].map(\.backupHistory)).count == 3)
        #expect(left.historyID == HistoryID(5) && left.ancestors == [HistoryID(5)])
    }
}

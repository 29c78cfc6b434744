import Consensus
import Primitives
import Testing

@testable import Replication
@testable import Store

/// A follower that carries two shards, with room for about seven of their puts.
private struct Carrier {
    static let shards = [ShardID(2), ShardID(3)]

    var harness = ReplicaHarness()
    var log: [Entry] = []
    /// The commands of each shard, and what its backups have read.
    var written: [[[UInt8]]] = [[], []]
    var copied: [[Entry]] = [[], []]

    init() {
        for id in Self.shards {
            harness.replica.keyspace.shards.set(CarriedShard(ShardRecord { $0.id = id }, Keyspace()))
        }
        harness.replica.limits.backupJournalBytes = 10_000
        harness.replica.followShards(replacing: [], at: harness.now)
        harness.follow()
    }

    mutating func put(to address: ShardID) {
        let index = harness.replica.raft.lastIndex.next
        var command = Command(
            requestID: ReplicaHarness.request(index.rawValue), time: harness.wall,
            operation: ReplicaHarness.operation("k", [UInt8](repeating: 1, count: 1_000)))
        command.address = address
        log.append(Entry(index: index, term: Term(1), kind: .command, payload: command.encode()))
        harness.turn(harness.append([command.encode()], from: NodeID(2), term: Term(1)))
        harness.sync()
        if let slot = Self.shards.firstIndex(of: address) { written[slot].append(command.encode()) }
    }

    mutating func backUp(_ slot: Int) throws {
        let last = LogIndex(UInt64(copied[slot].count))
        copied[slot] += try #require(
            harness.replica.carried[slot].journal.entries(after: last, maxBytes: .max))
        harness.replica.carried[slot].journal.releaseFromBackups(upTo: LogIndex(UInt64(copied[slot].count)))
        guard let range = harness.replica.missingJournalEntries() else { return }
        harness.replica.refillJournals(with: log.filter { range.contains($0.index) })
    }
}

@Suite struct JournalTests {
    @Test(arguments: 0..<3) func `backups that fall behind get every entry, within the limit`(pace: Int)
        throws
    {
        var carrier = Carrier()
        for step in 0..<150 {
            // No shard has the last address.
            carrier.put(to: [ShardID(2), ShardID(3), ShardID(2), ShardID(9)][step % 4])
            if step > 60, step.isMultiple(of: 1 + 6 * pace) { try carrier.backUp(step % 2) }
            #expect(carrier.harness.replica.carried.reduce(0) { $0 + $1.journal.bytes } <= 10_000)
        }
        for step in 0..<100 { try carrier.backUp(step % 2) }
        #expect(carrier.harness.replica.journalCursor == nil)
        for (copied, written) in zip(carrier.copied, carrier.written) {
            let isComplete = copied.map(\.payload) == written
            #expect(isComplete && copied.map(\.index.rawValue) == Array(1...UInt64(written.count)))
        }
    }

    @Test(arguments: [5, 40], [3_000, 30_000])
    func `a new limit costs no entry`(puts: Int, limit: Int) throws {
        var carrier = Carrier()
        for _ in 0..<puts { carrier.put(to: Carrier.shards[0]) }
        carrier.harness.replica.limits.backupJournalBytes = limit
        carrier.harness.replica.keepJournalsForBackups()
        carrier.harness.replica.boundJournals()
        carrier.put(to: Carrier.shards[0])
        for _ in 0..<40 { try carrier.backUp(0) }
        let isComplete = carrier.copied[0].map(\.payload) == carrier.written[0]
        #expect(isComplete)
    }

    @Test func `a shard that was paused leaves the backlog, and the other is refilled`() throws {
        var carrier = Carrier()
        for step in 0..<40 { carrier.put(to: Carrier.shards[step % 2]) }
        for phase in [ShardRecord.Phase.paused, .active] {
            carrier.harness.replica.keyspace.shards.all[1].record.phase = phase
            carrier.harness.replica.followShards(replacing: [], at: carrier.harness.now)
            carrier.put(to: Carrier.shards[1])
        }
        for _ in 0..<20 { try carrier.backUp(0) }
        let isComplete = carrier.copied[0].map(\.payload) == carrier.written[0]
        #expect(isComplete && carrier.harness.replica.journalCursor == nil)
        let journal = carrier.harness.replica.carried[1].journal
        #expect(journal.start?.index == LogIndex(20) && journal.lastIndex == LogIndex(21))
    }
}

import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct CurrencyTests {
    private func heartbeat(_ owner: ReplicaHarness, _ commit: UInt64, leaderCommit: UInt64? = nil)
        -> ReplicaEvent
    {
        let heartbeat = Heartbeat(
            commit: LogIndex(commit), round: 0, leaderCommit: LogIndex(leaderCommit ?? commit))
        return owner.message(.heartbeat(heartbeat), from: NodeID(2))
    }

    @Test func `a follower is current when it hears the leader and has applied its commit index`() {
        var owner = ReplicaHarness()
        #expect(owner.replica.currentAsOf == nil, "how old the copy on disk is, nobody knows")
        owner.follow()
        #expect(owner.replica.currentAsOf == owner.now)
        let heard = owner.now
        _ = owner.wait(.milliseconds(200))
        owner.turn(owner.put(1))
        #expect(owner.replica.currentAsOf == heard)
        owner.turn(heartbeat(owner, 1))
        #expect(owner.replica.currentAsOf == owner.now)
    }

    @Test func `a heartbeat with an unapplied leader commit index does not make a node current`() {
        var owner = ReplicaHarness()
        owner.follow()
        let heard = owner.now
        _ = owner.wait(.milliseconds(100))
        owner.turn(heartbeat(owner, 1, leaderCommit: 2))
        #expect(owner.replica.currentAsOf == heard)
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(1))
        owner.turn(owner.append([owner.command(1)], from: NodeID(2), term: Term(1)))
        #expect(owner.replica.currentAsOf == owner.now)
    }

    @Test func `a follower that always trails is as recent as the last commit index that it has reached`() {
        var owner = ReplicaHarness()
        owner.follow()
        _ = owner.wait(.milliseconds(100))
        let reached = owner.now
        owner.turn(heartbeat(owner, 1, leaderCommit: 2))
        _ = owner.wait(.milliseconds(100))
        owner.turn(heartbeat(owner, 1, leaderCommit: 3))
        owner.turn(owner.append([owner.command(1)], from: NodeID(2), term: Term(1)))
        #expect(owner.replica.currentAsOf == reached)
    }

    @Test func `a stale heartbeat does not make a node current once it has seen a higher commit`() {
        var owner = ReplicaHarness()
        owner.follow()
        let heard = owner.now
        _ = owner.wait(.milliseconds(100))
        // Entries from 51 on, which don't match the log, and a commit index of 60.
        let previous = LogPosition(index: LogIndex(50), term: Term(1))
        let append = Append(previous: previous, entries: [], commit: LogIndex(60))
        owner.turn(owner.message(.append(append), from: NodeID(2)))
        owner.turn(heartbeat(owner, 1))
        #expect(owner.replica.currentAsOf == heard)
    }

    @Test func `a node that needs a snapshot is not current until the snapshot is loaded`() {
        var owner = ReplicaHarness()
        owner.follow()
        let heard = owner.now
        _ = owner.wait(.milliseconds(100))
        let (keyspace, reference) = snapshot(through: 40, term: 1)
        owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2)))
        owner.turn(heartbeat(owner, 0))
        #expect(owner.replica.currentAsOf == heard)
        owner.turn(.snapshotLoaded(keyspace, reference))
        owner.turn(heartbeat(owner, 40))
        #expect(owner.replica.currentAsOf == owner.now)
    }

    @Test func `a new leader is current only when it has committed in its term`() {
        var owner = ReplicaHarness()
        owner.follow()
        let heard = owner.now
        owner.turn(owner.append([owner.command(1)], from: NodeID(2), term: Term(1), commit: LogIndex(1)))
        _ = owner.wait(.milliseconds(300))
        owner.now = owner.replica.raft.deadline
        owner.turn(.timeout)
        let term = owner.replica.raft.term.next
        owner.turn(
            owner.message(
                .voteResponse(VoteResponse(granted: true, isPreVote: true)), from: NodeID(2), term: term))
        owner.sync()
        owner.turn(
            owner.message(.voteResponse(VoteResponse(granted: true, isPreVote: false)), from: NodeID(2)))
        #expect(owner.replica.raft.role == .leader)
        #expect(owner.replica.currentAsOf == heard)
        owner.commit()
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(3))
        #expect(owner.replica.currentAsOf == owner.now)
    }

    @Test func `a follower is current only after its new leader has committed in its term`() {
        var owner = ReplicaHarness()
        owner.follow()
        let heard = owner.now
        owner.turn(owner.append([owner.command(1)], from: NodeID(2), term: Term(1), commit: LogIndex(1)))
        _ = owner.wait(.milliseconds(300))
        owner.turn(owner.append([nil], from: NodeID(3), term: Term(2), commit: LogIndex(1)))
        #expect(owner.replica.currentAsOf == heard)
        let heartbeat = Heartbeat(commit: LogIndex(3), round: 0)
        owner.turn(owner.message(.heartbeat(heartbeat), from: NodeID(3)))
        #expect(owner.replica.currentAsOf == owner.now)
    }

    @Test func `a heartbeat from an older term does not make a node current`() {
        var owner = ReplicaHarness()
        owner.follow(term: 5)
        let heard = owner.now
        _ = owner.wait(.milliseconds(100))
        let stale = Heartbeat(commit: LogIndex(1), round: 0)
        owner.turn(owner.message(.heartbeat(stale), from: NodeID(2), term: Term(4)))
        owner.turn(owner.message(.heartbeat(stale), from: NodeID(3), term: Term(4)))
        #expect(owner.replica.currentAsOf == heard)
    }
}

/// A state after `count` entries: the first a leader's first, the others puts with tokens from 101 on.
private func snapshot(through count: UInt64, term: UInt64) -> (Keyspace, SnapshotReference) {
    var keyspace = Keyspace()
    keyspace.skip(index: LogIndex(1), term: Term(1))
    for index in 2...count {
        let command = Command(
            requestID: ReplicaHarness.request(100 + index), time: WallTime(milliseconds: 1),
            operation: ReplicaHarness.operation("key"))
        _ = keyspace.apply(command, index: LogIndex(index), term: Term(index == count ? term : 1))
    }
    let position = LogPosition(index: LogIndex(count), term: Term(term))
    return (keyspace, SnapshotReference(position: position, configuration: ReplicaHarness.members))
}

struct CheckpointTests {
    private let small: Replica.Limits = {
        var limits = Replica.Limits()
        limits.checkpointLogBytes = 1_000
        return limits
    }()

    private func write(_ owner: inout ReplicaHarness, bytes: Int) -> [ReplicaEffect] {
        let effects = owner.turn(owner.put(1, "key", [UInt8](repeating: 1, count: bytes)))
        return effects + owner.commit()
    }

    @Test func `checkpoints start one at a time, when the log outgrows both the limit and the data`() throws {
        var owner = ReplicaHarness(limits: small)
        owner.lead()
        #expect(write(&owner, bytes: 300).checkpoints.isEmpty)
        #expect(write(&owner, bytes: 300).checkpoints.isEmpty)
        let first = try #require(write(&owner, bytes: 400).checkpoints.first)
        // The log's size triggers the checkpoint, which contains the state applied by then.
        #expect(first.position == LogPosition(index: LogIndex(3), term: owner.replica.raft.term))
        #expect(write(&owner, bytes: 2_000).checkpoints.isEmpty)
        #expect(owner.turn(.checkpointWritten(first, firstIndex: LogIndex(1))).checkpoints.count == 1)
        #expect(owner.replica.checkpoint == first)
    }

    @Test(arguments: [0, 20]) func `a margin delays the checkpoint of a large state`(percent: Int) {
        var limits = small
        limits.checkpointMarginPercent = percent
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        _ = write(&owner, bytes: 5_000)
        owner.turn(.checkpointFailed)
        #expect(write(&owner, bytes: 5_000).checkpoints.isEmpty == (percent > 0))
    }

    @Test func `a larger data set needs more log growth before the next checkpoint`() {
        var owner = ReplicaHarness(limits: small)
        owner.lead()
        let effects = owner.turn(
            owner.put(1, "a", [UInt8](repeating: 1, count: 5_000)),
            owner.put(2, "b", [UInt8](repeating: 1, count: 5_000)))
        #expect((effects + owner.commit()).checkpoints.count == 1)
        owner.turn(.checkpointFailed)
        #expect(write(&owner, bytes: 5_000).checkpoints.isEmpty)
        #expect(write(&owner, bytes: 5_000).checkpoints.isEmpty)
        #expect(write(&owner, bytes: 5_000).checkpoints.count == 1)
    }

    @Test func `a failed checkpoint is retried after more log growth`() {
        var owner = ReplicaHarness(limits: small)
        owner.lead()
        #expect(write(&owner, bytes: 1_200).checkpoints.count == 1)
        owner.turn(.checkpointFailed)
        #expect(write(&owner, bytes: 100).checkpoints.isEmpty)
        #expect(write(&owner, bytes: 1_200).checkpoints.count == 1)
    }

    @Test func `no duplicate checkpoint is written while the commit index is unchanged`() {
        var owner = ReplicaHarness(limits: small)
        owner.follow()
        let reference = SnapshotReference(
            position: LogPosition(index: LogIndex(1), term: Term(1)), configuration: ReplicaHarness.members)
        owner.turn(.checkpointWritten(reference, firstIndex: LogIndex(1)))
        let large = owner.command(1, "key", [UInt8](repeating: 1, count: 2_000))
        let append = owner.append([large], from: NodeID(2), term: Term(1), commit: LogIndex(1))
        #expect(owner.turn(append).checkpoints.isEmpty)
        let news = owner.message(.heartbeat(Heartbeat(commit: LogIndex(2), round: 0)), from: NodeID(2))
        #expect(owner.turn(news).checkpoints.map(\.position.index) == [LogIndex(2)])
    }

    @Test func `a stale checkpoint does not replace a newer snapshot`() {
        var owner = ReplicaHarness()
        owner.follow()
        let (keyspace, reference) = snapshot(through: 40, term: 1)
        owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2)))
        owner.turn(.snapshotLoaded(keyspace, reference))
        #expect(owner.replica.checkpoint == reference)
        let old = SnapshotReference(
            position: LogPosition(index: LogIndex(1), term: Term(1)), configuration: ReplicaHarness.members)
        owner.turn(.checkpointWritten(old, firstIndex: LogIndex(1)))
        #expect(owner.replica.checkpoint == reference)
        #expect(owner.replica.raft.snapshot == reference)
    }
}

struct SnapshotTests {
    @Test func `a snapshot replaces the state, and the log continues after it`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        let request = try #require(owner.turn(owner.read(1)).readIndexRequests.first)
        owner.turn(
            owner.message(.readIndexResponse(token: request, index: LogIndex(40)), from: NodeID(2)))
        let (keyspace, reference) = snapshot(through: 40, term: 1)
        let fetches = owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2)))
        guard case .fetchSnapshot(reference, from: NodeID(2)) = fetches.first else {
            Issue.record("nothing is fetched: \(fetches)")
            return
        }
        #expect(owner.turn(.snapshotLoaded(keyspace, reference)).readable == [1])
        #expect(owner.replica.keyspace.digest == keyspace.digest)
        owner.sync()
        owner.turn(owner.append([owner.command(7, "after")], from: NodeID(2), term: Term(1)))
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(41))
        #expect(owner.replica.keyspace.count == 2)
    }

    @Test func `a snapshot older than the applied state is ignored`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.append([owner.command(1), owner.command(2)], from: NodeID(2), term: Term(1)))
        let digest = owner.replica.keyspace.digest
        let (keyspace, reference) = snapshot(through: 2, term: 1)
        owner.turn(.snapshotLoaded(keyspace, reference))
        #expect(owner.replica.keyspace.digest == digest)
    }

    @Test func `a forwarded write that a snapshot may include fails with an unknown outcome`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        let (keyspace, reference) = snapshot(through: 40, term: 1)
        owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2)))
        #expect(owner.turn(.snapshotLoaded(keyspace, reference)).rejected == [1: .unknown])
        #expect(owner.replica.isIdle)
    }

    @Test func `a write forwarded in a later term than a snapshot's last entry stays pending`() {
        var owner = ReplicaHarness()
        owner.follow(term: 5)
        owner.turn(owner.put(1))
        // This node's log shares nothing with the leader's: its first entry is from another history.
        let (keyspace, reference) = snapshot(through: 40, term: 3)
        var effects = owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2), term: Term(5)))
        effects += owner.turn(.snapshotLoaded(keyspace, reference))
        #expect(effects.rejected.isEmpty)
    }

    @Test func `entries already in the log beyond a snapshot are still applied`() {
        var owner = ReplicaHarness()
        owner.follow()
        let (keyspace, reference) = snapshot(through: 4, term: 1)
        owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2)))
        // The entries arrive during the fetch, but are not known to be committed.
        let commands = (102...106).map { owner.command(UInt64($0)) }
        owner.turn(owner.append(commands, from: NodeID(2), term: Term(1), commit: LogIndex(1)))
        owner.turn(.snapshotLoaded(keyspace, reference))
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(4))
        owner.turn(owner.message(.heartbeat(Heartbeat(commit: LogIndex(6), round: 0)), from: NodeID(2)))
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(6))
    }

    @Test func `a snapshot may supersede committed entries that are not yet applied`() {
        var limits = Replica.Limits()
        limits.appliesPerTurn = 1
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        let (keyspace, reference) = snapshot(through: 4, term: 1)
        owner.turn(owner.message(.installSnapshot(reference), from: NodeID(2)))
        let commands = (102...106).map { owner.command(UInt64($0)) }
        owner.turn(owner.append(commands, from: NodeID(2), term: Term(1)))
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(2))
        owner.turn(.snapshotLoaded(keyspace, reference))
        _ = owner.wait(.zero)
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(6))
    }
}

struct TurnTests {
    @Test func `a long run of entries is applied in batches with no delay between them`() {
        var limits = Replica.Limits()
        limits.appliesPerTurn = 3
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        let commands = (1...8).map { owner.command(UInt64($0)) }
        owner.turn(owner.append(commands, from: NodeID(2), term: Term(1)))
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(4))
        #expect(owner.replica.deadline <= owner.now)
        _ = owner.wait(.zero)
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(9))
        #expect(owner.replica.deadline > owner.now)
    }

    @Test func `many small entries are split into appends that cover the whole range without gaps`() {
        var owner = ReplicaHarness()
        owner.lead()
        let value = [UInt8](repeating: 1, count: 200)
        let effects = owner.turn((1...6_000).map { owner.put($0, "key", value) })
        let appends = effects.messages.compactMap { message -> Append? in
            if case .append(let append) = message.body, message.to == NodeID(2) { append } else { nil }
        }
        #expect(appends.count > 1)
        var next = LogIndex(2)
        for append in appends {
            #expect(append.previous.index.next == next, "a gap before \(append.previous)")
            next = append.previous.index + UInt64(append.entries.count + 1)
        }
        #expect(next == LogIndex(6_002))
    }

    @Test func `entries evicted from the cache are read from the log on disk`() {
        var limits = Replica.Limits()
        limits.entryCacheBytes = 0
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        for token in 1...3 {
            owner.turn(owner.put(UInt64(token)))
            owner.commit()
        }
        // Node 3 has nothing of the log.
        let response = AppendResponse(
            previous: .origin, outcome: .rejected(hint: .origin, last: .zero))
        owner.turn(owner.message(.appendResponse(response), from: NodeID(3)))
        let effects = owner.turn(owner.acknowledgement(of: LogIndex(1), from: NodeID(3)))
        let reads = effects.compactMap { effect -> Replicate? in
            if case .readLog(let replicate) = effect { replicate } else { nil }
        }
        #expect(reads.map(\.range) == [LogIndex(2)..<LogIndex(5)])
        #expect(reads.map(\.to) == [NodeID(3)])
    }

    @Test func `a Raft message with a mismatched sender or recipient is ignored`() {
        var owner = ReplicaHarness()
        owner.follow()
        let message = Message(from: NodeID(2), to: ReplicaHarness.id, term: Term(9), body: .timeoutNow)
        owner.turn(.received(.consensus(message), from: NodeID(3)))
        let other = Message(from: NodeID(3), to: NodeID(2), term: Term(9), body: .timeoutNow)
        owner.turn(.received(.consensus(other), from: NodeID(3)))
        #expect(owner.replica.raft.term == Term(1))
    }

    @Test func `inbox messages and leadership transfer requests from peers are handled`() {
        var owner = ReplicaHarness()
        owner.lead()
        let note = InboxMessage(
            sender: "a", recipient: "b", channel: "c", id: ReplicaHarness.request(1), body: [1])
        let effects = owner.turn(.received(.inbox(note), from: NodeID(2)))
        guard case .deliver(note) = effects.first else {
            Issue.record("not delivered: \(effects)")
            return
        }
        owner.turn(.received(.transfer(to: NodeID(3)), from: NodeID(2)))
        #expect(owner.replica.raft.transferTarget == NodeID(3))
    }
}

struct EntryCacheTests {
    private func entries(_ range: ClosedRange<UInt64>, term: UInt64 = 1, bytes: Int = 10) -> [Entry] {
        range.map {
            Entry(
                index: LogIndex($0), term: Term(term), kind: .command,
                payload: [UInt8](repeating: UInt8($0 % 256), count: bytes))
        }
    }

    @Test func `appending at a cached index replaces that entry and all later ones`() {
        var cache = EntryCache()
        cache.append(entries(5...9))
        cache.append(entries(7...7, term: 2))
        #expect(cache.firstIndex == LogIndex(5) && cache.lastIndex == LogIndex(7))
        #expect(cache[LogIndex(7)]?.term == Term(2))
        #expect(cache[LogIndex(8)] == nil && cache[LogIndex(4)] == nil)
        cache.append(entries(3...4, term: 3))
        #expect(cache.firstIndex == LogIndex(3) && cache.count == 2)
        cache.append(entries(100...101))
        #expect(cache.firstIndex == LogIndex(100) && cache.count == 2)
    }

    @Test func `a range read stops at maxBytes but returns at least one entry`() {
        var cache = EntryCache()
        cache.append(entries(1...10))
        let all = LogIndex(1)..<LogIndex(11)
        #expect(cache.entries(in: all, maxBytes: 100)?.count == 10)
        #expect(cache.entries(in: all, maxBytes: 99)?.count == 9)
        #expect(cache.entries(in: all, maxBytes: 0)?.count == 1)
        #expect(cache.entries(in: LogIndex(10)..<LogIndex(20), maxBytes: 100)?.count == 1)
        #expect(cache.entries(in: LogIndex(11)..<LogIndex(20), maxBytes: 100) == nil)
        #expect(cache.entries(in: LogIndex(4)..<LogIndex(4), maxBytes: 100) == [])
    }

    @Test func `trimming evicts old entries but never unapplied ones`() {
        var cache = EntryCache()
        for index in UInt64(1)...10_000 {
            cache.append(entries(index...index))
            cache.trim(to: 1_000, applied: LogIndex(index / 2))
            #expect(cache.lastIndex == LogIndex(index))
            #expect(cache[LogIndex(index / 2 + 1)] != nil)
            #expect(index < 100 || cache.firstIndex == LogIndex(index / 2 + 1))
        }
        cache.trim(to: 0, applied: LogIndex(10_000))
        #expect(cache.count == 0 && cache.bytes == 0)
        #expect(cache.firstIndex == nil && cache[LogIndex(10_000)] == nil)
        cache.append(entries(10_001...10_002))
        #expect(cache.firstIndex == LogIndex(10_001) && cache.count == 2)
    }
}

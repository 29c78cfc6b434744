import Consensus
import Primitives
import Replication
import Store
import Testing

struct LongChangeTests {
    @Test func `a turn's output is sent before a command that changes many keys is applied`() {
        var limits = Replica.Limits()
        limits.changesPerTurn = 2
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        owner.turn(owner.put(1, "a"), owner.put(2, "b"), owner.put(3, "c"))
        #expect(owner.commit().answered == [1, 2, 3])
        owner.turn(
            .write(
                Write(
                    token: 4, requestID: ReplicaHarness.request(4), operation: .deleteRange(.all),
                    deadline: .never)),
            owner.put(5, "d"))
        #expect(owner.commit().answered.isEmpty)
        #expect(owner.replica.keyspace.count == 3)
        #expect(owner.replica.deadline == .zero)
        #expect(owner.turn().answered == [4, 5])
        #expect(owner.replica.keyspace.count == 1)
    }

    @Test func `deleted keys move to history in batches while other requests are served`() {
        var store = Store.Limits()
        store.deletionBatchSize = 2
        var limits = Replica.Limits()
        limits.changesPerTurn = 2
        var owner = ReplicaHarness(limits: limits, store: store)
        owner.lead()
        owner.turn((1...300).map { owner.put($0, "key \($0)") })
        #expect(owner.commit().answered == Array(1...300))
        owner.turn(
            .write(
                Write(
                    token: 301, requestID: ReplicaHarness.request(301), operation: .deleteRange(.all),
                    deadline: .never
                ))
        )
        _ = owner.commit()
        #expect(owner.turn().answered == [301])
        #expect(owner.replica.keyspace.count == 0 && !owner.replica.keyspace.isHistoryComplete)
        owner.turn(owner.put(302, "key 1"))
        #expect(owner.commit().answered == [302])
        #expect(!owner.replica.keyspace.isHistoryComplete)
        _ = owner.wait(limits.historyInterval * 10)
        #expect(owner.replica.keyspace.isHistoryComplete)
        let changes = owner.replica.keyspace.history(of: Array("key 1".utf8)).changes
        #expect(changes.map(\.isDelete) == [false, true, false])
    }
}

import Consensus
import Primitives
import Replication
import Store
import Testing

@Suite struct ResourceLimitTests {
    private func write(_ token: UInt64, _ operation: Store.Operation, _ owner: ReplicaHarness) -> ReplicaEvent
    {
        .write(
            Write(
                token: token, requestID: ReplicaHarness.request(token), operation: operation,
                deadline: owner.now + .seconds(10)))
    }

    @Test func `local and forwarded deletes are accepted when disk or memory is full`() {
        for isDisk in [true, false] {
            var owner = ReplicaHarness()
            owner.lead()
            if isDisk { owner.fill() } else { owner.turn(.memory(available: 0)) }
            let deletion = Command(
                requestID: ReplicaHarness.request(5), time: owner.wall, operation: .deleteRange(.all))
            let forward = Forward(
                term: owner.replica.raft.term, commands: [owner.command(4), deletion.encode()])
            let effects = owner.turn(
                owner.put(1), write(2, .deleteRange(.all), owner),
                .received(.forward(forward), from: NodeID(3)))
            #expect(effects.rejected == [1: .storageFull])
            #expect(effects.forwardRejections.map(\.requests) == [[ReplicaHarness.request(4)]])
            #expect(effects.appended.count == 2)
            #expect(owner.commit().answered == [2])
        }
    }

    @Test func `writes are limited to the available bytes until the next memory report`() {
        var owner = ReplicaHarness()
        owner.lead()
        owner.turn(.memory(available: 250))
        let value = [UInt8](repeating: 0, count: 100)
        let effects = owner.turn(owner.put(1, "a", value), owner.put(2, "b", value), owner.put(3, "c", value))
        #expect(effects.rejected == [3: .storageFull])
        owner.turn(.memory(available: .max))
        #expect(owner.turn(owner.put(4, "d", value)).rejected.isEmpty)
    }

    @Test func `with memory full, task results use the reserve, and deletes pass even after that`() {
        var owner = ReplicaHarness()
        owner.lead()
        owner.turn(.memory(available: 0))
        owner.replica.allowReserve(bytes: 15_000)
        let result = [UInt8](repeating: 0, count: 10_000)
        let complete = Store.Operation.act(CompleteTask(TaskID(1), token: 1, result: result))
        let forwarded = Command(requestID: ReplicaHarness.request(4), time: owner.wall, operation: complete)
        let forward = Forward(term: owner.replica.raft.term, commands: [forwarded.encode()])
        let effects = owner.turn(
            write(1, complete, owner), write(2, complete, owner), write(3, .deleteRange(.all), owner),
            .received(.forward(forward), from: NodeID(3)))
        #expect(effects.rejected == [2: .storageFull])
        #expect(effects.forwardRejections.map(\.requests) == [[ReplicaHarness.request(4)]])
    }

    @Test func `one entry frees many versions, and the next waits for its commit`() {
        var limits = Replica.Limits()
        limits.freeingCount = 60
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        for token in 1...100 {
            owner.turn(owner.put(UInt64(token)))
            owner.commit()
        }
        let revision = owner.replica.keyspace.revision
        owner.turn(write(101, .compact(revision), owner))
        owner.commit()
        for remaining in [36, 0] {
            #expect(owner.wait(.milliseconds(55)).appended.count == 1)
            owner.commit()
            #expect(owner.replica.keyspace.changeCount == remaining)
        }
        #expect(owner.wait(.milliseconds(50)).appended.isEmpty)
        #expect(owner.replica.keyspace.revision == revision)
    }

    @Test func `a requested checkpoint is written, after a new entry if none followed the last one`() {
        var owner = ReplicaHarness()
        owner.lead()
        let first = owner.turn(.checkpointRequested).checkpoints
        #expect(first.count == 1)
        owner.turn(.checkpointWritten(first[0], firstIndex: LogIndex(1)))
        let next = owner.turn(.checkpointRequested)
        #expect(next.checkpoints.isEmpty && next.appended.count == 1)
        owner.commit()
        #expect(owner.turn(.checkpointRequested).checkpoints.count == 1)
    }
}

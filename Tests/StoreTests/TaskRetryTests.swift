import Primitives
import Testing

@testable import Store

@Suite struct TaskRetryTests {
    @Test func `a retried task outlives the retention of its failure`() throws {
        var store = TimedStore()
        let id = store.add()
        let first = try #require(store.claim().first)
        store.task(FailTask(id, token: first.token, reason: [1], isFinal: true))
        store.task(RetryTask(id))
        #expect(store.keyspace.taskCounts.finishedBytes == 0)
        store.advance(2 * Limits.finishedTaskMilliseconds)
        let second = try #require(store.claim().first)
        #expect(second.id == id && second.attempt == 1 && second.payload == first.payload)
        let late = store.task(CompleteTask(id, token: first.token, result: []))
        #expect(late == .rejected(.task(.notHolder(id, token: first.token))))
    }

    @Test func `a retry stops a failure that is still spreading to dependents`() throws {
        var store = TimedStore()
        let id = store.add()
        let dependents = (0...Limits.sweepCount).map { _ in store.add { $0.after = [id] } }
        store.task(CancelTask(id))
        store.task(RetryTask(id))
        store.task(RetryTask(dependents[0]))
        store.advance(10)
        #expect(store.keyspace.taskCounts[.waiting] == 2)
        let claim = try #require(store.claim().first)
        store.task(CompleteTask(id, token: claim.token, result: []))
        #expect(store.state(dependents[0]) == .ready && store.state(dependents[1]) == .failed)
    }

    @Test func `the outcomes of a retry survive encoding`() {
        func copy<Value: BinaryCodable>(of value: Value) -> Value {
            var writer = ByteWriter()
            value.encode(into: &writer)
            return Coordination.decode(writer.take())
        }
        let rejections: [TaskRejection] = [
            .notRetryable(TaskID(1), .ready), .unmetDependency(TaskID(2), dependency: TaskID(1), .absent),
        ]
        #expect(copy(of: rejections) == rejections)
        #expect(copy(of: TaskOutcome.requeued(TaskID(3), .waiting)) == .requeued(TaskID(3), .waiting))
    }
}

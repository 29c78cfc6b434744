import Primitives
import Testing

@testable import Store

@Suite struct TaskBatchTests {
    /// Returns a batch of tasks with the given dependencies, by index.
    private func batch(_ after: [Int]...) throws -> TaskBatch {
        try TaskBatch(after.map { TaskBatch.Item(NewTask(kind: "k"), after: $0) })
    }

    private func added(_ outcome: Outcome) -> [AddedTask] {
        guard case .coordinated(.task(.addedMany(let tasks))) = outcome else { return [] }
        return tasks
    }

    private func finish(_ store: inout TimedStore) -> [TaskID] {
        store.claim("w", [], 9).map { claim in
            store.task(CompleteTask(claim.id, token: claim.token, result: []))
            return claim.id
        }
    }

    @Test func `tasks in a batch may depend on earlier or later tasks of the batch`() throws {
        var store = TimedStore()
        // The first task depends on the third, and the third on the second.
        let ids = added(store.task(AddTaskBatch(try batch([2], [], [1], [])))).map(\.id)
        #expect(ids == ids.sorted() && ids.count == 4)
        #expect(ids.map { store.state($0) } == [.waiting, .ready, .waiting, .ready])
        #expect(store.keyspace.task(ids[0])?.after == [ids[2]])
        let isSame = try store.restore()
        #expect(isSame)
        #expect(finish(&store) == [ids[1], ids[3]], "as they were listed")
        #expect(finish(&store) == [ids[2]])
        #expect(finish(&store) == [ids[0]])
    }

    @Test func `a dependency cycle is reported with its indices in order`() {
        func circle(_ after: [Int]...) -> [Int]? {
            let items = after.map { TaskBatch.Item(NewTask(kind: "k"), after: $0) }
            do throws(TaskBatch.DependencyCycle) { _ = try TaskBatch(items) } catch { return error.indices }
            return nil
        }
        #expect(circle([0]) == [0])
        #expect(circle([1], [2], [0]) == [0, 1, 2])
        // The first two tasks depend on the cycle but are not part of it.
        #expect(circle([1], [3], [], [2, 4], [5], [3]) == [3, 4, 5])
        #expect(circle([1, 2], [3], [3], []) == nil)
    }

    @Test func `no task of a batch is added if one of them is rejected`() throws {
        var store = TimedStore()
        let old = store.add()
        let before = store.keyspace.digest
        var items = [TaskBatch.Item(NewTask(kind: "a")), TaskBatch.Item(NewTask(kind: "b"))]
        items[1].task.after = [TaskID(77)]
        let refused = store.task(AddTaskBatch(try TaskBatch(items)))
        #expect(refused == .rejected(.task(.unknownDependency(TaskID(77)))))
        items[1].task.after = []
        items[1].task.start = .after(Limits.queueMilliseconds)
        for number in 0..<Limits.taskLanes - 2 { _ = store.add("kind\(number)") }
        #expect(
            store.task(AddTaskBatch(try TaskBatch(items)))
                == .rejected(.task(.tooManyLanes(Limits.taskLanes)))
        )
        #expect(store.keyspace.taskCounts.unfinished == Limits.taskLanes - 1)
        #expect(store.keyspace.digest != before && store.state(old) == .ready)
        items.removeLast()
        #expect(added(store.task(AddTaskBatch(try TaskBatch(items)))).count == 1)
    }

    @Test func `a dependency on a deduplicated task resolves to the existing task`() throws {
        var store = TimedStore()
        let old = store.add { $0.dedupe = "d" }
        var same = NewTask(kind: "k")
        same.dedupe = "d"
        let list = try TaskBatch([.init(NewTask(kind: "k"), after: [1]), .init(same), .init(same)])
        let tasks = added(store.task(AddTaskBatch(list)))
        #expect(tasks.map(\.isNew) == [true, false, false] && tasks[1].id == old && tasks[2].id == old)
        #expect(store.keyspace.task(tasks[0].id)?.after == [old])
        store.task(CancelTask(old))
        #expect(store.state(tasks[0].id) == .failed)
        let again = added(store.task(AddTaskBatch(list)))
        #expect(again.map(\.state) == [.waiting, .ready, .ready])
        #expect(again.map(\.isNew) == [true, true, false])
    }

    @Test func `a chain of 1,000 tasks runs in order, and a cancellation fails the rest`() throws {
        var store = TimedStore()
        let items = (0..<Limits.taskBatch).map { index in
            TaskBatch.Item(NewTask(kind: "k"), after: index == 0 ? [] : [index - 1])
        }
        let ids = added(store.task(AddTaskBatch(try TaskBatch(items)))).map(\.id)
        for id in ids.prefix(10) { #expect(finish(&store) == [id]) }
        store.task(CancelTask(ids[10]))
        store.advance(10)
        #expect(store.state(ids[999]) == .failed)
    }

    @Test func `task batches round-trip through their encoding, and invalid ones are rejected`() throws {
        var full = NewTask(kind: "k", payload: [1])
        full.after = [TaskID(4)]
        let list = try TaskBatch([.init(full, after: [1]), .init(NewTask(kind: "j"))])
        var writer = ByteWriter()
        AnyAction(AddTaskBatch(list)).encode(into: &writer)
        let bytes = writer.take()
        var reader = ByteReader(bytes)
        #expect(try CoordinationCommand(reading: &reader) == .act(AnyAction(AddTaskBatch(list))))
        // Find the byte after the dependency count, which holds the first task's dependency index.
        let index = try #require(
            bytes.indices.first { index in
                var other = bytes
                other[index] = 0
                var reader = ByteReader(other)
                return bytes[index] == 1 && other.count > index + 3 && bytes[index - 1] == 1
                    && (try? CoordinationCommand(reading: &reader)) == nil
            })
        for wrong: UInt8 in [0, 2, 100] {
            var other = bytes
            other[index] = wrong
            var reader = ByteReader(other)
            #expect(throws: ByteReaderError.self) { try CoordinationCommand(reading: &reader) }
        }
    }
}

package import Primitives

// Adds many tasks atomically in one command. They may depend on each other in any list order, but not in a
// cycle.

/// A list of tasks that are added atomically.
public struct TaskBatch: Sendable, Equatable {
    /// A task in a batch.
    public struct Item: Sendable, Equatable {
        /// The task to add. `task.after` lists only dependencies on tasks that exist before the batch.
        public var task: NewTask
        /// The indices of the batch items that this one depends on, sorted and unique.
        public var after: [Int]

        /// Creates an item.
        public init(_ task: NewTask, after: [Int] = []) {
            self.task = task
            self.after = after
        }
    }

    /// A dependency cycle: each task depends on the next, and the last on the first.
    public struct DependencyCycle: Error, Equatable {
        /// The indices of the tasks in the batch.
        public let indices: [Int]
    }

    /// The tasks, in request order.
    public internal(set) var items: [Item]
    /// The item indices in topological order (Kahn, "Topological sorting of large networks", 1962).
    let order: [Int]

    /// An empty placeholder for the decoder to overwrite.
    init() { (items, order) = ([], []) }

    /// Creates a batch, or throws if it has a dependency cycle. All indices in the items must be valid.
    public init(_ items: [Item]) throws(DependencyCycle) {
        var blockers = items.map { $0.after.count }
        var dependents = [[Int]](repeating: [], count: items.count)
        for (index, item) in items.enumerated() {
            for other in item.after { dependents[other].append(index) }
        }
        var order = items.indices.filter { blockers[$0] == 0 }
        var done = 0
        while done < order.count {
            for index in dependents[order[done]] {
                blockers[index] -= 1
                if blockers[index] == 0 { order.append(index) }
            }
            done += 1
        }
        guard order.count == items.count else {
            throw DependencyCycle(indices: Self.findCycle(in: items, blockers: blockers))
        }
        (self.items, self.order) = (items, order)
    }

    /// Returns a dependency cycle among the items that the topological sort left blocked. Each of them
    /// depends on another blocked item, so following those dependencies must loop.
    private static func findCycle(in items: [Item], blockers: [Int]) -> [Int] {
        var path: [Int] = []
        var next = blockers.firstIndex { $0 > 0 }
        while let index = next {
            if let start = path.firstIndex(of: index) { return Array(path[start...]) }
            path.append(index)
            next = items[index].after.first { blockers[$0] > 0 }
        }
        return path
    }
}

extension Limits {
    /// The maximum number of tasks in a batch.
    public static let taskBatch = 1_000
}

/// The result of adding one task.
public struct AddedTask: Sendable, Equatable {
    package internal(set) var id: TaskID
    /// The task's state.
    public internal(set) var state: TaskState
    /// False if a task with the same dedupe id already existed.
    public internal(set) var isNew: Bool
}

// MARK: - Binary encoding

/// A batch is encoded as its items. Only a decoder has to compute their order.
extension TaskBatch: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { items.encode(into: &writer) }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let items: [Item] = try reader.next(upTo: Limits.taskBatch)
        guard !items.isEmpty, items.allSatisfy({ $0.after.last ?? 0 < items.count }) else { throw .malformed }
        do throws(DependencyCycle) { try self.init(items) } catch { throw .malformed }
    }
}

extension TaskBatch.Item: FieldCodable {
    package init() { self.init(NewTask()) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&task, &after)
        try f.check(after.count + task.after.count <= Limits.taskDependencies)
        try f.check(zip(after, after.dropFirst()).allSatisfy { $0 < $1 })
    }
}

extension AddedTask: FieldCodable {
    package init() { self.init(id: TaskID(0), state: .ready, isNew: false) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &state, &isNew)
    }
}

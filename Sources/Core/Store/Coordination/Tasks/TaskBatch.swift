package import Primitives

// Many tasks in one command: all of them are added, or none. They may come after each other, in any order of
// the list; a circle among them can't be made.

/// Tasks that are added together, or not at all.
public struct TaskBatch: Sendable, Equatable {
    /// One of them.
    public struct Item: Sendable, Equatable {
        /// The task; what is in its `after` exists already.
        public var task: NewTask
        /// The places in the list of others that it comes after; sorted, each once.
        public var after: [Int]

        /// Makes one.
        public init(_ task: NewTask, after: [Int] = []) {
            self.task = task
            self.after = after
        }
    }

    /// Tasks none of which could ever begin: each comes after the next one, and the last after the first.
    public struct Circle: Error, Equatable {
        /// Their places in the list.
        public let places: [Int]
    }

    /// The tasks, in the order in which they are answered.
    public let items: [Item]
    /// Their places in an order in which each comes after what it waits for (Kahn, "Topological sorting of
    /// large networks", 1962).
    let order: [Int]

    /// An empty placeholder for the decoder to overwrite.
    init() { (items, order) = ([], []) }

    /// Makes a list, unless there is a circle in it. Items name only places that there are.
    public init(_ items: [Item]) throws(Circle) {
        var blockers = items.map(\.after.count)
        var dependents = [[Int]](repeating: [], count: items.count)
        for (place, item) in items.enumerated() {
            for other in item.after { dependents[other].append(place) }
        }
        var order = items.indices.filter { blockers[$0] == 0 }
        var done = 0
        while done < order.count {
            for place in dependents[order[done]] {
                blockers[place] -= 1
                if blockers[place] == 0 { order.append(place) }
            }
            done += 1
        }
        guard order.count == items.count else {
            throw Circle(places: Self.circle(in: items, blockers: blockers))
        }
        (self.items, self.order) = (items, order)
    }

    /// Whatever is still blocked comes after something that is, too: who follows that comes round.
    private static func circle(in items: [Item], blockers: [Int]) -> [Int] {
        var path: [Int] = []
        var next = blockers.firstIndex { $0 > 0 }
        while let place = next {
            if let start = path.firstIndex(of: place) { return Array(path[start...]) }
            path.append(place)
            next = items[place].after.first { blockers[$0] > 0 }
        }
        return path
    }
}

extension Limits {
    /// No list has more tasks.
    public static let taskBatch = 1_000
}

/// What became of a task that was to be added.
public struct AddedTask: Sendable, Equatable {
    package let id: TaskID
    /// How it stands.
    public let state: TaskState
    /// Whether it was added now; else its dedupe id was known.
    public let isNew: Bool
}

// MARK: - Binary form

extension TaskBatch: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let count = try reader.count()
        guard 1...Limits.taskBatch ~= count else { throw .malformed }
        var items: [Item] = []
        for _ in 0..<count {
            let task = try NewTask(reading: &reader)
            let others = try reader.count()
            guard others + task.after.count <= Limits.taskDependencies else { throw .malformed }
            var after: [Int] = []
            for _ in 0..<others {
                let place = try reader.count()
                guard place < count, after.last ?? -1 < place else { throw .malformed }
                after.append(place)
            }
            items.append(Item(task, after: after))
        }
        do throws(Circle) { try self.init(items) } catch { throw .malformed }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.list(items) { item, writer in
            item.task.encode(into: &writer)
            writer.list(item.after) { $1.varint(UInt64($0)) }
        }
    }
}

extension AddedTask: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        id = try TaskID(reading: &reader)
        state = try TaskState(reading: &reader)
        isNew = try reader.bool()
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(id, state, isNew)
    }
}

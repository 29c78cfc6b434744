// Parsing of new tasks: a single task, a batch with dependencies, or a schedule's task template.

import JSON
import Primitives
import Store

/// The body of `POST /tasks`.
enum NewTasks {
    case one(NewTask)
    /// A batch, with the client's name for each task.
    case many(TaskBatch, [String?])

    init(_ json: [UInt8]) throws(Problem) {
        var (single, hasSingleTaskFields) = (TaskReader(.single), false)
        var list: [TaskReader]?
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextField() {
                if name == "tasks" {
                    list = try Self.list(&reader)
                } else {
                    hasSingleTaskFields = true
                    try single.read(name, &reader)
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: json) }
        guard let list else {
            self = .one(try single.finish())
            return
        }
        guard !hasSingleTaskFields else {
            throw Problem.invalid("tasks", "cannot be combined with the fields of a single task")
        }
        self = try Self.makeBatch(list)
    }

    private static func list(_ reader: inout JSONReader) throws -> [TaskReader] {
        var list: [TaskReader] = []
        try reader.beginArray()
        while try reader.nextElement() {
            guard list.count < Store.Limits.taskBatch else {
                throw Problem.invalid("tasks", "may have at most \(Store.Limits.taskBatch) entries")
            }
            var task = TaskReader(.listed(list.count))
            try task.readObject(&reader)
            list.append(task)
        }
        guard !list.isEmpty else { throw Problem.invalid("tasks", "must contain at least one task") }
        return list
    }

    /// Builds a batch, resolving dependency names to indexes.
    private static func makeBatch(_ list: [TaskReader]) throws(Problem) -> NewTasks {
        var indexByName: [String: Int] = [:]
        for (index, task) in list.enumerated() {
            guard let name = task.name else { continue }
            if let other = indexByName.updateValue(index, forKey: name) {
                throw Problem.invalid(
                    "tasks[\(index)].name", "'\(name)' is already used by tasks[\(other)]"
                )
            }
        }
        var items: [TaskBatch.Item] = []
        for (index, task) in list.enumerated() {
            var after: Set<Int> = []
            for name in task.afterNames {
                guard let other = indexByName[name] else {
                    throw Problem.invalid(
                        "tasks[\(index)].after",
                        "names '\(name)', which is neither the name of a task in the list nor an id")
                }
                after.insert(other)
            }
            items.append(TaskBatch.Item(try task.finish(), after: after.sorted()))
        }
        do throws(TaskBatch.DependencyCycle) {
            return .many(try TaskBatch(items), list.map(\.name))
        } catch { throw problem(error, list) }
    }

    /// Returns the error for a dependency cycle, which lists the tasks by name. Every task in a cycle has a
    /// name, because dependencies within a batch are given by name.
    private static func problem(_ cycle: TaskBatch.DependencyCycle, _ list: [TaskReader]) -> Problem {
        let names = cycle.indices.compactMap { list[$0].name }
        var json = JSONWriter()
        json.beginArray()
        for name in names { json.string(name) }
        json.endArray()
        let chain = (names + names.prefix(1)).map { "'\($0)'" }.joined(separator: " after ")
        return Problem(.circularDependency, "the tasks have a dependency cycle: \(chain)")
            .with("circle", .json(json.take()))
    }
}

/// Parses a new task.
struct TaskReader {
    /// Where the task appears (alone, in a batch or in a schedule), which determines its allowed fields.
    enum Context {
        case single
        /// The task is at this index in a list of tasks that are added together.
        case listed(Int)
        case scheduled

        var names: [String] {
            let names = [
                "kind", "payload", "labels", "priority", "delay_ms", "max_attempts", "timeout_ms",
                "time_limit_ms", "backoff_ms", "max_backoff_ms",
            ]
            return switch self {
            case .single: names + ["run_at", "after", "dedupe"]
            case .listed: names + ["run_at", "after", "dedupe", "name"]
            case .scheduled: names
            }
        }

        /// The prefix of field names in error messages.
        var path: String {
            switch self {
            case .single: ""
            case .listed(let context): "tasks[\(context)]."
            case .scheduled: "task."
            }
        }
    }

    private let context: Context
    private var task = NewTask(kind: "", payload: Array("null".utf8))
    private var initialBackoff: Int64?
    private var maxBackoff: Int64?
    /// The client's name for the task.
    private(set) var name: String?
    /// The client's names for the task's dependencies.
    private(set) var afterNames: [String] = []

    init(_ context: Context) { self.context = context }

    /// Returns the task, or throws if a required field is missing.
    func finish() throws(Problem) -> NewTask {
        guard !task.kind.isEmpty else { throw invalid("kind", "is missing") }
        guard initialBackoff != nil || maxBackoff != nil else { return task }
        var backoff: TaskBackoff = TaskBackoff()
        backoff.initial = initialBackoff ?? min(backoff.initial, maxBackoff ?? .max)
        backoff.maximum = maxBackoff ?? max(backoff.maximum, backoff.initial)
        guard backoff.initial <= backoff.maximum else {
            throw invalid("max_backoff_ms", "must be at least backoff_ms")
        }
        var task: NewTask = task
        task.backoff = backoff
        return task
    }

    mutating func readObject(_ reader: inout JSONReader) throws {
        try reader.beginObject()
        while let name = try reader.nextField() { try read(name, &reader) }
    }

    mutating func read(_ name: String, _ reader: inout JSONReader) throws {
        guard context.names.contains(name) else {
            throw Problem.unknownMember(name, under: context.path, among: context.names)
        }
        let maximum = Store.Limits.queueMilliseconds
        func number(from minimum: Int64, to maximum: Int64) throws -> Int64 {
            let number = try reader.int64()
            guard minimum...maximum ~= number else {
                throw invalid(name, "must be from \(minimum) to \(maximum)")
            }
            return number
        }
        switch name {
        case "kind": task.kind = try text(name, &reader)
        case "payload": task.payload = try payload(&reader)
        case "labels": task.labels = try labels(&reader)
        case "after": try readAfter(&reader)
        case "priority": task.priority = UInt8(try number(from: 0, to: 255))
        case "max_attempts":
            task.maximumAttempts = UInt32(try number(from: 1, to: Int64(Store.Limits.taskAttempts)))
        case "timeout_ms": task.timeout = try number(from: 1, to: maximum)
        case "time_limit_ms": task.timeLimit = try number(from: 1, to: maximum)
        case "backoff_ms": initialBackoff = try number(from: 1, to: maximum)
        case "max_backoff_ms": maxBackoff = try number(from: 1, to: maximum)
        case "run_at", "delay_ms":
            guard task.start == .after(0) else {
                throw invalid(name, "is not allowed here: run_at and delay_ms are mutually exclusive")
            }
            if name == "delay_ms" {
                task.start = .after(try number(from: 0, to: maximum))
            } else {
                guard let time = parseTimestamp(try reader.bytes()), time.milliseconds >= 0 else {
                    throw invalid(name, "must be a timestamp such as 2026-11-23T10:00:00Z")
                }
                task.start = .at(time)
            }
        case "dedupe":
            let id = try reader.string()
            guard Store.Limits.isValidDedupeID(id) else {
                throw invalid(name, "must be 1 to \(Store.Limits.dedupeBytes) bytes")
            }
            task.dedupe = id
        default:
            let taskName = try text(name, &reader)
            guard TaskID(taskName) == nil else {
                throw invalid(name, "'\(taskName)' must not look like a task id")
            }
            self.name = taskName
        }
    }

    private func invalid(_ field: String, _ message: String) -> Problem {
        Problem.invalid(context.path + field, message)
    }

    private func text(_ field: String, _ reader: inout JSONReader) throws -> String {
        let name = try reader.string()
        guard Store.Limits.isValidName(name) else {
            throw invalid(field, "must be a name of 1 to \(Store.Limits.nameBytes) bytes")
        }
        return name
    }

    private func payload(_ reader: inout JSONReader) throws -> [UInt8] {
        let payload = try reader.raw()
        let maximum =
            if case .scheduled = context {
                Store.Limits.schedulePayloadBytes
            } else {
                Store.Limits.taskPayloadBytes
            }
        guard payload.count <= maximum else {
            throw Problem(
                .contentTooLarge,
                "the payload must be at most \(maximum) bytes; this one has \(payload.count)")
        }
        return payload
    }

    private func labels(_ reader: inout JSONReader) throws -> [String] {
        var labels: Set<String> = []
        try reader.beginArray()
        while try reader.nextElement() {
            guard labels.count < Store.Limits.taskLabels else {
                throw invalid("labels", "may have at most \(Store.Limits.taskLabels) entries")
            }
            labels.insert(try text("labels", &reader))
        }
        return labels.sorted()
    }

    private mutating func readAfter(_ reader: inout JSONReader) throws {
        var ids: Set<TaskID> = []
        try reader.beginArray()
        while try reader.nextElement() {
            let text = try reader.string()
            let maximum = Store.Limits.taskDependencies
            guard ids.count + afterNames.count < maximum else {
                throw invalid("after", "may name at most \(maximum) tasks")
            }
            if let id = TaskID(text) {
                ids.insert(id)
            } else if case .listed = context {
                afterNames.append(text)
            } else {
                throw invalid("after", "must be a list of at most \(maximum) task ids, such as t-7")
            }
        }
        task.after = ids.sorted()
    }
}

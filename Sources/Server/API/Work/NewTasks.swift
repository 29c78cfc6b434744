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
        var (alone, isAlone) = (TaskReader(.alone), false)
        var list: [TaskReader]?
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextName() {
                if name == "tasks" {
                    list = try Self.list(&reader)
                } else {
                    isAlone = true
                    try alone.read(name, &reader)
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error) }
        guard let list else {
            self = .one(try alone.finish())
            return
        }
        guard !isAlone else {
            throw Problem.invalid("tasks", "cannot be combined with the fields of a single task")
        }
        self = try Self.together(list)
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
    private static func together(_ list: [TaskReader]) throws(Problem) -> NewTasks {
        var places: [String: Int] = [:]
        for (place, task) in list.enumerated() {
            guard let name = task.name else { continue }
            if let other = places.updateValue(place, forKey: name) {
                throw Problem.invalid(
                    "tasks[\(place)].name", "'\(name)' is already used by tasks[\(other)]"
                )
            }
        }
        var items: [TaskBatch.Item] = []
        for (place, task) in list.enumerated() {
            var after: Set<Int> = []
            for name in task.afterNames {
                guard let other = places[name] else {
                    throw Problem.invalid(
                        "tasks[\(place)].after",
                        "names '\(name)', which is neither the name of a task in the list nor an id")
                }
                after.insert(other)
            }
            items.append(TaskBatch.Item(try task.finish(), after: after.sorted()))
        }
        do throws(TaskBatch.Circle) {
            return .many(try TaskBatch(items), list.map(\.name))
        } catch { throw problem(error, list) }
    }

    /// Every task in a cycle is referenced by name, so it has one.
    private static func problem(_ circle: TaskBatch.Circle, _ list: [TaskReader]) -> Problem {
        let names = circle.places.compactMap { list[$0].name }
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
    /// The context of the task, which determines its allowed fields.
    enum Place {
        case alone
        /// At this index in a batch.
        case listed(Int)
        case scheduled

        var names: [String] {
            let names = ["kind", "payload", "labels", "priority", "delay_ms", "max_attempts", "timeout_ms"]
            return switch self {
            case .alone: names + ["run_at", "after", "dedupe"]
            case .listed: names + ["run_at", "after", "dedupe", "name"]
            case .scheduled: names
            }
        }

        /// The prefix of field names in error messages.
        var path: String {
            switch self {
            case .alone: ""
            case .listed(let place): "tasks[\(place)]."
            case .scheduled: "task."
            }
        }
    }

    private let place: Place
    private var task = NewTask(kind: "", payload: Array("null".utf8))
    /// The client's name for the task.
    private(set) var name: String?
    /// The client's names for the task's dependencies.
    private(set) var afterNames: [String] = []

    init(_ place: Place) { self.place = place }

    /// Returns the task, or throws if a required field is missing.
    func finish() throws(Problem) -> NewTask {
        guard !task.kind.isEmpty else { throw invalid("kind", "is missing") }
        return task
    }

    mutating func readObject(_ reader: inout JSONReader) throws {
        try reader.beginObject()
        while let name = try reader.nextName() { try read(name, &reader) }
    }

    mutating func read(_ name: String, _ reader: inout JSONReader) throws {
        guard place.names.contains(name) else {
            throw Problem.unknownMember(name, under: place.path, among: place.names)
        }
        let most = Store.Limits.queueMilliseconds
        func number(from least: Int64, to most: Int64) throws -> Int64 {
            let number = try reader.int64()
            guard least...most ~= number else { throw invalid(name, "must be from \(least) to \(most)") }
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
        case "timeout_ms": task.timeout = try number(from: 1, to: most)
        case "run_at", "delay_ms":
            guard task.start == .after(0) else {
                throw invalid(name, "is not allowed here: run_at and delay_ms are mutually exclusive")
            }
            if name == "delay_ms" {
                task.start = .after(try number(from: 0, to: most))
            } else {
                guard let time = parseInstant(try reader.bytes()), time.milliseconds >= 0 else {
                    throw invalid(name, "must be a timestamp such as 2026-11-23T10:00:00Z")
                }
                task.start = .at(time)
            }
        case "dedupe":
            let id = try reader.string()
            guard Store.Limits.isDedupeID(id) else {
                throw invalid(name, "must be 1 to \(Store.Limits.dedupeBytes) bytes")
            }
            task.dedupe = id
        default:
            let own = try text(name, &reader)
            guard TaskID(own) == nil else { throw invalid(name, "'\(own)' must not look like a task id") }
            self.name = own
        }
    }

    private func invalid(_ field: String, _ message: String) -> Problem {
        Problem.invalid(place.path + field, message)
    }

    private func text(_ field: String, _ reader: inout JSONReader) throws -> String {
        let name = try reader.string()
        guard Store.Limits.isName(name) else {
            throw invalid(field, "must be a name of 1 to \(Store.Limits.nameBytes) bytes")
        }
        return name
    }

    private func payload(_ reader: inout JSONReader) throws -> [UInt8] {
        let payload = try reader.raw()
        let most =
            if case .scheduled = place {
                Store.Limits.schedulePayloadBytes
            } else {
                Store.Limits.taskPayloadBytes
            }
        guard payload.count <= most else {
            throw Problem(
                .contentTooLarge, "the payload must be at most \(most) bytes; this one has \(payload.count)")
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
            let most = Store.Limits.taskDependencies
            guard ids.count + afterNames.count < most else {
                throw invalid("after", "may name at most \(most) tasks")
            }
            if let id = TaskID(text) {
                ids.insert(id)
            } else if case .listed = place {
                afterNames.append(text)
            } else {
                throw invalid("after", "must be a list of at most \(most) task ids, such as t-7")
            }
        }
        task.after = ids.sorted()
    }
}

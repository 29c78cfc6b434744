package import Primitives

// The binary encoding of task and worker outcomes, which are stored for retried requests.

extension TaskOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .added(let id, let state, let isNew): writer.tagged(1, id, state, isNew)
        case .claimed(let tasks) where tasks.contains { $0.traceparent != nil }:
            writer.tagged(15, tasks)
            for task in tasks { writer.values(task.timeLimit, task.needsIsolation, task.traceparent) }
        case .claimed(let tasks) where tasks.contains(where: \.needsIsolation):
            writer.tagged(13, tasks)
            for task in tasks { writer.values(task.timeLimit, task.needsIsolation) }
        case .claimed(let tasks) where tasks.allSatisfy { $0.timeLimit == nil }: writer.tagged(2, tasks)
        case .claimed(let tasks):
            writer.tagged(11, tasks)
            for task in tasks { writer.values(task.timeLimit) }
        case .requeuedMany(let count, let skipped, let next): writer.tagged(12, count, skipped, next)
        case .cancelledMany(let count, let next): writer.tagged(14, count, next)
        case .extended(let id, let deadline): writer.tagged(3, id, deadline)
        case .completed(let id): writer.tagged(4, id)
        case .failed(let id, let retryAfter): writer.tagged(5, id, retryAfter)
        case .released(let id): writer.tagged(6, id)
        case .cancelled(let id): writer.tagged(7, id)
        case .registered(let worker, let isNew): writer.tagged(8, worker, isNew)
        case .removed(let name, let claims): writer.tagged(9, name, claims)
        case .requeued(let id, let state): writer.tagged(10, id, state)
        case .addedMany(let tasks): writer.tagged(20, tasks)
        case .scheduled(let schedule, let isNew): writer.tagged(21, schedule, isNew)
        case .unscheduled(let name): writer.tagged(22, name)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let tag: UInt8 = try reader.byte()
        switch tag {
        case 1: self = .added(try reader.next(), try reader.next(), isNew: try reader.next())
        case 2: self = .claimed(try reader.next())
        case 3: self = .extended(try reader.next(), deadline: try reader.next())
        case 4: self = .completed(try reader.next())
        case 5: self = .failed(try reader.next(), retryAfter: try reader.next())
        case 6: self = .released(try reader.next())
        case 7: self = .cancelled(try reader.next())
        case 8: self = .registered(try reader.next(), isNew: try reader.next())
        case 9: self = .removed(try reader.next(), claims: try reader.next())
        case 10: self = .requeued(try reader.next(), try reader.next())
        case 11:
            var tasks: [ClaimedTask] = try reader.next()
            for index in tasks.indices { tasks[index].timeLimit = try reader.next() }
            self = .claimed(tasks)
        case 12:
            self = .requeuedMany(
                count: try reader.next(), skipped: try reader.next(), next: try reader.next())
        case 13, 15:
            var tasks: [ClaimedTask] = try reader.next()
            for index in tasks.indices {
                tasks[index].timeLimit = try reader.next()
                tasks[index].needsIsolation = try reader.next()
                if tag == 15 { tasks[index].traceparent = try reader.next() }
            }
            self = .claimed(tasks)
        case 14: self = .cancelledMany(count: try reader.next(), next: try reader.next())
        case 20: self = .addedMany(try reader.next())
        case 21: self = .scheduled(try reader.next(), isNew: try reader.next())
        case 22: self = .unscheduled(try reader.next())
        default: throw .malformed
        }
    }
}

extension TaskState: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.byte(UInt8(ordinal)) }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let index = Int(try reader.byte())
        guard let state = Self.allCases.first(where: { $0.ordinal == index }) else { throw .malformed }
        self = state
    }
}

extension ClaimedTask: FieldCodable {
    package init() {
        self.init(
            id: TaskID(0), kind: "", payload: [], attempt: 0, maximumAttempts: 0, token: 0,
            deadline: WallTime(milliseconds: 0), timeout: 0)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &kind, &payload, &attempt)
        try f.hidden(&maximumAttempts, &token, &deadline, &timeout)
    }
}

extension TaskRejection: BinaryCodable {
    /// The general category of this rejection, such as not found or conflict.
    var status: OutcomeStatus {
        switch self {
        case .notFound, .workerNotFound, .scheduleNotFound: .notFound
        case .notHolder, .finished, .notRetryable, .unmetDependency, .superseded: .conflict
        case .unknownDependency, .startTooLate, .neverFires: .invalid
        case .tooMany, .tooManyLanes, .tooManyWorkers, .tooManySchedules: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let id): writer.tagged(1, id)
        case .notHolder(let id, let token): writer.tagged(2, id, token)
        case .finished(let id, let state): writer.tagged(3, id, state)
        case .unknownDependency(let id): writer.tagged(4, id)
        case .startTooLate: writer.byte(5)
        case .tooMany(let count): writer.tagged(6, count)
        case .tooManyLanes(let count): writer.tagged(7, count)
        case .workerNotFound(let name): writer.tagged(8, name)
        case .tooManyWorkers(let count): writer.tagged(9, count)
        case .notRetryable(let id, let state): writer.tagged(10, id, state)
        case .unmetDependency(let id, let dependency, let state): writer.tagged(11, id, dependency, state)
        case .scheduleNotFound(let name): writer.tagged(20, name)
        case .tooManySchedules(let count): writer.tagged(21, count)
        case .neverFires: writer.byte(22)
        case .superseded(let id, let holder): writer.tagged(190, id, holder)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .notHolder(try reader.next(), token: try reader.next())
        case 3: self = .finished(try reader.next(), try reader.next())
        case 4: self = .unknownDependency(try reader.next())
        case 5: self = .startTooLate
        case 6: self = .tooMany(try reader.next())
        case 7: self = .tooManyLanes(try reader.next())
        case 8: self = .workerNotFound(try reader.next())
        case 9: self = .tooManyWorkers(try reader.next())
        case 10: self = .notRetryable(try reader.next(), try reader.next())
        case 11: self = .unmetDependency(try reader.next(), dependency: try reader.next(), try reader.next())
        case 20: self = .scheduleNotFound(try reader.next())
        case 21: self = .tooManySchedules(try reader.next())
        case 22: self = .neverFires
        case 190: self = .superseded(try reader.next(), by: try reader.next())
        default: throw .malformed
        }
    }
}

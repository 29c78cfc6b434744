import Primitives
import Store

/// The state of tasks, workers and schedules after an entry.
struct WorkGhost: Sendable {
    /// All tasks, including finished ones, sorted by id.
    var tasks: [TaskRecord]
    var workers: [Worker]
    var schedules: [Schedule]
    /// The wall-clock time recorded in the log as of this entry.
    var time: WallTime

    /// Returns nil if the command is unrelated to tasks. Should such a command change tasks by mistake, the
    /// check after the next task command detects it.
    init?(after command: Command, _ keyspace: Keyspace) {
        switch command.operation {
        case .coordinate(.act(let action)) where action.value is any TaskAction: break
        case .coordinate(.timers(.fire)), .coordinate(.timers(.rewind)), .coordinate(.abandon): break
        default: return nil
        }
        tasks = keyspace.tasks(limit: .max).tasks
        workers = keyspace.workers(limit: 1000)
        schedules = keyspace.schedules(limit: 1000)
        time = keyspace.lastTime
    }
}

/// The state of jobs after an entry.
struct JobGhost: Sendable {
    /// Sorted by id.
    var jobs: [JobRecord]
    /// The result of each finished job part, by job id and part number.
    var results: [JobID: [UInt32: [UInt8]]] = [:]

    /// Returns nil if the command is unrelated to jobs.
    init?(after command: Command, _ keyspace: Keyspace) {
        switch command.operation {
        case .coordinate(.act(let action)) where action.value is any JobAction: break
        case .coordinate(.timers(.fire)), .coordinate(.abandon): break
        default: return nil
        }
        jobs = keyspace.jobs(limit: .max)
        for job in jobs where job.done > 0 {
            keyspace.forEachResult(of: job.id) { results[job.id, default: [:]][$0] = $1 }
        }
    }
}

/// The inbox messages in the replicated state after an entry.
struct InboxGhost: Sendable {
    /// The messages in each inbox that the clients use, in delivery order.
    var messages: [String: [SequenceMessage]]
    var hasSequences: Bool
    var participants: [Participant]

    /// Returns nil if the command is unrelated to inbox messages.
    init?(after command: Command, _ keyspace: Keyspace) {
        switch command.operation {
        case .coordinate(.act(let action)) where action.value is any ParticipantAction: break
        case .coordinate(.act(let action)) where action.value is ChangeMembers: break
        case .coordinate(.timers(.fire)), .coordinate(.agree): break
        default: return nil
        }
        (messages, hasSequences) = ([:], keyspace.hasInboxes)
        for name in CoordinationClient.inboxes {
            let found = keyspace.messages(to: .init(inbox: name, isNode: false), on: nil, limit: .max)
            if !found.isEmpty { messages[name] = found }
        }
        participants = keyspace.participants(limit: 1000)
    }
}

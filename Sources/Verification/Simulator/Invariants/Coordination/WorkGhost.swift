import Primitives
import Store

/// How tasks, workers and schedules stand after an entry.
struct WorkGhost: Sendable {
    /// In the order of their ids, those included that are finished.
    var tasks: [TaskRecord]
    var workers: [Worker]
    var schedules: [Schedule]
    /// The log's time.
    var time: WallTime

    /// Nil if the command has nothing to do with them. What another one does to them in spite of that shows
    /// after the next one that has.
    init?(after command: Command, _ keyspace: borrowing Keyspace) {
        switch command.operation {
        case .coordinate(.act(let action)) where action.value is any TaskAction: break
        case .coordinate(.timers(.fire)), .coordinate(.timers(.turnBack)), .coordinate(.abandon): break
        default: return nil
        }
        tasks = keyspace.tasks(limit: .max).tasks
        workers = keyspace.workers(limit: 1000)
        schedules = keyspace.schedules(limit: 1000)
        time = keyspace.lastTime
    }
}

/// How jobs stand after an entry.
struct JobGhost: Sendable {
    /// In the order of their ids.
    var jobs: [JobRecord]
    /// By the job and the part.
    var results: [JobID: [UInt32: [UInt8]]] = [:]

    /// Nil if the command has nothing to do with them, likewise.
    init?(after command: Command, _ keyspace: borrowing Keyspace) {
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

/// How logged messages stand after an entry.
struct InboxGhost: Sendable {
    /// By the names of the inboxes that clients know of; each in the order in which it is read.
    var messages: [String: [LoggedMessage]]
    var participants: [Participant]

    /// Nil if the command has nothing to do with them, likewise.
    init?(after command: Command, _ keyspace: borrowing Keyspace) {
        switch command.operation {
        case .coordinate(.act(let action)) where action.value is any ParticipantAction: break
        case .coordinate(.timers(.fire)): break
        default: return nil
        }
        messages = [:]
        for name in CoordinationClient.inboxes {
            let found = keyspace.loggedMessages(in: name, limit: .max) { _ in true }
            if !found.isEmpty { messages[name] = found }
        }
        participants = keyspace.participants(limit: 1000)
    }
}

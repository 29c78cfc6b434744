import Primitives

/// A category of a node's memory usage. The raw values appear in metrics and diagnostics.
package enum MemoryCategory: String, CaseIterable, Sendable {
    case keys, history, tasks, jobs, queues, topics, services
    case finishedTasks = "finished_tasks"
    case finishedJobs = "finished_jobs"
    case loggedMessages = "logged_messages"
    case idempotencyRecords = "idempotency_records"
    case evictedKeys = "evicted_idempotency_keys"
    case requestOutcomes = "request_outcomes"
    /// Leases, locks, barriers, groups, timers, users and all other rows.
    case coordination
    /// The namespace replicas that the node hosts.
    case namespaces
    // The remaining categories are not replicated.
    case entryCache = "entry_cache"
    case pendingWrites = "pending_writes"
    case inboxes, responses
    /// Connections, the runtime, and freed memory that the allocator still holds.
    case other

    /// The position in `allCases`. Hashing or comparing a category would use its name, which is slow.
    fileprivate var index: Int { Int(unsafe unsafeBitCast(self, to: UInt8.self)) }
}

/// Estimated bytes by category.
package struct MemoryUsage: Sendable, Equatable {
    private static let zeros: [Int] = MemoryCategory.allCases.map { _ in 0 }

    private var bytes: [Int] = MemoryUsage.zeros

    package init() {}

    package subscript(category: MemoryCategory) -> Int {
        get { bytes[category.index] }
        set { bytes[category.index] = newValue }
    }

    mutating func add(_ other: MemoryUsage) {
        for index in bytes.indices { bytes[index] += other.bytes[index] }
    }

    package var total: Int { bytes.reduce(0, +) }
}

/// The memory that coordination rows use, by category. It is computed from the rows alone and is equal on all
/// replicas, so eviction decisions can depend on it.
struct RowFootprint: Sendable, Equatable {
    enum Group: Int, CaseIterable {
        case idempotencyRecords, evictedKeys, tasks, jobs, queues, loggedMessages, services, access, other
        case topics
    }

    /// The overhead of a row besides its key and value: record header, allocator and map slot. Eviction
    /// depends on this number, so changing it needs a new format level.
    static let rowOverhead = 96

    private var bytes = [Int](repeating: 0, count: Group.allCases.count)

    subscript(group: Group) -> Int { bytes[group.rawValue] }

    /// All rows but those that a tenant can't remove: the cluster's users, and the hashes of evicted records.
    var tenantBytes: Int { bytes.reduce(0, +) - self[.access] - self[.evictedKeys] }

    mutating func add(_ row: Record) { bytes[Self.group(of: row).rawValue] += Self.cost(of: row) }

    mutating func remove(_ row: Record) { bytes[Self.group(of: row).rawValue] -= Self.cost(of: row) }

    private static func cost(of row: Record) -> Int { row.keyCount + row.valueCount + rowOverhead }

    private static func group(of row: Record) -> Group {
        guard let byte = unsafe row.key.first, let kind = RowKind(rawValue: byte) else { return .other }
        switch kind {
        case .outcome, .cancelled, .outcomeAge, .waitingOutcome, .largeOutcome: return .idempotencyRecords
        case .evictedKeys: return .evictedKeys
        case .task, .taskPart, .taskLane, .readyTask, .taskDependent, .taskDedupe, .finishedTask,
            .retryableTask, .worker,
            .workerClaim, .schedule, .dueSchedule, .kindDedupe:
            return .tasks
        case .job, .jobPart, .partPayload, .returnedPart, .soleClaim, .finishedJob: return .jobs
        case .queue, .queueBatch, .message, .messageBody, .readyMessage, .messageID, .dedupeOrder,
            .inFlightMessage:
            return .queues
        case .topic, .sequenceMessage, .cursor, .reply: return .topics
        case .loggedMessage, .loggedInbox, .inbox, .inboxMessage, .participantState, .heldMessage,
            .broadcasts, .broadcastMessage, .broadcastCursor, .acknowledgedBroadcast:
            return .loggedMessages
        case .service, .serviceInstance, .serviceTag, .instanceByID, .instanceByCheck, .instanceByNode:
            return .services
        case .user, .role, .token, .revokedLogins, .tokenLifetime, .rateLimits: return .access
        case .removedUser, .suspendedGrants, .suspendedToken: return .access
        case .issuer, .issuerMetadata, .binding, .boundUser: return .access
        case .suspension, .subject, .subjectUser, .subjectCutoff, .boundAccount: return .access
        default: return .other
        }
    }
}

extension Keyspace {
    /// The approximate size in bytes of the keys, revision history and coordination rows, without their
    /// overhead in memory. Like the following sizes, it includes the carried shards.
    package var stateBytes: Int {
        logicalBytes + historyBytes + coordination.byteCount + shards.total { $0.stateBytes }
    }

    /// The approximate size of a checkpoint.
    package var checkpointBytes: Int {
        let own: Int = logicalBytes + historyBytes + coordination.byteCount + 24 * (count + requests.count)
        return shards.all.indices.reduce(own) { total, slot in
            total + shards.read(slot: slot) { $0.checkpointBytes } + shards.all[slot].receivedBytes
        }
    }

    /// The memory that the replicated state uses. Takes constant time. The history's share can differ between
    /// replicas.
    package var memoryUsage: MemoryUsage {
        let rows = coordination.footprint
        var usage = MemoryUsage()
        usage[.keys] = logicalBytes + count * Record.overhead
        usage[.history] = historyBytes + events.byteCount + backlog.count * MemoryLayout<Event>.stride
        usage[.finishedTasks] = min(coordination.finishedTaskBytes, rows[.tasks])
        usage[.tasks] = rows[.tasks] - usage[.finishedTasks]
        usage[.finishedJobs] = min(coordination.jobCounts.finishedMemory, rows[.jobs])
        usage[.jobs] = rows[.jobs] - usage[.finishedJobs]
        usage[.queues] = rows[.queues]
        usage[.topics] = rows[.topics]
        usage[.services] = rows[.services]
        usage[.loggedMessages] = rows[.loggedMessages]
        usage[.idempotencyRecords] = rows[.idempotencyRecords]
        usage[.evictedKeys] = rows[.evictedKeys]
        usage[.requestOutcomes] =
            requests.count * MemoryLayout<RequestRecord>.stride + relayedWrites.byteCount
        usage[.coordination] = rows[.access] + rows[.other] + access.tokens.byteCount
        for slot in shards.all.indices where !shards.isCopyOfOwn(slot) {
            usage.add(shards.read(slot: slot) { $0.memoryUsage })
            // The received bytes are kept beside the records that were read from them.
            usage[.keys] += 2 * shards.all[slot].receivedBytes
        }
        return usage
    }
}

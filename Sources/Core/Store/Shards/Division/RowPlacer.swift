import Primitives

/// Decides which of a shard's children get each of its rows. They are numbered from 0 within the parent.
struct RowPlacer {
    enum Placement {
        case child(Int)
        case children(Set<Int>)
        case all
        case dropped
    }

    /// The child that keeps the parent's index. It gets what no name places, such as an empty lease.
    static let heir: Int = 0

    /// These resources need a namespace without shards.
    private static let indivisible: [(kind: RowKind, name: String)] = [
        (.task, "tasks (finished ones count too)"), (.schedule, "schedules"), (.worker, "workers"),
        (.job, "jobs"), (.group, "groups"), (.serviceInstance, "services"), (.session, "Consul sessions"),
    ]

    private static let retentionAdvice: String =
        ": wait until the finished ones have expired (an hour; a week for failed and cancelled tasks), or "
        + "copy the keys to a new namespace with parley export and parley import"

    let childCount: Int
    private let state: Coordination
    private let plan: DivisionPlan
    /// The keys are bytes, because strings with different bytes can be equal.
    private var leases: [[UInt8]: Int] = [:]
    /// By a queue's number, and by that of its batch.
    private var queues: [UInt64: Int] = [:]
    private var sequences: [UInt64: Int] = [:]
    /// The waiters of several locks can share a lease, of which each child gets a copy.
    private var waiterLeases: [RequestID: Set<Int>] = [:]

    /// The leases of the keys must be placed afterwards.
    init(_ state: Coordination, _ plan: DivisionPlan) throws(DivisionObstacle) {
        self.state = state
        self.plan = plan
        childCount = plan.childrenPerParent
        let found: [String] = Self.indivisible.filter { state.first(RowKey($0.kind)) != nil }.map(\.name)
        guard found.isEmpty else {
            let hasRetained: Bool = state.first(RowKey(.task)) != nil || state.first(RowKey(.job)) != nil
            throw DivisionObstacle(
                reason: "it has \(found.joined(separator: ", ")), which need a namespace without shards"
                    + (hasRetained ? Self.retentionAdvice : ""))
        }
        for queue: Queue in state.resources(.queue, after: nil, limit: .max) { try place(queue) }
        for topic: Topic in state.resources(.topic, after: nil, limit: .max) {
            sequences[topic.sequence.id] = child(named: topic.name.utf8)
        }
        for inbox: Inbox in state.resources(.inbox, after: nil, limit: .max) {
            sequences[inbox.messages.id] = child(named: inbox.name.utf8)
        }
        for row in state.keys(RowKey(.leasedHold)) {
            let lease: ArraySlice<UInt8> = row.name()
            let hold: RowKey = RowKey(bytes: Array(row.bytes[(lease.endIndex + 1)...]))
            if case .child(let child) = placement(of: hold) { try place(lease: Array(lease), in: child) }
        }
        for row in state.keys(RowKey(.leasedWaiter)) {
            guard case .child(let child) = placement(of: row) else { continue }
            waiterLeases[row.request(endingAt: 17), default: []].insert(child)
        }
    }

    private mutating func place(_ queue: Queue) throws(DivisionObstacle) {
        let child: Int = child(named: queue.name.utf8)
        if let target = queue.settings.deadLetter, self.child(named: target.utf8) != child {
            throw DivisionObstacle(
                reason: "the queue '\(queue.name)' and its dead-letter queue '\(target)' would be in "
                    + "different shards: remove that link, or choose a depth that keeps them together")
        }
        queues[queue.number] = child
        queues[queue.batch] = child
    }

    /// Records where something that a lease holds goes. A lease ends in one step, so it can't span shards.
    mutating func place(lease: [UInt8], in child: Int) throws(DivisionObstacle) {
        guard let other = leases.updateValue(child, forKey: lease), other != child else { return }
        throw DivisionObstacle(
            reason: "the lease '\(String(decoding: lease, as: UTF8.self))' holds keys or locks that would be "
                + "in different shards: give each its own lease, or choose a depth that keeps them together")
    }

    func child(of record: Record) -> Int { unsafe plan.sharding.shard(ofBytes: record.key) / plan.oldCount }

    private func child(named name: some Sequence<UInt8>) -> Int {
        plan.sharding.shard(of: Array(name)) / plan.oldCount
    }

    private func placement(of row: RowKey) -> Placement { placement(of: row, value: state.bytes(row) ?? []) }

    /// It has no default, so that a new kind of row can't be forgotten.
    func placement(of row: RowKey, value: @autoclosure () -> [UInt8]) -> Placement {
        switch row.kind {
        case .lock, .lockHolder, .lockWaiter: .child(child(named: row.name(from: 2)))
        case .queue, .barrier, .barrierMember, .topic, .participant, .inbox, .heldMessage, .loggedMessage,
            .loggedInbox:
            .child(child(named: row.name()))
        case .keyLockDelay: .child(child(named: row.bytes.dropFirst(2)))
        case .ownerLabel:
            [Setting.Kind.queue.rawValue, Setting.Kind.topic.rawValue].contains(row.bytes[1])
                ? .child(child(named: row.bytes.dropFirst(2))) : .all

        case .lease, .leaseOwner, .leasedKey, .leasedHold: .child(leases[Array(row.name())] ?? Self.heir)
        case .queueBatch, .message, .messageBody, .readyMessage, .messageID, .dedupeOrder:
            placement(ofQueue: row.number(endingAt: 9))
        case .inFlightMessage:
            // A request's row names only the prefix of its messages, which are all from one queue.
            placement(ofQueue: state.first(row)?.key.number(endingAt: 25) ?? 0)
        case .sequenceMessage, .cursor, .reply, .inboxMessage, .participantState:
            .child(sequences[row.number(endingAt: 9)] ?? Self.heir)
        case .timer: placement(of: (Coordination.decode(value()) as TimerRow).target)
        case .request, .lockToken: placement(of: RowKey(bytes: value()))
        case .waiterOwner: placement(of: RowKey(bytes: Array(row.bytes.dropFirst())))
        case .leasedWaiter, .waiterLeaseID:
            state.row(of: row.request(endingAt: row.count)).map { placement(of: $0) } ?? .child(Self.heir)
        case .waiterLease: placement(ofWaiterLease: row.request(endingAt: 17))
        case .broadcasts, .broadcastMessage, .broadcastCursor, .acknowledgedBroadcast: .child(Self.heir)

        // No record says which name its request concerned.
        case .outcome, .cancelled, .outcomeAge, .outcomeHours, .waitingOutcome, .largeOutcome, .evictedKeys:
            .all
        case .historyBounds, .agreedLevel, .history, .firstRevision, .compactTime, .keepsCompactRevision,
            .compactedDeletion, .deletionFloor, .clockSteps, .messageClock, .tokenSeed, .cacheBudget, .quota,
            .logChain, .backupBranch, .restoreOrigin, .restoreDelay, .longestLease, .omittedLocks:
            .all
        case .access, .mirroredAccess, .user, .role, .token, .tokenParent, .tokenLifetime, .rateLimits,
            .revokedLogins, .removedUser, .suspendedGrants, .suspendedToken, .openUserManagement,
            .replaceableMember, .issuer, .issuerMetadata, .binding, .boundUser, .identityEpoch, .suspension,
            .subject, .subjectUser, .subjectCutoff, .boundAccount:
            .all
        // Each child then gets a value of its own.
        case .shardIndex, .sizeLimit, .quotaShares: .all

        // The indivisible resources are gone, but their counts and indexes may remain.
        case .task, .taskPart, .taskLane, .readyTask, .taskDependent, .taskDedupe, .kindDedupe, .taskClaim,
            .finishedTask, .retryableTask, .taskCounts, .worker, .workerClaim, .schedule, .dueSchedule,
            .scheduleTimer, .job, .jobPart, .partPayload, .returnedPart, .soleClaim, .finishedJob, .jobCounts,
            .group, .groupAssignments, .groupMember, .fencedMember, .serviceRegistry, .service,
            .serviceInstance, .serviceTag, .instanceByID, .instanceByCheck, .instanceByNode, .failedHosts,
            .session, .sessionIndex, .checkSession, .writeOrder:
            .dropped
        // These describe a Raft group or the cluster. A namespace that was restored from `default` has them.
        case .members, .expiredHosts, .memberKeys, .certifiedKey, .authorities, .etcdURL, .backupSetting,
            .backupLocation, .namespace, .carrier, .deletedNamespace, .lastGroup, .nodePlacement,
            .placementSettings, .nodeCapacity, .quotaReport, .restoreJob, .deletedLocks, .counterTime,
            .division, .shardLineage:
            .dropped
        }
    }

    private func placement(of target: TimerTarget) -> Placement {
        switch target {
        case .lease(let id): .child(leases[Array(id.utf8)] ?? Self.heir)
        case .waiterLease(let id): placement(ofWaiterLease: id)
        case .lockWait(let row), .lockDelay(let row), .keyLockDelay(let row), .restoreDelay(let row),
            .deletedLocks(let row), .revocation(let row), .sequence(.tick(let row)),
            .sequence(.drop(let row)):
            placement(of: row)
        case .queue(.message(let number, _)), .queue(.expire(let number, _)), .queue(.tick(let number)),
            .queue(.drop(let number)), .queue(.sweep(let number)), .queue(.sweepIDs(let number)):
            placement(ofQueue: number)
        case .barrier(.wait(let name, _, _)), .barrier(.expire(let name)), .inbox(.hold(let name, _)),
            .inbox(.retention(let name)), .message(_, let name):
            .child(child(named: name.utf8))
        case .sequence(.sweep): .child(Self.heir)
        case .sweep, .outcomes: .all
        case .task, .schedules, .job: .dropped
        }
    }

    /// The heir finishes sweeping a queue that was purged or deleted.
    private func placement(ofQueue number: UInt64) -> Placement { .child(queues[number] ?? Self.heir) }

    private func placement(ofWaiterLease id: RequestID) -> Placement {
        .children(waiterLeases[id] ?? [Self.heir])
    }
}

extension RowKey {
    fileprivate func name(from offset: Int = 1) -> ArraySlice<UInt8> { bytes[offset...].prefix { $0 != 0 } }

    fileprivate func request(endingAt end: Int) -> RequestID {
        RequestID(high: number(endingAt: end - 8), low: number(endingAt: end))
    }
}

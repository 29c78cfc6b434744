// Requests whose responses wait for an event, such as a key change, a message, a new leader or a released
// lock. Each ends by its deadline at the latest.
package import API
package import NodeServices
package import Primitives
package import Store
import Watches

/// A request whose response is deferred.
package struct Waiter {
    /// The condition that the request waits for.
    package enum Cause {
        /// A long poll: a key or a range must change.
        case change(ReadPlan)
        /// A read that requires at least this revision.
        case revision(Revision, ReadPlan)
        /// A role transition after the last known one.
        case transition(LocalPlan, known: UInt64)
        /// A message in an inbox. One from a link can arrive without a quorum.
        case message(LocalPlan, needsQuorum: Bool)
        /// The delivery outcome of a message that this node sent.
        case delivery(MessagePlan, RequestID)
        /// A backup that includes this log entry.
        case backup(BackupQuery, LocalPlan, holding: LogIndex)
        /// A new leader that has committed an entry.
        case transfer(TransferPlan, from: String, term: Term)
        /// A request that is queued for a lock or at a barrier must complete. The ID is that of the client's
        /// own request or, for a retry, of the original with the same idempotency key.
        case completion(of: RequestID, WritePlan, isRepeat: Bool)
        /// A request found no work, such as a receive on an empty queue. It is retried when one of its
        /// awaited rows changes.
        case retry(WritePlan)
        /// The reply to the request that this write has published.
        indirect case reply(WritePlan, RequestID, Outcome)
    }

    package var handle: RequestHandle
    package var cause: Cause
    var deadline: Instant
}

/// All waiting requests, indexed by the event that they wait for, in arrival order.
package final class Waiters {
    /// The maximum number of waiting requests. Further ones are rejected.
    static let limit = 20_000
    private static let maxScannedChanges: Int = 32_768

    /// The event that wakes a waiter.
    package enum Trigger: Hashable {
        case key([UInt8])
        case range(KeyRange)
        /// A change of the task, job or group that a long poll waits on.
        case polled(RowKey)
        /// The store has reached the lowest revision that any request waits for.
        case revision
        case inbox(String)
        case delivery(RequestID)
        case transition
        /// ``Waiters/needsRecheck`` was set, or the state changed in any way. Used only for the few
        /// administrative requests.
        case recheck
        case completion(RequestID)
        case row(RowKey)
    }

    private var byID: [UInt64: Waiter] = [:]
    private var byHandle: [RequestHandle: UInt64] = [:]
    private var byTrigger: [Trigger: [UInt64]] = [:]
    /// An index of the `.range` triggers in `byTrigger`, to find the ranges that contain a changed key.
    private var ranges = IntervalTree()
    private var lowestAwaitedRevision: Revision?
    /// Waiters that were woken since the last event loop iteration.
    private var woken: [UInt64] = []
    /// The waiters' deadlines. An entry is stale if its waiter is gone.
    private var deadlines = TimerHeap<UInt64>()
    private var lastID: UInt64 = 0
    /// The revision up to which the key waiters have been checked.
    private var checkedRevision = Revision.zero
    /// The applied term when the key waiters were last checked. A new leader's first entry changes the term
    /// but not the revision.
    private var checkedTerm = Term.zero
    private var endsAll = false
    /// The deadlines of the requests whose retry is in flight.
    private var retrying: [RequestHandle: Instant] = [:]
    /// The resources, such as queues, for which retrying a waiting request was rejected, and when to try
    /// again.
    private var postponed: [RowKey: Instant] = [:]
    /// The resources on which no waiter up to `lastID` was eligible at an applied index. A batch of tasks
    /// would otherwise check every waiter once per task.
    private var ineligible: (index: LogIndex, lastID: UInt64, rows: Set<RowKey>) = (.zero, 0, [])

    /// Set to recheck the requests that wait for a backup or a leadership transfer.
    package var needsRecheck = false
    var isEmpty: Bool { byID.isEmpty }
    var isFull: Bool { byID.count >= Self.limit }
    var count: Int { byID.count }
    subscript(handle: RequestHandle) -> Waiter? { byHandle[handle].flatMap { byID[$0] } }
    /// When the next waiter times out or the next postponed retry is due.
    var deadline: Instant {
        woken.isEmpty ? min(deadlines.first?.at ?? .never, postponed.values.min() ?? .never) : .zero
    }
    /// All waiters, oldest first.
    var all: [Waiter] { byID.keys.sorted().compactMap { byID[$0] } }

    package func insert(_ waiter: Waiter) {
        lastID += 1
        byID[lastID] = waiter
        byHandle[waiter.handle] = lastID
        for trigger in Self.triggers(of: waiter.cause) {
            if case .range(let range) = trigger, byTrigger[trigger] == nil { ranges.insert(range) }
            byTrigger[trigger, default: []].append(lastID)
        }
        if case .revision(let wanted, _) = waiter.cause {
            lowestAwaitedRevision = min(wanted, lowestAwaitedRevision ?? wanted)
        }
        guard waiter.deadline < .never else { return }
        deadlines.insert(lastID, at: waiter.deadline)
        // Each reinserted waiter leaves a stale entry in the heap. Rebuild the heap when most of its entries
        // are stale.
        if deadlines.count > 64 + 2 * byID.count {
            deadlines = TimerHeap()
            for (id, waiter) in byID where waiter.deadline < .never {
                deadlines.insert(id, at: waiter.deadline)
            }
        }
    }

    @discardableResult func remove(_ handle: RequestHandle) -> Waiter? {
        byHandle[handle].flatMap { take($0) }
    }

    /// Whether any request waits for this event.
    func has(_ trigger: Trigger) -> Bool { byTrigger[trigger] != nil }

    /// Marks the requests that wait for this event to be checked at the end of the event loop iteration.
    package func wake(_ trigger: Trigger) {
        guard !byID.isEmpty, let ids = removeList(trigger) else { return }
        woken += ids
    }

    /// Wakes every long poll, because changes were missed.
    func wakeAll() {
        for trigger in Array(byTrigger.keys) {
            switch trigger {
            case .completion, .row: break
            default: wake(trigger)
            }
        }
    }

    private static func triggers(of cause: Waiter.Cause) -> [Trigger] {
        switch cause {
        case .change(let plan):
            switch plan.target {
            case .key(let query): return [.key(query.key)]
            case .range(let query): return [.range(query.range)]
            default: return [plan.awaitedRow.map { .polled($0) } ?? .recheck]
            }
        case .message(let plan, _):
            guard case .inbox(let query) = plan.view else { return [.recheck] }
            return [.inbox(query.participant)]
        case .retry(let plan): return plan.awaitedRows.map { .row($0) }
        case .reply(_, _, let outcome): return [.polled(.reply(to: outcome.publishedRequest?.offset ?? 0))]
        case .completion(let request, _, _): return [.completion(request)]
        case .revision: return [.revision]
        case .transition: return [.transition]
        case .delivery(_, let id): return [.delivery(id)]
        case .backup, .transfer: return [.recheck]
        }
    }

    @discardableResult private func removeList(_ trigger: Trigger) -> [UInt64]? {
        guard let ids = byTrigger.removeValue(forKey: trigger) else { return nil }
        if case .range(let range) = trigger { ranges.remove(range) }
        return ids
    }

    private func take(_ id: UInt64) -> Waiter? {
        guard let waiter = byID.removeValue(forKey: id) else { return nil }
        byHandle[waiter.handle] = nil
        for trigger in Self.triggers(of: waiter.cause) {
            guard let index = byTrigger[trigger].flatMap({ Self.index(of: id, in: $0) }) else { continue }
            byTrigger[trigger]?.remove(at: index)
            if byTrigger[trigger]?.isEmpty == true { removeList(trigger) }
        }
        return waiter
    }

    /// Finds `id` by binary search. `ids` must be in ascending order.
    private static func index(of id: UInt64, in ids: [UInt64]) -> Int? {
        var (low, high) = (0, ids.count)
        while low < high {
            let middle = (low + high) / 2
            if ids[middle] < id { low = middle + 1 } else { high = middle }
        }
        return low < ids.count && ids[low] == id ? low : nil
    }

    /// Makes every waiter time out, for shutdown.
    func endAll() { endsAll = true }

    /// Removes and returns the waiters to check now, each with whether it has timed out. The caller reinserts
    /// those that must keep waiting.
    ///
    /// Call this in every event loop iteration, even without waiters. Otherwise a later call has to scan a
    /// large backlog of key changes.
    func due(in keyspace: Keyspace, at now: Instant) -> [(Waiter, isOver: Bool)] {
        // Changes can't be scanned until they are in the keyspace's revision history.
        let revision = keyspace.isHistoryComplete ? keyspace.revision : checkedRevision
        defer {
            checkedRevision = revision
            checkedTerm = keyspace.appliedTerm
            needsRecheck = false
            while let end = deadlines.first, byID[end.id] == nil { deadlines.removeFirst() }
        }
        guard !byID.isEmpty else {
            if !woken.isEmpty { woken = [] }
            return []
        }
        if revision != checkedRevision {
            wakeForChanges(in: keyspace)
            needsRecheck = true
        }
        if let wanted = lowestAwaitedRevision, wanted <= keyspace.revision {
            lowestAwaitedRevision = nil
            wake(.revision)
        }
        if needsRecheck || keyspace.appliedTerm != checkedTerm { wake(.recheck) }
        while let end = deadlines.first, end.at <= now {
            deadlines.removeFirst()
            woken.append(end.id)
        }
        if endsAll { woken = Array(byID.keys) }
        guard !woken.isEmpty else { return [] }
        let ids = woken.sorted()
        woken = []
        return ids.compactMap { id in
            guard var waiter = take(id) else { return nil }
            if case .change(var plan) = waiter.cause {
                plan.markUnchanged(through: checkedRevision)
                waiter.cause = .change(plan)
            }
            return (waiter, isOver: endsAll || waiter.deadline <= now)
        }
    }

    /// Wakes the long polls of the keys that have changed since the last event loop iteration, and of the
    /// ranges that contain those keys.
    private func wakeForChanges(in keyspace: Keyspace) {
        // Each waiter can check its own keys in a later turn, but this scan can't be interrupted.
        let count: Int = (try? keyspace.changeIndices(from: checkedRevision.next).get().count) ?? 0
        guard count <= Self.maxScannedChanges else { return wakeAll() }
        let complete = keyspace.changes(since: checkedRevision) { change in
            let key = change.key
            wake(.key(key))
            var hits: [KeyRange] = []
            ranges.forEach(containing: key) { hits.append($0) }
            for range in hits { wake(.range(range)) }
            return true
        }
        if case .failure = complete { wakeAll() }
    }
}

// MARK: - Requests that wait in the replicated state

extension Waiters {
    /// The IDs of the requests queued for a lock or barrier that have a waiting client on this node, in a
    /// deterministic order.
    var requests: [RequestID] {
        byTrigger.keys.compactMap { if case .completion(let request) = $0 { request } else { nil } }
            .sorted { ($0.high, $0.low) < ($1.high, $1.low) }
    }

    func handles(awaitingEndOf request: RequestID) -> [RequestHandle] {
        (byTrigger[.completion(request)] ?? []).compactMap { byID[$0]?.handle }
    }

    /// Removes and returns all waiters for a request's completion.
    func take(endOf request: RequestID) -> [Waiter] {
        (byTrigger.removeValue(forKey: .completion(request)) ?? []).compactMap { take($0) }
    }
}

// MARK: - Requests that are retried

extension Waiters {
    /// The resources, such as queues, on which requests are waiting to be retried, in a deterministic order.
    var rows: [RowKey] {
        byTrigger.keys.compactMap { if case .row(let row) = $0 { row } else { nil } }
            .sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    }

    /// Returns how long a request that just found no work may keep waiting. A retried request keeps its
    /// original deadline; a new one counts from `start`.
    func waitDeadline(
        of handle: RequestHandle, _ plan: RetryPlan, since start: Instant, elapsed: Instant.TimeAmount = .zero
    ) -> Instant {
        retrying.removeValue(forKey: handle) ?? start + (plan.wait - min(elapsed, plan.wait))
    }

    /// Forgets a request's retry in flight. Returns whether the request had one.
    @discardableResult func finishRetry(_ handle: RequestHandle) -> Bool {
        !retrying.isEmpty && retrying.removeValue(forKey: handle) != nil
    }

    /// Removes and returns the oldest request that waits on the resource `row` and satisfies `isEligible`, so
    /// that it can be retried. `isEligible` must depend only on the state at the applied `index`.
    func takeOldest(
        at row: RowKey, asOf index: LogIndex, where isEligible: (WritePlan) -> Bool = { _ in true }
    ) -> (handle: RequestHandle, plan: WritePlan)? {
        if ineligible.index != index || ineligible.lastID != lastID { ineligible = (index, lastID, []) }
        guard !ineligible.rows.contains(row) else { return nil }
        let id = byTrigger[.row(row)]?.first { id in
            if case .retry(let plan)? = byID[id]?.cause { isEligible(plan) } else { false }
        }
        if id == nil { ineligible.rows.insert(row) }
        guard let id, let waiter = take(id), case .retry(let plan) = waiter.cause else { return nil }
        retrying[waiter.handle] = waiter.deadline
        return (waiter.handle, plan)
    }

    /// Removes and returns all requests that wait on the resource `row`.
    func takeAll(at row: RowKey) -> [Waiter] { (removeList(.row(row)) ?? []).compactMap { take($0) } }

    /// Postpones retrying the requests that wait on the resource `row` until `instant`.
    func postpone(_ row: RowKey, to instant: Instant) {
        if byTrigger[.row(row)] != nil { postponed[row] = instant }
    }

    /// Removes and returns the resources whose postponed retry is due, in a deterministic order.
    func takePostponed(at now: Instant) -> [RowKey] {
        guard !postponed.isEmpty else { return [] }
        let due = postponed.filter { $0.value <= now }.map(\.key)
        for row in due { postponed[row] = nil }
        return due.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    }
}

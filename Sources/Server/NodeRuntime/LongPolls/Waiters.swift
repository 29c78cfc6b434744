// Requests whose answers are held back until something happens: a key changes, a message comes, another node
// leads, a lock is free. Each ends at its deadline at the latest.
import API
import Links
import Primitives
import Store
import Watches

/// A request whose answer is held back.
struct Waiter {
    /// What it waits for.
    enum Cause {
        /// A long poll: a key or a range must change.
        case change(ReadPlan)
        /// A read that wants at least this revision.
        case revision(Revision, ReadPlan)
        /// Another role transition than those that were known.
        case transition(LocalPlan, known: UInt64)
        /// A message in an inbox.
        case message(LocalPlan)
        /// A global snapshot, once it has begun.
        case snapshot(LocalPlan, CutID?)
        /// What became of a message that this node sent.
        case delivery(MessagePlan, RequestID)
        /// A backup with everything up to an entry.
        case backup(BackupQuery, LocalPlan, holding: LogIndex)
        /// Another leader that has committed.
        case transfer(TransferPlan, from: String, term: Term)
        /// The end of a request that was applied and waits in the replicated state, for a lock or at a
        /// barrier: its own, or the one that it repeats with its idempotency key.
        case end(of: RequestID, WritePlan, isRepeat: Bool)
        /// Its turn to be tried again: it came back with nothing, and this row may give something.
        case turn(at: RowKey, WritePlan)
    }

    var handle: RequestHandle
    var cause: Cause
    var deadline: Instant
}

/// All held answers, found by what they wait for. For each thing they stand in the order of coming.
final class Waiters {
    /// How many answers may be held; more are refused.
    static let limit = 20_000

    /// The event that wakes a waiter.
    enum Sign: Hashable {
        case key([UInt8])
        case range(KeyRange)
        /// A change of a task, a job or a group that is polled.
        case polled(RowKey)
        /// The lowest revision that is waited for was reached.
        case revision
        case inbox(String)
        case delivery(RequestID)
        case transition
        /// ``Waiters/isStirred``, or any change. Only for the few requests of administrators.
        case stir
        case end(RequestID)
        case row(RowKey)
    }

    private var byID: [UInt64: Waiter] = [:]
    private var byHandle: [RequestHandle: UInt64] = [:]
    private var bySign: [Sign: [UInt64]] = [:]
    /// The ranges among the keys of `bySign`.
    private var ranges = IntervalTree()
    private var lowestAwaitedRevision: Revision?
    /// Waiters that were woken since the last turn.
    private var woken: [UInt64] = []
    /// An entry counts only if its waiter is still there.
    private var ends = Agenda<UInt64>()
    private var lastID: UInt64 = 0
    /// Up to which revision the key waiters were looked at.
    private var settledRevision = Revision.zero
    /// The applied term at that time. A new leader's first entry changes it, and not the revision.
    private var settledTerm = Term.zero
    private var endsAll = false
    /// Until when those wait that are being tried just now.
    private var trying: [RequestHandle: Instant] = [:]
    /// Rows of which somebody could not be tried, and when the next one is.
    private var postponed: [RowKey: Instant] = [:]

    /// Something happened that a snapshot, a backup or a transfer of leadership may wait for.
    var isStirred = false
    var isEmpty: Bool { byID.isEmpty }
    var isFull: Bool { byID.count >= Self.limit }
    var count: Int { byID.count }
    /// When somebody's time is over, or a turn comes that was put off.
    var deadline: Instant {
        woken.isEmpty ? min(ends.first?.at ?? .never, postponed.values.min() ?? .never) : .zero
    }
    /// All waiters, oldest first.
    var all: [Waiter] { byID.keys.sorted().compactMap { byID[$0] } }

    func insert(_ waiter: Waiter) {
        lastID += 1
        byID[lastID] = waiter
        byHandle[waiter.handle] = lastID
        for sign in Self.signs(of: waiter.cause) {
            if case .range(let range) = sign, bySign[sign] == nil { ranges.insert(range) }
            bySign[sign, default: []].append(lastID)
        }
        if case .revision(let wanted, _) = waiter.cause {
            lowestAwaitedRevision = min(wanted, lowestAwaitedRevision ?? wanted)
        }
        guard waiter.deadline < .never else { return }
        ends.insert(lastID, at: waiter.deadline)
        // Who is looked at often leaves an entry behind each time.
        if ends.count > 64 + 2 * byID.count {
            ends = Agenda()
            for (id, waiter) in byID where waiter.deadline < .never { ends.insert(id, at: waiter.deadline) }
        }
    }

    @discardableResult func remove(_ handle: RequestHandle) -> Waiter? {
        byHandle[handle].flatMap { take($0) }
    }

    /// Whether any request waits for this event.
    func has(_ sign: Sign) -> Bool { bySign[sign] != nil }

    /// Lets the requests that wait for this event be checked at the end of the turn.
    func wake(_ sign: Sign) {
        guard !byID.isEmpty, let ids = removeList(sign) else { return }
        woken += ids
    }

    /// Wakes every long poll, because changes were missed.
    func wakeAll() {
        for sign in Array(bySign.keys) {
            switch sign {
            case .end, .row: break
            default: wake(sign)
            }
        }
    }

    private static func signs(of cause: Waiter.Cause) -> [Sign] {
        switch cause {
        case .change(let plan):
            switch plan.target {
            case .key(let query): return [.key(query.key)]
            case .range(let query): return [.range(query.range)]
            default: return [plan.awaitedRow.map { .polled($0) } ?? .stir]
            }
        case .message(let plan):
            guard case .inbox(let query) = plan.view else { return [.stir] }
            return [.inbox(query.participant)]
        case .turn(let row, let plan):
            // A claim of several kinds waits in the lane of each, not in the lane for all kinds.
            return row == RowKey(.taskLane) ? plan.awaitedRows.map { .row($0) } : [.row(row)]
        case .end(let request, _, _): return [.end(request)]
        case .revision: return [.revision]
        case .transition: return [.transition]
        case .delivery(_, let id): return [.delivery(id)]
        case .snapshot, .backup, .transfer: return [.stir]
        }
    }

    @discardableResult private func removeList(_ sign: Sign) -> [UInt64]? {
        guard let ids = bySign.removeValue(forKey: sign) else { return nil }
        if case .range(let range) = sign { ranges.remove(range) }
        return ids
    }

    private func take(_ id: UInt64) -> Waiter? {
        guard let waiter = byID.removeValue(forKey: id) else { return nil }
        byHandle[waiter.handle] = nil
        for sign in Self.signs(of: waiter.cause) {
            guard let place = bySign[sign].flatMap({ Self.place(of: id, in: $0) }) else { continue }
            bySign[sign]?.remove(at: place)
            if bySign[sign]?.isEmpty == true { removeList(sign) }
        }
        return waiter
    }

    /// By halves, since ids only grow.
    private static func place(of id: UInt64, in ids: [UInt64]) -> Int? {
        var (low, high) = (0, ids.count)
        while low < high {
            let middle = (low + high) / 2
            if ids[middle] < id { low = middle + 1 } else { high = middle }
        }
        return low < ids.count && ids[low] == id ? low : nil
    }

    /// Every waiter is to be answered as if its time were over: the node stops.
    func endAll() { endsAll = true }

    /// The waiters to be looked at in this turn, each with whether its time is over. They are taken out; who
    /// still has to wait is put in again.
    ///
    /// To be called in every turn, also when nobody waits: else the first who does pays for all changes
    /// since.
    func due(in keyspace: Keyspace, at now: Instant) -> [(Waiter, isOver: Bool)] {
        // What has changed can't be gone through before it is in history.
        let revision = keyspace.isHistoryComplete ? keyspace.revision : settledRevision
        defer {
            settledRevision = revision
            settledTerm = keyspace.appliedTerm
            isStirred = false
            while let end = ends.first, byID[end.id] == nil { ends.removeFirst() }
        }
        guard !byID.isEmpty else {
            if !woken.isEmpty { woken = [] }
            return []
        }
        if revision != settledRevision {
            wakeForChanges(in: keyspace)
            isStirred = true
        }
        if let wanted = lowestAwaitedRevision, wanted <= keyspace.revision {
            lowestAwaitedRevision = nil
            wake(.revision)
        }
        if isStirred || keyspace.appliedTerm != settledTerm { wake(.stir) }
        while let end = ends.first, end.at <= now {
            ends.removeFirst()
            woken.append(end.id)
        }
        if endsAll { woken = Array(byID.keys) }
        guard !woken.isEmpty else { return [] }
        let ids = woken.sorted()
        woken = []
        return ids.compactMap { id in
            guard var waiter = take(id) else { return nil }
            if case .change(var plan) = waiter.cause {
                plan.markUnchanged(through: settledRevision)
                waiter.cause = .change(plan)
            }
            return (waiter, isOver: endsAll || waiter.deadline <= now)
        }
    }

    /// Wakes the polls of the keys that have changed since the last turn, and of the ranges around them.
    private func wakeForChanges(in keyspace: Keyspace) {
        let complete = keyspace.changes(since: settledRevision) { change in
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
    /// The requests whose ends are waited for, in a fixed order.
    var requests: [RequestID] {
        bySign.keys.compactMap { if case .end(let request) = $0 { request } else { nil } }
            .sorted { ($0.high, $0.low) < ($1.high, $1.low) }
    }

    /// Takes out everybody who waits for the end of a request.
    func take(endOf request: RequestID) -> [Waiter] {
        (bySign.removeValue(forKey: .end(request)) ?? []).compactMap { take($0) }
    }
}

// MARK: - Requests that are tried again

extension Waiters {
    /// The rows for which somebody waits to be tried again, in a fixed order.
    var rows: [RowKey] {
        bySign.keys.compactMap { if case .row(let row) = $0 { row } else { nil } }
            .sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    }

    /// Until when a request that has just come back with nothing may wait, which began at `start`.
    func waitEnd(of handle: RequestHandle, _ plan: RepeatPlan, since start: Instant) -> Instant {
        trying.removeValue(forKey: handle) ?? start + plan.wait
    }

    /// The request of this connection has come to an end; whether it was one that was tried again.
    @discardableResult func finishTry(_ handle: RequestHandle) -> Bool {
        !trying.isEmpty && trying.removeValue(forKey: handle) != nil
    }

    /// Takes out the one that has waited longest for a row, of those for whom there may be something now, to
    /// be tried again.
    func takeOldest(
        at row: RowKey, where suits: (WritePlan) -> Bool = { _ in true }
    ) -> (handle: RequestHandle, plan: WritePlan)? {
        let id = bySign[.row(row)]?.first { id in
            if case .turn(_, let plan)? = byID[id]?.cause { suits(plan) } else { false }
        }
        guard let id, let waiter = take(id), case .turn(_, let plan) = waiter.cause else { return nil }
        trying[waiter.handle] = waiter.deadline
        return (waiter.handle, plan)
    }

    /// The next one for a row is tried at `instant`.
    func postpone(_ row: RowKey, to instant: Instant) {
        if bySign[.row(row)] != nil { postponed[row] = instant }
    }

    /// The rows for which the next one is to be tried now, in a fixed order.
    func takePostponed(at now: Instant) -> [RowKey] {
        guard !postponed.isEmpty else { return [] }
        let due = postponed.filter { $0.value <= now }.map(\.key)
        for row in due { postponed[row] = nil }
        return due.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    }
}

import Primitives
import Store

/// A change of one key. A deletion has version 0.
struct WatchEvent {
    let row: Row
    let previous: Row?

    let byteCount: Int

    init(_ change: Change, at position: Int, in keyspace: Keyspace, wantsPrevious: Bool) {
        row = change.row
        previous = wantsPrevious ? keyspace.previousRow(at: position) : nil
        byteCount = row.keyCount + row.valueCount + (previous.map { $0.keyCount + $0.valueCount } ?? 0) + 64
    }

    var isDelete: Bool { row.version == 0 }
}

/// One watched range of a call.
final class Watcher {
    let call: EtcdCall
    let range: KeyRange
    var omitsPuts = false, omitsDeletes = false, wantsPrevious = false
    /// Receives the events of one or more whole revisions.
    var onEvents: ([WatchEvent]) -> Void = { _ in }
    /// Receives the oldest revision that can be watched, after the watcher was removed for being behind it.
    var onCompacted: (Revision) -> Void = { _ in }

    /// The watcher needs no change before this revision.
    fileprivate(set) var next: Revision
    /// Whether the watcher is in the index. Unless removed, it has then been sent all events up to the hub's
    /// revision.
    fileprivate var isSynced = false
    fileprivate(set) var isRemoved = false
    /// The matching changes that have been found in this step.
    fileprivate var matches: [Int] = []

    init(_ range: KeyRange, from revision: Revision, for call: EtcdCall) {
        (self.range, next, self.call) = (range, revision, call)
    }

    func accepts(_ change: Change) -> Bool {
        !isRemoved && change.revision >= next && !(change.isDelete ? omitsDeletes : omitsPuts)
    }
}

/// Finds the events of all watchers. It buffers none: what a slow client has not been sent stays in the
/// revision history.
///
/// Synced watchers share one pass over the new changes. A watcher that starts in the past, or whose client
/// does not keep up, reads the history by itself until it has caught up.
final class WatchHub {
    static let maxWatchers = 200_000
    /// The number of changes that one step examines for the synced watchers, and for the others.
    static let changesPerStep = 8_192
    /// If the changes of one step make more events than this, their watchers catch up one by one.
    private static let matchesPerStep = 256_000
    /// A message ends after the first revision that makes it this large.
    private static let messageBytes = 256 << 10
    /// Sending an event costs as much as examining this many changes.
    private static let eventCost: Int = 2
    private static let bytesPerStep: Int = 4 << 20
    private static let removalsPerStep: Int = 512
    /// A watcher reuses the memory of this many matches.
    private static let maxKeptMatches: Int = 8

    private(set) var count = 0
    /// The synced watchers have been sent all events up to this revision.
    private(set) var revision = Revision.zero
    private var synced = WatcherIndex()
    /// The other watchers, by call, so that a stalled call costs one check for all of its watchers.
    private var unsynced: [ObjectIdentifier: ArraySlice<Watcher>] = [:]
    /// The calls in `unsynced` that have not had their turn, so that none waits until another has caught up.
    private var round: [ObjectIdentifier] = []
    /// The removed watchers that may still be in `unsynced`. Purging them one by one would be quadratic.
    private var removedCount: Int = 0
    /// The removed watchers that are still in `synced`. One disconnect can remove too many for one step.
    private var pendingRemovals: [Watcher] = []
    private var stepBytes: Int = 0
    /// There is only one at a time, which limits the memory.
    private var collector: RevisionCollector?

    func add(_ watcher: Watcher, at current: Revision) {
        // Removed watchers must not make the index outgrow `maxWatchers`.
        finishRemovals(limit: 1)
        if count == 0 || synced.isEmpty { revision = current }
        count += 1
        if isPlanted(.etcdWatchSkipsHistory) { watcher.next = max(watcher.next, current) }
        place(watcher)
    }

    func remove(_ watcher: Watcher) {
        guard !watcher.isRemoved else { return }
        (watcher.isRemoved, count) = (true, count - 1)
        (watcher.onEvents, watcher.onCompacted) = ({ _ in }, { _ in })
        if watcher.isSynced {
            pendingRemovals.append(watcher)
        } else if watcher.call.isFinished {
            unsynced[ObjectIdentifier(watcher.call)] = nil
        } else {
            removedCount += 1
        }
        guard removedCount > count / 8 else { return }
        removedCount = 0
        unsynced = unsynced.mapValues { $0.filter { !$0.isRemoved } }.filter { !$0.value.isEmpty }
    }

    /// Whether a watcher has been sent everything up to `current`, and does not start after it.
    func isCurrent(_ watcher: Watcher, at current: Revision) -> Bool {
        watcher.isSynced && revision == current && watcher.next <= current.next
    }

    /// Whether all watchers of a call have been sent everything up to `current`.
    func hasCaughtUp(_ call: EtcdCall, to current: Revision) -> Bool {
        revision == current && unsynced[ObjectIdentifier(call)] == nil
    }

    func hasWork(at current: Revision) -> Bool {
        guard pendingRemovals.isEmpty else { return true }
        guard count > 0 else { return false }
        return revision < current
            || !unsynced.isEmpty && unsynced.values.contains { $0.first?.call.hasCapacity == true }
    }

    /// Whether ``step(_:)`` has events to send, or memory to free.
    func needsStep(at current: Revision) -> Bool { collector != nil || hasWork(at: current) }

    private func finishRemovals(limit: Int) {
        for _ in 0..<min(limit, pendingRemovals.count) { unindex(pendingRemovals.removeLast()) }
    }

    private func place(_ watcher: Watcher) {
        guard !watcher.isRemoved else { return }
        guard watcher.next > revision else {
            return unsynced[ObjectIdentifier(watcher.call), default: []].append(watcher)
        }
        watcher.isSynced = true
        synced.insert(watcher)
    }

    private func unindex(_ watcher: Watcher) {
        if watcher.isSynced { synced.remove(watcher) }
        watcher.isSynced = false
    }

    // MARK: Delivery

    /// Does a bounded amount of work. The revision history must be complete.
    func step(_ keyspace: Keyspace) {
        finishRemovals(limit: Self.removalsPerStep)
        defer { if collector != nil, !hasWork(at: keyspace.revision) { collector = nil } }
        stepBytes = 0
        guard count > 0 else { return }
        if revision < keyspace.revision { advanceSynced(keyspace) }
        stepBytes = 0
        var budget = Self.changesPerStep
        if round.isEmpty, !unsynced.isEmpty { round = Array(unsynced.keys) }
        while budget > 0, let call = round.popLast() {
            for _ in 0..<(unsynced[call]?.count ?? 0) {
                guard budget > 0, let watcher = takeUnsynced(of: call) else { break }
                if !watcher.isRemoved { catchUp(watcher, keyspace, &budget) }
                place(watcher)
            }
        }
    }

    /// Dequeues the watcher of a call that has waited longest, if the call has capacity.
    private func takeUnsynced(of call: ObjectIdentifier) -> Watcher? {
        guard unsynced[call]?.first?.call.hasCapacity == true else { return nil }
        defer { if unsynced[call]?.isEmpty == true { unsynced[call] = nil } }
        return unsynced[call]?.popFirst()
    }

    private func advanceSynced(_ keyspace: Keyspace) {
        let start = revision.next
        var matched: [Watcher] = []
        guard case .success(let changes) = keyspace.changeIndices(from: start) else {
            revision = keyspace.revision
            for watcher in synced.all { fallBehind(watcher, at: max(watcher.next, start)) }
            return
        }
        // Each watcher finds its part by binary search, unless there are even more watchers than changes.
        if let first = largeRevision(among: changes, in: keyspace), first.count > count {
            revision = keyspace.changeRevision(at: first.lowerBound)
            for watcher in synced.all where !keyspace.changeIndices(in: watcher.range, among: first).isEmpty {
                fallBehind(watcher, at: max(watcher.next, start))
            }
            return
        }
        var (budget, matchCount) = (Self.changesPerStep, 0)
        var postponed: [Watcher] = []
        revision = scan(changes, upTo: keyspace.revision, in: keyspace, &budget) { position, change in
            synced.forEach(watching: change.key) { watcher in
                guard watcher.accepts(change) else { return }
                if watcher.matches.isEmpty { matched.append(watcher) }
                watcher.matches.append(position)
                matchCount += 1
            }
            guard matchCount > Self.matchesPerStep else { return }
            for watcher in matched {
                unindex(watcher)
                watcher.matches = []
            }
            postponed += matched
            (matched, matchCount) = ([], 0)
        }
        for watcher in postponed { fallBehind(watcher, at: max(watcher.next, start)) }
        for watcher in matched {
            if let unsent = sendMatches(of: watcher, keyspace) { fallBehind(watcher, at: unsent) }
        }
    }

    private func fallBehind(_ watcher: Watcher, at revision: Revision) {
        unindex(watcher)
        watcher.next = revision
        place(watcher)
    }

    private func catchUp(_ watcher: Watcher, _ keyspace: Keyspace, _ budget: inout Int) {
        guard watcher.next <= revision else { return }
        budget -= 1
        guard case .success(let changes) = keyspace.changeIndices(from: watcher.next) else {
            let onCompacted = watcher.onCompacted
            remove(watcher)
            return onCompacted(keyspace.firstRetainedRevision)
        }
        if keyspace.isKnownUnchanged([watcher.range], from: watcher.next) {
            budget -= Keyspace.unchangedCheckCost
            watcher.next = revision.next
            return
        }
        if let first = largeRevision(among: changes, in: keyspace),
            keyspace.changeRevision(at: first.lowerBound) <= revision
        {
            return collect(first, for: watcher, keyspace, &budget)
        }
        let reached = scan(changes, upTo: revision, in: keyspace, &budget) { position, change in
            let isInRange = unsafe change.row.withKey { unsafe watcher.range.contains($0) }
            if isInRange, watcher.accepts(change) { watcher.matches.append(position) }
        }
        budget -= watcher.matches.count * Self.eventCost
        watcher.next = sendMatches(of: watcher, keyspace) ?? reached.next
        if stepBytes >= Self.bytesPerStep { budget = 0 }
    }

    /// Returns the changes of the first revision, if they are too many for one step.
    private func largeRevision(among changes: Range<Int>, in keyspace: Keyspace) -> Range<Int>? {
        guard changes.count > Self.changesPerStep else { return nil }
        let first: Range<Int> = changes.lowerBound..<keyspace.endOfRevision(at: changes.lowerBound)
        return first.count > Self.changesPerStep ? first : nil
    }

    private func collect(
        _ changes: Range<Int>, for watcher: Watcher, _ keyspace: Keyspace, _ budget: inout Int
    ) {
        let revision: Revision = keyspace.changeRevision(at: changes.lowerBound)
        if collector?.serves(watcher, at: revision) != true {
            guard collector?.isInUse != true else { return }
            collector = RevisionCollector(changes, for: watcher, in: keyspace)
        }
        guard let events = collector?.advance(changes, for: watcher, in: keyspace, &budget) else { return }
        watcher.next = revision.next
        if !events.isEmpty { watcher.onEvents(events) }
    }

    /// Visits the changes of whole revisions in the order of their writes, until the budget is used up.
    /// Returns the revision that it has reached.
    private func scan(
        _ changes: Range<Int>, upTo last: Revision, in keyspace: Keyspace, _ budget: inout Int,
        _ body: (Int, Change) -> Void
    ) -> Revision {
        var start = changes.lowerBound
        while start < changes.upperBound {
            let revision = keyspace.changeRevision(at: start)
            guard revision <= last else { break }
            let positions = start..<keyspace.endOfRevision(at: start)
            if start > changes.lowerBound, positions.count > Self.changesPerStep {
                return keyspace.changeRevision(at: start - 1)
            }
            if let order = keyspace.writeOrder(of: positions) {
                for position in order { body(position, keyspace.change(at: position)) }
            } else {
                for position in positions { body(position, keyspace.change(at: position)) }
            }
            (start, budget) = (positions.upperBound, budget - positions.count)
            if budget <= 0 { return revision }
        }
        return last
    }

    /// Sends a watcher's matches while its call has capacity. Returns the first revision that was not sent.
    private func sendMatches(of watcher: Watcher, _ keyspace: Keyspace) -> Revision? {
        var matches: [Int] = exchange(&watcher.matches, with: [])
        defer {
            matches.removeAll(keepingCapacity: matches.count <= Self.maxKeptMatches)
            watcher.matches = matches
        }
        var (events, bytes): ([WatchEvent], Int) = ([], 0)
        for position in matches where !watcher.isRemoved {
            let change = keyspace.change(at: position)
            if bytes >= Self.messageBytes, change.revision != events.last?.row.modRevision {
                watcher.onEvents(events)
                (events, bytes) = ([], 0)
            }
            if events.isEmpty, !watcher.call.hasCapacity || stepBytes >= Self.bytesPerStep {
                return change.revision
            }
            let event = WatchEvent(change, at: position, in: keyspace, wantsPrevious: watcher.wantsPrevious)
            stepBytes += event.byteCount
            events.append(event)
            bytes += event.byteCount
        }
        if !events.isEmpty { watcher.onEvents(events) }
        return nil
    }
}

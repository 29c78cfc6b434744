// Adding and removing streams.

public import Primitives
public import Store

extension WatchTable {
    /// Opens a stream. `token` is the caller's id for the stream and must be unique among open streams. The
    /// table must not be full.
    public mutating func add(
        _ token: UInt64, _ request: WatchRequest, in keyspace: Keyspace, at now: Instant, wall: WallTime,
        into effects: inout [WatchEffect]
    ) {
        precondition(!isFull && byToken[token] == nil && !request.filter.parts.isEmpty)
        if count == 0 { (frontier, isLate) = (keyspace.revision, false) }
        encoder.history = keyspace.positionHistory
        var watcher = Watcher()
        watcher.token = token
        watcher.group = joinGroup(request.filter)
        watcher.remainingRevisions = request.maxRevisions ?? .max
        watcher.lastSent = now
        watcher.lastBookmark = now
        watcher.bookmarkInterval = request.bookmarkInterval
        if let wait = request.wait { watcher.end = now + wait }
        switch request.start {
        case .now, .snapshot: watcher.next = keyspace.revision.next
        case .from(let revision):
            watcher.next = revision
            if isPlanted(.watchResumesEarly) { watcher.next = revision.previous }
        }
        let slot: UInt32
        if let used = free.popLast() {
            slot = used
            // The reused slot may still have entries in the queues and the timer wheel. The new stream takes
            // them over, so that they are not added twice.
            watcher.isQueued = watchers[Int(slot)].isQueued
            watcher.isReportRequested = watchers[Int(slot)].isReportRequested
            watcher.scheduled = watchers[Int(slot)].scheduled
            watchers[Int(slot)] = watcher
        } else {
            slot = UInt32(watchers.count)
            watchers.append(watcher)
        }
        byToken[token] = slot
        count += 1
        counters.opened += 1
        if request.start == .snapshot {
            snapshots[slot] = SnapshotReader(keyspace: keyspace)
            startCatchUp(slot, .snapshot)
        } else {
            join(slot)
            // A client that disconnects before the first change must know where to resume. One that asks
            // for a number of revisions may count the lines.
            let format: WatchFormat = request.filter.format
            let needsPosition: Bool =
                format == .events || request.start == .now && request.maxRevisions == nil
            if needsPosition, watcher.next <= keyspace.revision.next {
                send(
                    encoder.bookmark(watcher.next.previous, at: wall, format), to: slot, at: now,
                    into: &effects)
            }
        }
        schedule(slot)
    }

    /// Removes a stream whose connection has closed.
    public mutating func remove(_ token: UInt64) {
        if let slot = byToken[token] { remove(slot: slot) }
    }

    /// The caller-assigned ids (tokens) of the open streams, in ascending order.
    public var tokens: [UInt64] { byToken.keys.sorted() }

    /// Returns the format of an open stream, or nil if no stream has this token.
    public func format(of token: UInt64) -> WatchFormat? { byToken[token].map { filter(of: $0).format } }

    /// Ends all streams with a message that the node is shutting down.
    public mutating func endAll(at now: Instant, wall: WallTime, into effects: inout [WatchEffect]) {
        for slot in watchers.indices.map(UInt32.init) where watchers[Int(slot)].state != .free {
            // A position would make the client apply the part of a revision that it has.
            let complete: Revision? = watchers[Int(slot)].isMidRevision ? nil : lastSentRevision(to: slot)
            let bye = encoder.bye(after: complete, at: wall, filter(of: slot).format)
            send(bye, to: slot, at: now, into: &effects)
            effects.append(.end(watchers[Int(slot)].token))
            remove(slot: slot)
        }
    }

    /// Returns the streams whose send buffer size the table needs to know. The caller must pass each size to
    /// ``report(_:unsent:)`` before the next call of `step`.
    public mutating func takeReportRequests() -> [UInt64] {
        let slots = reportRequests
        reportRequests = []
        return slots.compactMap { slot in
            watchers[Int(slot)].isReportRequested = false
            return watchers[Int(slot)].state == .free ? nil : watchers[Int(slot)].token
        }
    }

    /// Records how many bytes are still in a stream's send buffer. Returns true if the buffer is too full.
    /// The stream is then paused until the caller reports that the buffer has drained.
    public mutating func report(_ token: UInt64, unsent: Int) -> Bool {
        guard let slot = byToken[token] else { return false }
        watchers[Int(slot)].unsent = unsent
        let isTooFull = unsent > unsentLimit / 2 || !canSend(slot, watchers[Int(slot)].blockedBytes)
        watchers[Int(slot)].isAwaitingDrain = isTooFull
        if isTooFull { return true }
        if watchers[Int(slot)].state.isCatchingUp { enqueue(slot) }
        return false
    }

    // MARK: Helpers

    func filter(of slot: UInt32) -> WatchFilter { groups[Int(watchers[Int(slot)].group)].filter }

    /// Returns the last revision that was sent completely, or nil if there is none yet.
    func lastSentRevision(to slot: UInt32) -> Revision? {
        switch watchers[Int(slot)].state {
        case .free, .snapshot, .ahead: nil
        case .synced: frontier
        case .unsynced: watchers[Int(slot)].next.previous
        }
    }

    private mutating func joinGroup(_ filter: WatchFilter) -> UInt32 {
        if let known = byFilter[filter] {
            groups[Int(known)].count += 1
            return known
        }
        // Closed streams must not make the index outgrow what open streams could put in it.
        freeEmptyGroups(ranges: filter.parts.count)
        lastSerial += 1
        let new = WatcherGroup(serial: lastSerial, filter: filter, count: 1)
        let number: UInt32
        if let used = freeGroups.popLast() {
            number = used
            groups[Int(used)] = new
        } else {
            number = UInt32(groups.count)
            groups.append(new)
        }
        byFilter[filter] = number
        for (partIndex, part) in filter.parts.enumerated() {
            index.insert(part.range, RangeIndex.Watch(group: number, part: UInt16(partIndex)))
        }
        return number
    }

    mutating func remove(slot: UInt32) {
        let watcher = watchers[Int(slot)]
        leave(slot)
        snapshots[slot] = nil
        watchers[Int(slot)].state = .free
        byToken[watcher.token] = nil
        free.append(slot)
        count -= 1
        let number = watcher.group
        groups[Int(number)].count -= 1
        guard groups[Int(number)].count == 0 else { return }
        byFilter[groups[Int(number)].filter] = nil
        emptyGroups.append(number)
    }

    /// Frees groups without streams until this many ranges have left the index.
    mutating func freeEmptyGroups(ranges: Int) {
        var remaining: Int = ranges
        while remaining > 0, let number = emptyGroups.popLast() {
            for (partIndex, part) in groups[Int(number)].filter.parts.enumerated() {
                index.remove(part.range, RangeIndex.Watch(group: number, part: UInt16(partIndex)))
                remaining -= 1
            }
            freeGroups.append(number)
        }
    }

    // MARK: Assigning streams to readers

    /// Detaches a stream from its source of changes: the reader that all up-to-date streams share, or the
    /// stream's own catch-up reader.
    private mutating func leave(_ slot: UInt32) {
        switch watchers[Int(slot)].state {
        case .free: break
        case .synced: groups[Int(watchers[Int(slot)].group)].synced.removeAll { $0 == slot }
        case .ahead:
            let next = watchers[Int(slot)].next
            ahead[next]?.removeAll { $0 == slot }
            if ahead[next]?.isEmpty == true { ahead[next] = nil }
        case .unsynced, .snapshot: unsyncedCount -= 1
        }
    }

    /// Attaches a stream to the right source of changes for its next revision: the shared reader, or a
    /// catch-up reader of its own if the stream is behind.
    mutating func join(_ slot: UInt32) {
        let next = watchers[Int(slot)].next
        if next == frontier.next, !watchers[Int(slot)].isMidRevision {
            watchers[Int(slot)].state = .synced
            groups[Int(watchers[Int(slot)].group)].synced.append(slot)
        } else if next > frontier.next {
            watchers[Int(slot)].state = .ahead
            ahead[next, default: []].append(slot)
        } else {
            startCatchUp(slot, .unsynced)
        }
    }

    /// Gives a detached stream its own catch-up reader.
    mutating func startCatchUp(_ slot: UInt32, _ state: Watcher.State) {
        unsyncedCount += 1
        watchers[Int(slot)].state = state
        enqueue(slot)
    }

    mutating func enqueue(_ slot: UInt32) {
        guard !watchers[Int(slot)].isQueued else { return }
        watchers[Int(slot)].isQueued = true
        queue.append(slot)
    }

    /// Asks the table's owner to report how many bytes are still buffered for a stream, before the next call
    /// of `step`.
    mutating func requestReport(for slot: UInt32) {
        guard !watchers[Int(slot)].isReportRequested, !watchers[Int(slot)].isAwaitingDrain else { return }
        watchers[Int(slot)].isReportRequested = true
        reportRequests.append(slot)
    }

    // MARK: Sending

    /// Returns whether a chunk of this size fits in the stream's send buffer. If not, records the size, so
    /// that the send is not retried until there is enough space.
    mutating func checkCapacity(_ slot: UInt32, _ bytes: Int) -> Bool {
        let fits = canSend(slot, bytes)
        watchers[Int(slot)].blockedBytes = fits ? 0 : bytes
        return fits
    }

    /// Returns whether a chunk of this size can be sent now. A stream with no unsent bytes accepts any size.
    func canSend(_ slot: UInt32, _ bytes: Int) -> Bool {
        watchers[Int(slot)].unsent == 0 || watchers[Int(slot)].unsent + bytes <= unsentLimit
    }

    mutating func send(_ chunk: [UInt8], to slot: UInt32, at now: Instant, into effects: inout [WatchEffect])
    {
        effects.append(.send(watchers[Int(slot)].token, chunk))
        watchers[Int(slot)].lastSent = now
        // Add 12 bytes for the framing of HTTP chunked encoding (RFC 9112, section 7.1).
        watchers[Int(slot)].unsent += chunk.count + 12
        if watchers[Int(slot)].unsent > unsentLimit / 2 { requestReport(for: slot) }
    }

    /// Counts fully sent revisions against the stream's revision limit. Returns false if the stream reached
    /// that limit and was removed.
    mutating func countSent(revisions: Int, to slot: UInt32, into effects: inout [WatchEffect]) -> Bool {
        guard watchers[Int(slot)].remainingRevisions != .max else { return true }
        watchers[Int(slot)].remainingRevisions -= revisions
        guard watchers[Int(slot)].remainingRevisions == 0 else { return true }
        effects.append(.end(watchers[Int(slot)].token))
        remove(slot: slot)
        return false
    }
}

extension Watcher.State {
    /// Whether the stream has its own catch-up reader.
    var isCatchingUp: Bool { self == .unsynced || self == .snapshot }
}

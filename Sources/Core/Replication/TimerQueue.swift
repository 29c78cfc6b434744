public import Primitives

/// The running timers of the replicated state, by this node's monotonic clock.
///
/// Every replica tracks them, so that a new leader knows how long each has run. A timer is armed when its
/// entry is applied, which is after the client sent the request, so it never expires earlier than the client
/// expects.
public struct TimerQueue: Sendable {
    private struct Running: Sendable {
        var deadline: Instant
        var duration: Instant.Span
        /// When to record the remaining time next.
        var noteAt: Instant
    }

    /// Never iterated, so that hash order can't influence effects.
    private var running: [UInt64: Running] = [:]
    /// The timers' deadlines. An entry is stale unless it equals its timer's deadline.
    private var due = Agenda<UInt64>()
    /// When to record the timers' remaining times, with stale entries as in `due`.
    private var notes = Agenda<UInt64>()

    /// Creates an empty queue.
    public init() {}

    /// The number of running timers.
    var count: Int { running.count }

    /// The number of heap entries, including stale ones.
    var entryCount: Int { due.count + notes.count }

    /// When the first timer is due.
    mutating func nextDue() -> Instant {
        while let first = due.first, running[first.id]?.deadline != first.at { due.removeFirst() }
        return due.first?.at ?? .never
    }

    /// Returns when a remaining time is next due to be recorded.
    mutating func nextNote() -> Instant {
        while let first = notes.first, running[first.id]?.noteAt != first.at { notes.removeFirst() }
        return notes.first?.at ?? .never
    }

    /// Starts a timer that expires at `deadline`. `duration` is its full length.
    mutating func arm(_ number: UInt64, at deadline: Instant, duration: Instant.Span, now: Instant) {
        let noteAt = now + Self.step(of: duration)
        running[number] = Running(deadline: deadline, duration: duration, noteAt: noteAt)
        due.insert(number, at: deadline)
        if noteAt < deadline { notes.insert(number, at: noteAt) }
    }

    /// Cancels a timer.
    mutating func disarm(_ number: UInt64) {
        running[number] = nil
        // Extended and cancelled timers leave stale entries.
        if entryCount > 4 * running.count + 1_024 { rebuild() }
    }

    /// Moves a timer's deadline earlier, but never later.
    mutating func shorten(_ number: UInt64, to deadline: Instant) {
        guard var timer = running[number], deadline < timer.deadline else { return }
        timer.deadline = deadline
        running[number] = timer
        due.insert(number, at: deadline)
    }

    /// Moves a timer's deadline later.
    mutating func postpone(_ number: UInt64, to deadline: Instant) {
        guard running[number] != nil else { return }
        running[number]?.deadline = deadline
        due.insert(number, at: deadline)
    }

    /// Returns a timer's deadline on this node, or nil if it is not running.
    public func deadline(of number: UInt64) -> Instant? { running[number]?.deadline }

    /// Returns up to `limit` due timers. Each is due again at `retryAt` unless it is disarmed first.
    mutating func takeDue(at now: Instant, limit: Int, retryAt: Instant) -> [UInt64] {
        var numbers: [UInt64] = []
        while numbers.count < limit, nextDue() <= now, let first = due.first {
            due.removeFirst()
            running[first.id]?.deadline = retryAt
            due.insert(first.id, at: retryAt)
            numbers.append(first.id)
        }
        return numbers
    }

    /// Returns up to `limit` timers whose remaining time should be recorded now.
    mutating func takeNotes(at now: Instant, limit: Int) -> [(number: UInt64, left: Instant.Span)] {
        var left: [(UInt64, Instant.Span)] = []
        while left.count < limit, nextNote() <= now, let first = notes.first {
            notes.removeFirst()
            guard var timer = running[first.id] else { continue }
            timer.noteAt = now + Self.step(of: timer.duration)
            running[first.id] = timer
            if timer.noteAt < timer.deadline { notes.insert(first.id, at: timer.noteAt) }
            if timer.deadline > now { left.append((first.id, timer.deadline - now)) }
        }
        return left
    }

    private mutating func rebuild() {
        let (dues, noted) = (due.entries, notes.entries)
        due = Agenda<UInt64>()
        notes = Agenda<UInt64>()
        for entry in dues where running[entry.id]?.deadline == entry.at {
            due.insert(entry.id, at: entry.at)
        }
        for entry in noted where running[entry.id]?.noteAt == entry.at {
            notes.insert(entry.id, at: entry.at)
        }
    }

    /// Returns the interval for recording a timer's remaining time, which bounds how much a restarted leader
    /// may extend it. A timer that is renewed on time is recorded once or twice between renewals.
    private static func step(of duration: Instant.Span) -> Instant.Span {
        let fifth = Instant.Span.milliseconds(Int(duration.milliseconds / 5))
        return min(max(fifth, .seconds(1)), .seconds(60))
    }
}

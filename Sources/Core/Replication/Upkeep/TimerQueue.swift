public import Primitives

/// The running timers of the replicated state, measured by this node's monotonic clock.
///
/// Every replica tracks them, so that a new leader knows how long each has run. A timer starts when its log
/// entry is applied, which is after the client sent the request, so it never expires earlier than the client
/// expects.
public struct TimerQueue: Sendable {
    private struct Running: Sendable {
        var deadline: Instant
        var duration: Instant.TimeAmount
        /// When the timer's remaining time should next be written to the log.
        var recordAt: Instant
        /// Whether the timer has expired, so that `deadline` is only the time of the next attempt to fire it.
        var hasExpired = false
        /// By how many milliseconds the entry's timestamp preceded the start. Nil for a restored timer.
        var lag: Int64?
    }

    /// The running timers by number. Never iterated, so that hash order can't influence effects.
    private var running: [UInt64: Running] = [:]
    /// The timers' deadlines. A heap entry is stale if its time no longer equals the deadline in `running`.
    private var due = TimerHeap<UInt64>()
    /// When each timer's remaining time should next be written to the log. A heap entry is stale if its time
    /// no longer equals the timer's `recordAt`.
    private var recordings = TimerHeap<UInt64>()

    /// Creates an empty queue.
    public init() {}

    /// The number of running timers.
    var count: Int { running.count }

    /// The number of heap entries, including stale ones.
    var entryCount: Int { due.count + recordings.count }

    /// When the first timer is due.
    mutating func nextDue() -> Instant {
        while let first = due.first, running[first.id]?.deadline != first.at { due.removeFirst() }
        return due.first?.at ?? .never
    }

    /// Returns the earliest time at which a timer's remaining time should be written to the log.
    mutating func nextRecording() -> Instant {
        while let first = recordings.first, running[first.id]?.recordAt != first.at {
            recordings.removeFirst()
        }
        return recordings.first?.at ?? .never
    }

    /// Starts a timer that expires at `deadline`. `duration` is its full length.
    mutating func arm(
        _ number: UInt64, at deadline: Instant, duration: Instant.TimeAmount, now: Instant, lag: Int64? = 0
    ) {
        let recordAt = now + Self.recordingInterval(of: duration)
        running[number] = Running(deadline: deadline, duration: duration, recordAt: recordAt, lag: lag)
        due.insert(number, at: deadline)
        if recordAt < deadline { recordings.insert(number, at: recordAt) }
    }

    /// Cancels a timer.
    mutating func disarm(_ number: UInt64) {
        running[number] = nil
        // Extended and cancelled timers leave stale heap entries, so rebuild the heaps when there are too
        // many.
        if entryCount > 4 * running.count + 1_024 { rebuild() }
    }

    /// Moves a timer's deadline earlier, but never later.
    mutating func shorten(_ number: UInt64, to deadline: Instant) {
        guard var timer = running[number], deadline < timer.deadline else { return }
        timer.lag = timer.lag.map { $0 - (timer.deadline - deadline).milliseconds }
        timer.deadline = deadline
        running[number] = timer
        due.insert(number, at: deadline)
    }

    /// Moves a timer's deadline later.
    mutating func postpone(_ number: UInt64, to deadline: Instant) {
        guard running[number] != nil else { return }
        running[number]?.deadline = deadline
        running[number]?.hasExpired = false
        due.insert(number, at: deadline)
    }

    /// Returns a timer's deadline on this node, or nil if it is not running.
    public func deadline(of number: UInt64) -> Instant? { running[number]?.deadline }

    /// Returns the time until a timer expires, or nil if it is not running.
    public func timeLeft(on number: UInt64, at now: Instant) -> Instant.TimeAmount? {
        running[number].map { $0.hasExpired ? .zero : max(.zero, $0.deadline - now) }
    }

    /// Returns by how many milliseconds another replica may have started a timer earlier. `restoredAge` is
    /// how old the state was from which the timers were restored.
    func lag(of number: UInt64, restoredAge: Int64) -> Int64 {
        guard let timer = running[number] else { return 0 }
        return timer.lag ?? restoredAge + Self.recordingInterval(of: timer.duration).milliseconds
    }

    /// Returns up to `limit` due timers. Each is due again at `retryAt` unless it is disarmed first.
    mutating func takeDue(at now: Instant, limit: Int, retryAt: Instant) -> [UInt64] {
        var numbers: [UInt64] = []
        while numbers.count < limit, nextDue() <= now, let first = due.first {
            due.removeFirst()
            running[first.id]?.deadline = retryAt
            running[first.id]?.hasExpired = true
            due.insert(first.id, at: retryAt)
            numbers.append(first.id)
        }
        return numbers
    }

    /// Returns up to `limit` timers whose remaining time should be written to the log now.
    mutating func takeRecordings(at now: Instant, limit: Int) -> [(number: UInt64, left: Instant.TimeAmount)]
    {
        var left: [(UInt64, Instant.TimeAmount)] = []
        while left.count < limit, nextRecording() <= now, let first = recordings.first {
            recordings.removeFirst()
            guard var timer = running[first.id] else { continue }
            timer.recordAt = now + Self.recordingInterval(of: timer.duration)
            running[first.id] = timer
            if timer.recordAt < timer.deadline { recordings.insert(first.id, at: timer.recordAt) }
            if timer.deadline > now { left.append((first.id, timer.deadline - now)) }
        }
        return left
    }

    private mutating func rebuild() {
        let (dues, recordingEntries) = (due.entries, recordings.entries)
        due = TimerHeap<UInt64>()
        recordings = TimerHeap<UInt64>()
        for entry in dues where running[entry.id]?.deadline == entry.at {
            due.insert(entry.id, at: entry.at)
        }
        for entry in recordingEntries where running[entry.id]?.recordAt == entry.at {
            recordings.insert(entry.id, at: entry.at)
        }
    }

    /// Returns how often a timer's remaining time is written to the log. A restarted leader resumes from the
    /// last recorded value, so this interval bounds how late the timer can expire. A timer that is renewed on
    /// time is recorded once or twice between renewals.
    private static func recordingInterval(of duration: Instant.TimeAmount) -> Instant.TimeAmount {
        let fifth = Instant.TimeAmount.milliseconds(Int(duration.milliseconds / 5))
        return min(max(fifth, .seconds(1)), .seconds(60))
    }
}

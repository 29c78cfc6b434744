import Primitives
import Store

// The leader decides by its monotonic clock that a replicated timer has expired, and records that in the log
// with its term. A new leader uses the earlier of two deadlines, neither of which is too early:
//
// - Its own deadline, measured from when it applied the entry that started the timer, which is after the
//   client sent the request. A renewal starts a new timer. After a restart or a snapshot, the timer resumes
//   from the remaining time recorded in the log, or restarts in full if its entry is replayed. Both can only
//   delay expiry.
// - The remaining time that an earlier leader recorded in the log, counted from the takeover. The real
//   remaining time has only decreased since it was recorded.
//
// By induction over leaders, no timer expires early if the clocks run at the same rate. Otherwise the error
// is at most that of the fastest clock, because each leader measures only part of the time, so no safety
// margin is added. A leader that has not restarted since the timer started is late only by the entry's
// replication delay, however many leaders came before it.
//
// After an outage (`OutageDetector`), the leader restarts the renewable timers before it fires any.

extension StoreUpkeep {
    /// Starts all timers of a restored state.
    init(restoring keyspace: inout Keyspace, at now: Instant) {
        // Discard earlier store events: the restored state already reflects them.
        _ = keyspace.takeNotifications()
        var queue = TimerQueue()
        keyspace.coordination.forEachTimer { number, duration, remaining in
            var deadline = now + .milliseconds(Int(remaining))
            if isPlanted(.restartEndsTimers) { deadline = now }
            queue.arm(number, at: deadline, duration: .milliseconds(Int(duration)), now: now, lag: nil)
        }
        // Also track each timer's wall-clock deadline. Monotonic time does not count downtime, and the whole
        // cluster may have been down.
        var dates: WallClockTimers = WallClockTimers()
        keyspace.coordination.forEachDeadline { number, time in dates.insert(number, time, isExact: false) }
        self.init(queue: queue, dates: dates)
    }

    /// Returns how many milliseconds a timer has left at least, on whichever replica fires it. This one may
    /// have started it late, after a pause or a restart. `logAge` is the time from the store's latest
    /// timestamp to this node's wall clock.
    func leastTimeLeft(on number: UInt64, at now: Instant, logAge: Int64) -> Int64 {
        guard let left = queue.timeLeft(on: number, at: now) else { return 0 }
        // What the latest entry's timestamp lags too is only the difference between the clocks.
        let lag: Int64 = queue.lag(of: number, restoredAge: restoredAge ?? 0) - max(0, logAge)
        return max(0, left.milliseconds - max(0, lag))
    }

    /// Returns when the next timer expires.
    mutating func nextExpiry(at now: Instant, wall: WallTime) -> Instant {
        min(queue.nextDue(), dates.nextWait(at: wall).map { now + $0 } ?? .never)
    }

    /// Updates the timers after an entry is applied. Returns the effect of an event that concerns clients.
    mutating func handle(_ event: Coordination.Notification, at now: Instant, logAge: Int64) -> ReplicaEffect?
    {
        switch event {
        case .armed(let number, let milliseconds):
            let duration = Instant.TimeAmount.milliseconds(Int(milliseconds))
            queue.arm(number, at: now + duration, duration: duration, now: now, lag: logAge)
        case .deadline(let number, let time, let isExact): dates.insert(number, time, isExact: isExact)
        case .disarmed(let number):
            queue.disarm(number)
            dates.remove(number)
            firing.remove(number)
        case .settled(let request, let outcome): return .settled(request, .coordinated(outcome))
        case .changed(let row): return .changed(row)
        case .transitioned(let step): return .stepped(step)
        case .announced(let request, let announcement): return .announced(request, announcement)
        case .messageEnded(let number, let wasTaken): return .messageEnded(number, wasTaken: wasTaken)
        }
        return nil
    }

    /// On the leader, proposes to fire expired timers, and to record the remaining time of long timers in the
    /// log for future leaders.
    mutating func driveTimers(of keyspace: inout Keyspace, in turn: inout UpkeepTurn) {
        // Fire timers only after an entry of this term is applied, so that all renewals from earlier terms
        // have taken effect.
        guard turn.leads else { return term = nil }
        var now: Instant = turn.now
        if isPlanted(.timersByWallClock) {
            let ahead = turn.wall.milliseconds - now.nanoseconds / 1_000_000
            wallAhead = wallAhead ?? ahead
            now = now + .milliseconds(Int(ahead - (wallAhead ?? ahead)))
        }
        if term != turn.term { beginTerm(turn.term, of: &keyspace, at: now) }
        if turn.suspectsOutage { return }
        for number in dates.takeDue(at: turn.wall) {
            if isPlanted(.outageDelaysDates) { continue }
            queue.shorten(number, to: now)
        }
        if firing.isEmpty || retryAt <= now { fireDueTimers(at: now, in: &turn) }
        if nextRecording <= now, queue.nextRecording() <= now { recordRemainingTimes(at: now, in: &turn) }
    }

    private mutating func fireDueTimers(at now: Instant, in turn: inout UpkeepTurn) {
        let retryAt: Instant = now + turn.limits.timerRetry
        var dueAgainAt: Instant = retryAt
        if isPlanted(.firesOnlyOnce) { dueAgainAt = .never }
        let due: [UInt64] = queue.takeDue(at: now, limit: turn.limits.timersPerFiring, retryAt: dueAgainAt)
        let numbers: [UInt64] = due.filter { number in
            // Postpone a timer whose wall-clock time has not come yet. The clock was ahead when the timer was
            // started, or has been set back since.
            guard let wait = dates.wait(of: number, at: turn.wall) else { return true }
            queue.postpone(number, to: now + wait)
            return false
        }
        guard !numbers.isEmpty else { return }
        firing = Set(numbers)
        self.retryAt = retryAt
        turn.propose(.timers(.fire(term: turn.term, numbers)))
    }

    private mutating func recordRemainingTimes(at now: Instant, in turn: inout UpkeepTurn) {
        let left = queue.takeRecordings(at: now, limit: turn.limits.timersPerRecording)
        // If more timers need recording than fit in one entry, record the rest after a short delay. Applying
        // them all at once would block other requests.
        let isAll = left.count < turn.limits.timersPerRecording
        nextRecording = now + (isAll ? .seconds(1) : turn.limits.recordingInterval)
        let remaining = left.map { left in
            // Round up, so that recording never shortens the remaining time.
            TimerCommand.RemainingTime(number: left.number, milliseconds: left.left.milliseconds + 1)
        }
        if !remaining.isEmpty { turn.propose(.timers(.elapsed(term: turn.term, remaining))) }
    }

    private func isGraceWaiting(in turn: borrowing UpkeepTurn) -> Bool {
        turn.delaysGrace || !turn.hasApplied(grace?.index ?? .zero)
    }

    /// On the leader, restarts the next batch of renewable timers. Returns whether all batches are applied.
    mutating func grantGrace(to keyspace: inout Keyspace, in turn: inout UpkeepTurn) -> Bool {
        if term != turn.term { beginTerm(turn.term, of: &keyspace, at: turn.now) }
        guard !isGraceWaiting(in: turn) else { return false }
        var progress: GraceProgress = grace ?? GraceProgress(lastTimer: keyspace.coordination.lastNumber)
        defer { grace = progress }
        guard queue.count > 0, let cursor = progress.cursor, cursor < progress.lastTimer else { return true }
        let action = GrantGrace { $0.after = cursor }
        let batch = action.batch(in: keyspace.coordination)
        for timer in batch.timers {
            let remaining: Instant.TimeAmount = .milliseconds(Int(timer.milliseconds))
            queue.arm(timer.number, at: turn.now + remaining, duration: remaining, now: turn.now)
        }
        if !batch.timers.isEmpty { progress.index = turn.propose(.act(AnyAction(action))) }
        progress.cursor = batch.next
        return false
    }

    private mutating func beginTerm(_ term: Term, of keyspace: inout Keyspace, at now: Instant) {
        grace = nil
        self.term = term
        firing = []
        retryAt = now
        nextRecording = now
        var queue = queue
        keyspace.coordination.forEachTimer { number, _, remaining in
            queue.shorten(number, to: now + .milliseconds(Int(remaining)))
        }
        self.queue = queue
    }

    /// Schedules the next timer check. Called after this loop iteration's entries are applied.
    mutating func scheduleTimerCheck(in turn: inout UpkeepTurn) {
        guard term != nil else {
            // A leader that has just applied the first entry of its term checks its timers at once.
            return nextTimer = turn.leads && queue.count > 0 ? turn.now : .never
        }
        if turn.suspectsOutage {
            let hasBatches: Bool = grace.map { $0.cursor ?? .max < $0.lastTimer && queue.count > 0 } ?? true
            return nextTimer = hasBatches && !isGraceWaiting(in: turn) ? turn.now : .never
        }
        var next = max(queue.nextRecording(), nextRecording)
        let due = queue.nextDue()
        next = min(next, firing.isEmpty ? due : max(due, retryAt))
        if let wait = dates.nextWait(at: turn.wall) { next = min(next, turn.now + wait) }
        nextTimer = next
    }

    /// Whether the leader has nothing left to do for the grace period.
    func hasGrantedGrace(in turn: borrowing UpkeepTurn) -> Bool {
        guard let grace, !isGraceWaiting(in: turn) else { return false }
        return queue.count == 0 || grace.cursor ?? .max >= grace.lastTimer
    }
}

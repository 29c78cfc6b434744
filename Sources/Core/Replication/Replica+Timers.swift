import Consensus
package import Primitives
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

extension Replica {
    /// The scheduling state of the replicated timers.
    struct Timing: Sendable {
        var queue = TimerQueue()
        /// The term in which this leader adopted the timers' remaining times from the log; nil while it may
        /// not fire timers.
        var term: Term?
        /// The timers whose firing is proposed but not yet applied.
        var firing: Set<UInt64> = []
        /// The earliest time at which more timers are fired while an earlier firing is not yet applied.
        var retryAt = Instant.zero
        /// The earliest time at which the leader next writes the timers' remaining times to the log.
        var nextRecording = Instant.zero
        /// The timers for absolute wall-clock times.
        var dates = WallClockTimers()
        /// Since when the time recorded in the log has been ahead of this leader's clock; nil if it is not
        /// ahead.
        var aheadSince: Instant?
        /// The earliest time of the next proposal to set back the time recorded in the log.
        var nextTurnBack = Instant.zero
        /// The wall clock's initial offset from the monotonic clock. Used only by a bug that test builds
        /// inject.
        var wallAhead: Int64?
        var grace: GraceProgress?
        /// Whether the node does not serve clients yet, so that a grace period would run out unused.
        var delaysGrace: Bool = false
        /// The wall clock in the current turn.
        var wall: WallTime = WallTime(milliseconds: 0)
        /// How old the restored state was in the first turn after it, in milliseconds.
        var restoredAge: Int64?
    }

    /// How far a leader has got with restarting the renewable timers after an outage.
    struct GraceProgress: Sendable {
        /// Timers with higher numbers started after the outage.
        let lastTimer: UInt64
        /// The next batch begins after this timer; nil once all batches are proposed.
        var cursor: UInt64? = 0
        /// The expected log index of the latest batch.
        var index: LogIndex = .zero
    }

    /// The running timers, by this node's clock.
    public var timers: TimerQueue { timing.queue }

    /// Returns how many milliseconds a timer has left at least, on whichever replica fires it. This one may
    /// have started it late, after a pause or a restart.
    package func leastTimeLeft(on number: UInt64, at now: Instant) -> Int64 {
        guard let left = timing.queue.timeLeft(on: number, at: now) else { return 0 }
        // What the latest entry's timestamp lags too is only the difference between the clocks.
        let lag: Int64 = timing.queue.lag(of: number, restoredAge: timing.restoredAge ?? 0) - max(0, logAge)
        return max(0, left.milliseconds - max(0, lag))
    }

    /// The milliseconds from the latest applied timestamp to this node's wall clock.
    private var logAge: Int64 { timing.wall.milliseconds - keyspace.lastTime.milliseconds }

    mutating func recordWallClock(_ wall: WallTime) {
        timing.wall = wall
        if timing.restoredAge == nil { timing.restoredAge = max(0, logAge) }
    }

    /// Restarts all timers from a restored state.
    mutating func restartTimers(at now: Instant) {
        timing = Timing(wall: timing.wall)
        // Discard earlier store events: the restored state already reflects them.
        _ = keyspace.takeNotifications()
        var queue = TimerQueue()
        keyspace.coordination.forEachTimer { number, duration, remaining in
            var deadline = now + .milliseconds(Int(remaining))
            if isPlanted(.restartEndsTimers) { deadline = now }
            queue.arm(number, at: deadline, duration: .milliseconds(Int(duration)), now: now, lag: nil)
        }
        timing.queue = queue
        // Also track each timer's wall-clock deadline. Monotonic time does not count downtime, and the whole
        // cluster may have been down.
        keyspace.coordination.forEachDeadline { number, time in
            timing.dates.insert(number, time, isExact: false)
        }
    }

    /// Handles the events produced by the entry just applied: updates timers and notifies waiters.
    mutating func handleStoreEvents(at now: Instant, into effects: inout [ReplicaEffect]) {
        for event in keyspace.takeNotifications() {
            switch event {
            case .armed(let number, let milliseconds):
                let duration = Instant.TimeAmount.milliseconds(Int(milliseconds))
                timing.queue.arm(number, at: now + duration, duration: duration, now: now, lag: logAge)
            case .deadline(let number, let time, let isExact):
                timing.dates.insert(number, time, isExact: isExact)
            case .disarmed(let number):
                timing.queue.disarm(number)
                timing.dates.remove(number)
                timing.firing.remove(number)
            case .settled(let request, let outcome):
                effects.append(.settled(request, .coordinated(outcome)))
            case .changed(let row): effects.append(.changed(row))
            case .transitioned(let step): effects.append(.stepped(step))
            case .announced(let request, let announcement):
                effects.append(.announced(request, announcement))
            case .messageEnded(let number, let wasTaken):
                effects.append(.messageEnded(number, wasTaken: wasTaken))
            }
        }
    }

    /// On the leader, proposes to fire expired timers, and to record the remaining time of long timers in the
    /// log for future leaders.
    mutating func driveTimers(at now: Instant, wall: WallTime) {
        if raft.isReady, outages.recordContact(at: now, isQuiescent: raft.isQuiescent) { timing.grace = nil }
        // Fire timers only after an entry of this term is applied, so that all renewals from earlier terms
        // have taken effect.
        guard raft.role == .leader, keyspace.appliedTerm == raft.term, raft.transferTarget == nil else {
            timing.term = nil
            return
        }
        var now = now
        if isPlanted(.timersByWallClock) {
            let ahead = wall.milliseconds - now.nanoseconds / 1_000_000
            timing.wallAhead = timing.wallAhead ?? ahead
            now = now + .milliseconds(Int(ahead - (timing.wallAhead ?? ahead)))
        }
        if timing.term != raft.term { beginTerm(at: now) }
        if outages.suspectsOutage { grantGrace(at: now, wall: wall) }
        if outages.suspectsOutage { return }
        for number in timing.dates.takeDue(at: wall) {
            if isPlanted(.outageDelaysDates) { continue }
            timing.queue.shorten(number, to: now)
        }
        if timing.firing.isEmpty || timing.retryAt <= now {
            let retryAt = now + limits.timerRetry
            var dueAgainAt = retryAt
            if isPlanted(.firesOnlyOnce) { dueAgainAt = .never }
            var numbers = timing.queue.takeDue(at: now, limit: limits.timersPerFiring, retryAt: dueAgainAt)
            numbers = numbers.filter { number in
                // Postpone a timer whose wall-clock time has not come yet. The clock was ahead when the timer
                // was started, or has been set back since.
                guard let wait = timing.dates.wait(of: number, at: wall) else { return true }
                timing.queue.postpone(number, to: now + wait)
                return false
            }
            if !numbers.isEmpty {
                timing.firing = Set(numbers)
                timing.retryAt = retryAt
                propose(.timers(.fire(term: raft.term, numbers)), wall: wall)
            }
        }
        if timing.nextRecording <= now, timing.queue.nextRecording() <= now {
            let left = timing.queue.takeRecordings(at: now, limit: limits.timersPerRecording)
            // If more timers need recording than fit in one entry, record the rest after a short delay.
            // Applying them all at once would block other requests.
            let isAll = left.count < limits.timersPerRecording
            timing.nextRecording = now + (isAll ? .seconds(1) : limits.recordingInterval)
            let remaining = left.map { left in
                // Round up, so that recording never shortens the remaining time.
                TimerCommand.RemainingTime(number: left.number, milliseconds: left.left.milliseconds + 1)
            }
            if !remaining.isEmpty { propose(.timers(.elapsed(term: raft.term, remaining)), wall: wall) }
        }
    }

    /// Keeps a grace period from beginning while the node accepts no renewals.
    package mutating func delayGrace(_ isDelayed: Bool) { timing.delaysGrace = isDelayed }

    private var isGraceWaiting: Bool {
        timing.delaysGrace || keyspace.appliedIndex < min(timing.grace?.index ?? .zero, raft.lastIndex)
    }

    /// Restarts the next batch of renewable timers, and ends the outage when all batches are applied.
    private mutating func grantGrace(at now: Instant, wall: WallTime) {
        guard !isGraceWaiting else { return }
        var progress: GraceProgress =
            timing.grace ?? GraceProgress(lastTimer: keyspace.coordination.lastNumber)
        guard timing.queue.count > 0, let cursor = progress.cursor, cursor < progress.lastTimer else {
            timing.grace = nil
            return outages.endSuspicion()
        }
        let action = GrantGrace { $0.after = cursor }
        let batch = action.batch(in: keyspace.coordination)
        for timer in batch.timers {
            let remaining: Instant.TimeAmount = .milliseconds(Int(timer.milliseconds))
            timing.queue.arm(timer.number, at: now + remaining, duration: remaining, now: now)
        }
        if !batch.timers.isEmpty {
            propose(.act(AnyAction(action)), wall: wall)
            progress.index = raft.lastIndex + UInt64(proposals.count)
        }
        progress.cursor = batch.next
        timing.grace = progress
    }

    private mutating func beginTerm(at now: Instant) {
        timing.grace = nil
        timing.term = raft.term
        timing.firing = []
        timing.retryAt = now
        timing.nextRecording = now
        var queue = timing.queue
        keyspace.coordination.forEachTimer { number, _, remaining in
            queue.shorten(number, to: now + .milliseconds(Int(remaining)))
        }
        timing.queue = queue
    }

    /// Schedules the next timer check. Called after this loop iteration's entries are applied.
    mutating func scheduleTimerCheck(at now: Instant, wall: WallTime) {
        guard timing.term != nil else {
            // A leader that has just applied the first entry of its term checks its timers at once.
            let isReady = raft.role == .leader && keyspace.appliedTerm == raft.term
            nextTimer =
                isReady && raft.transferTarget == nil && timing.queue.count > 0 ? now : .never
            return
        }
        if outages.suspectsOutage {
            nextTimer = isGraceWaiting ? .never : now
            return
        }
        var next = max(timing.queue.nextRecording(), timing.nextRecording)
        let due = timing.queue.nextDue()
        next = min(next, timing.firing.isEmpty ? due : max(due, timing.retryAt))
        if let wait = timing.dates.nextWait(at: wall) { next = min(next, now + wait) }
        nextTimer = next
    }

    /// Proposes a command issued by the leader itself, before or after the other queued proposals.
    mutating func propose(_ command: CoordinationCommand, wall: WallTime, first: Bool = false) {
        let command = Command(requestID: .none, time: wall, operation: .coordinate(command))
        let proposal = QueuedProposal(
            requestID: .none, term: raft.term, origin: nil, payload: command.encode())
        proposals.insert(proposal, at: first ? 0 : proposals.count)
        batching.releaseWrites()
    }
}

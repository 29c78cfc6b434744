import Primitives
import Store

/// What a replica does for one store of its own accord: it fires timers, corrects the time, and completes
/// and frees the revision history. None of this state is replicated.
struct StoreUpkeep: Sendable {
    /// How far a leader has got with restarting the renewable timers after an outage.
    struct GraceProgress: Sendable {
        /// Timers with higher numbers started after the outage.
        let lastTimer: UInt64
        /// The next batch begins after this timer; nil once all batches are proposed.
        var cursor: UInt64? = 0
        /// The expected index of the latest batch in the group's log.
        var index: LogIndex = .zero
    }

    var queue: TimerQueue = TimerQueue()
    /// The term in which this leader adopted the timers' remaining times from the log; nil while it may not
    /// fire timers.
    var term: Term?
    /// The timers whose firing is proposed but not yet applied.
    var firing: Set<UInt64> = []
    /// The earliest time at which more timers are fired while an earlier firing is not yet applied.
    var retryAt: Instant = .zero
    /// The earliest time at which the leader next writes the timers' remaining times to the log.
    var nextRecording: Instant = .zero
    /// The timers for absolute wall-clock times.
    var dates: WallClockTimers = WallClockTimers()
    /// Since when the time recorded in the log has been ahead of this leader's clock; nil if it is not ahead.
    var aheadSince: Instant?
    /// The earliest time of the next proposal to set back the time recorded in the log.
    var nextTurnBack: Instant = .zero
    /// The wall clock's initial offset from the monotonic clock. Used only by a bug that test builds inject.
    var wallAhead: Int64?
    var grace: GraceProgress?
    /// How old the restored state was in the first turn after it, in milliseconds.
    var restoredAge: Int64?
    /// When the timers are next checked.
    var nextTimer: Instant = .never
    /// When to add the next chunk of a large command's changes to the revision history.
    var nextHistory: Instant = .zero
    /// When expired revisions are next freed; never if there are none.
    var freeAt: Instant = .never
    /// The expected index in the group's log of the last command that was proposed to free them.
    var freeingIndex: LogIndex = .zero

    /// Returns when the store next needs a turn.
    func deadline(isHistoryComplete: Bool) -> Instant {
        min(nextTimer, freeAt, isHistoryComplete ? .never : nextHistory)
    }

    /// Proposes what is due, before the turn's writes enter the log.
    mutating func drive(_ keyspace: inout Keyspace, in turn: inout UpkeepTurn) {
        correctTime(of: &keyspace, in: &turn)
        driveTimers(of: &keyspace, in: &turn)
        driveFreeing(in: &turn)
    }

    /// Plans the next work, after the turn's entries are applied.
    mutating func schedule(_ keyspace: inout Keyspace, in turn: inout UpkeepTurn) {
        if !keyspace.isHistoryComplete, turn.now >= nextHistory {
            keyspace.continueHistory(turn.limits.changesPerTurn)
            nextHistory = turn.now + turn.limits.historyInterval
        }
        scheduleTimerCheck(in: &turn)
        scheduleFreeing(of: &keyspace, in: &turn)
    }

    /// On the leader, frees the expired revisions that client writes have left behind.
    private mutating func driveFreeing(in turn: inout UpkeepTurn) {
        guard freeAt <= turn.now else { return }
        freeAt = turn.now + turn.limits.freeingInterval
        // Commands that piled up behind a slow commit would all be applied in one turn.
        guard turn.leads, turn.hasApplied(freeingIndex) else { return }
        let count: UInt64 = UInt64(turn.limits.freeingCount)
        freeingIndex = turn.propose(.act(AnyAction(FreeHistory { $0.count = count })))
    }

    /// Revisions that expired only recently are left for regular writes to free.
    private mutating func scheduleFreeing(of keyspace: inout Keyspace, in turn: inout UpkeepTurn) {
        let time = WallTime(milliseconds: turn.wall.milliseconds - turn.limits.freeingDelay.milliseconds)
        if !turn.leads || !keyspace.hasHistoryToFree(at: time) {
            (freeAt, freeingIndex) = (.never, .zero)
        } else if freeAt == .never {
            freeAt = turn.now + turn.limits.freeingInterval
        }
    }
}

/// What a store's upkeep knows about its group in one turn, and what it proposes.
struct UpkeepTurn {
    let now: Instant
    let wall: WallTime
    let limits: Replica.Limits
    /// The store's term.
    var term: Term
    /// Whether the replica leads, has applied an entry of its term, and is not transferring leadership.
    var leads: Bool
    let suspectsOutage: Bool
    /// Whether the node does not serve clients yet, so that a grace period would run out unused.
    let delaysGrace: Bool
    let appliedIndex: LogIndex
    let lastIndex: LogIndex
    /// The number of proposals that wait to enter the log.
    let queued: Int
    /// The commands to propose, and whether each goes before the queued ones.
    var commands: [(command: CoordinationCommand, isFirst: Bool)] = []

    /// Whether the entry that was expected at this index is applied, or will never be.
    func hasApplied(_ index: LogIndex) -> Bool { appliedIndex >= min(index, lastIndex) }

    /// Returns the command's expected index in the group's log.
    @discardableResult
    mutating func propose(_ command: CoordinationCommand, isFirst: Bool = false) -> LogIndex {
        commands.append((command, isFirst))
        return lastIndex + UInt64(queued + commands.count)
    }
}

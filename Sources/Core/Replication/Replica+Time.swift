import Consensus
public import Primitives
import Store

// What time it is for the log. It follows the leader's clock forward and stays where it is while that is
// behind: so a clock that was ahead for a moment would hold up all that goes by the time of day until true
// time has caught up.

extension Replica {
    /// The log's time may be ahead of a leader's clock by so much, in milliseconds: clocks that are taken for
    /// right differ by a second each from what most of them agree on.
    public static let tolerance: Int64 = 3_000
    /// A clock that was set back by more than this, in milliseconds, is believed only after a while: time
    /// zones are less apart, but a clock without a battery may have begun anew.
    public static let longestError: Int64 = 26 * 3_600_000
    /// For so long such a clock has to say the same.
    private static let doubt = Instant.Span.seconds(60)
    /// No clock is right that shows less: 2026-11-01.
    public static let oldestTime = WallTime(milliseconds: 1_793_491_200_000)

    /// Whether the log's time is ahead of a clock by more than two right ones differ.
    func isAhead(of wall: WallTime) -> Bool {
        keyspace.lastTime.milliseconds - wall.milliseconds > Self.tolerance && wall >= Self.oldestTime
    }

    /// As leader: says in the log what time it is if the log's time is ahead of that.
    mutating func correctTime(at now: Instant, wall: WallTime) {
        if isPlanted(.timeStaysAhead) { return timing.aheadSince = nil }
        guard isAhead(of: wall) else { return timing.aheadSince = nil }
        var level = max(keyspace.agreedLevel, limits.leastLevel)
        if isPlanted(.ignoresAgreedLevel) { level = .newest }
        guard level >= .timeTurnsBack, raft.role == .leader,
            keyspace.appliedTerm == raft.term, raft.transferTarget == nil
        else { return }
        let since = timing.aheadSince ?? now
        timing.aheadSince = since
        let error = keyspace.lastTime.milliseconds - wall.milliseconds
        guard error <= Self.longestError || now - since >= Self.doubt, timing.nextTurnBack <= now else {
            return
        }
        timing.nextTurnBack = now + limits.timerRetry
        propose(.timers(.turnBack(term: raft.term, to: wall)), wall: wall, first: true)
    }
}

extension Operation {
    /// The same by a clock that shows `wall`, for a log whose time is ahead: what is to begin at a time of
    /// day begins when so much has passed as is left until then.
    func counting(from wall: WallTime) -> Operation {
        if case .fenced(let fences, let operation) = self {
            return .fenced(fences, operation.counting(from: wall))
        }
        switch action {
        case let add as AddTask: return .act(AddTask(add.task.counting(from: wall)))
        case let add as AddTaskBatch:
            let items = add.batch.items.map { TaskBatch.Item($0.task.counting(from: wall), after: $0.after) }
            // The order is the same, so there is no circle.
            return (try? TaskBatch(items)).map { .act(AddTaskBatch($0)) } ?? self
        default: return self
        }
    }
}

extension NewTask {
    fileprivate func counting(from wall: WallTime) -> NewTask {
        guard case .at(let time) = start else { return self }
        var task = self
        task.start = .after(max(0, time.milliseconds - wall.milliseconds))
        return task
    }
}

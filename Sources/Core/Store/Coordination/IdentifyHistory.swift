package import Primitives

extension HistoryStamp: BinaryCodable {}
extension HistoryID: BinaryCodable {}

extension HistoryStamp: ActionResult {
    package static let code = ActionCode(59)
}

/// Assigns the history ID (the cluster's random identity), which distinguishes a cluster restored from a
/// backup from the original. Only the first such action in a log has an effect.
///
/// After a restore, the action also advances the revision and the fencing token counter past all values used
/// before. The restore itself cannot do this, because members restore at different times and must end up with
/// equal states.
package struct IdentifyHistory: Action {
    package static let code = ActionCode(59, 1)
    package var id = HistoryID.zero
    /// The leader's wall clock, in milliseconds since 1970.
    package var clock: Int64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&clock)
        try f.check(id != .zero, "id", "must not be zero")
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> HistoryStamp {
        guard state.history.id == nil else { return state.history }
        var advancesCounters = state.history.isPendingRestore
        if isPlanted(.restoreRepeatsNumbers) { advancesCounters = false }
        if advancesCounters {
            state.advanceCounters(byClock: clock, entropy: id.rawValue)
            state.coordination.set(RowKey(.firstRevision), state.revision)
        }
        state.setHistory(HistoryStamp(origin: state.history.origin, id: id, since: state.appliedIndex))
        return state.history
    }
}

extension Keyspace {
    /// 2026-01-01, in milliseconds since 1970.
    private static let epoch: Int64 = 1_767_225_600_000
    /// The maximum plausible time since `epoch` (142 years). Counters are derived from the clock, so a later
    /// clock reading is ignored to keep them below 2^53.
    private static let maxMilliseconds: Int64 = (1 << 52) / 1_000

    /// Returns the microseconds from `epoch` to `clock`, or nil if the clock is implausible. No store uses a
    /// million numbers per second on average, so this exceeds every value that an earlier store used.
    static func counterValue(at clock: Int64) -> UInt64? {
        (epoch..<epoch + maxMilliseconds).contains(clock) ? UInt64(clock - epoch) * 1_000 : nil
    }

    /// When this history was restored, or a later time if the clock was unusable then; nil if it was not.
    package var restoredAt: WallTime? {
        guard history.origin != nil else { return nil }
        return Self.time(ofCounter: firstRevision.rawValue)
    }

    static func time(ofCounter value: UInt64) -> WallTime {
        WallTime(milliseconds: epoch + Int64(value / 1_000))
    }

    mutating func advanceCounters(byClock clock: Int64, entropy: UInt64) {
        advanceCounters { last in
            if let value = Self.counterValue(at: clock), value > last { return value }
            // The clock cannot be used: either it is wrong now or it was wrong earlier. Advance the counter
            // by a random gap instead, so that two clusters restored from the same backup use different
            // numbers.
            return last + Self.countersBetweenHistories + entropy % (1 << 40)
        }
        if rules.recordsTimeOfCounterJump { setCompactTime(lastTime) }
    }
}

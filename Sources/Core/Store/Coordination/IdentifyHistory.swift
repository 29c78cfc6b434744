package import Primitives

extension HistoryStamp: BinaryCodable {}
extension HistoryID: BinaryCodable {}

extension HistoryStamp: ActionResult {
    package static let code = ActionCode(59)
}

/// Gives the history its random identity. Only the first of these in a log has an effect.
///
/// After a restore it also moves all counters past those of every earlier history. That can't happen during
/// the restore itself: members restore at different times and must end up with equal states.
package struct IdentifyHistory: Action {
    package static let code = ActionCode(59, 1)
    package static var minLevel: FormatLevel { .historyIdentity }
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
        nil  // Only a leader proposes it.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> HistoryStamp {
        guard state.history.id == nil else { return state.history }
        var advancesCounters = state.history.isPendingRestore
        if isPlanted(.restoreRepeatsNumbers) { advancesCounters = false }
        if advancesCounters {
            state.advanceCounters(to: firstCounter(after:))
            state.coordination.set(RowKey(.firstRevision), state.revision)
        }
        state.setHistory(HistoryStamp(origin: state.history.origin, id: id, since: state.appliedIndex))
        return state.history
    }

    /// 2026-01-01, in milliseconds since 1970.
    private static let epoch: Int64 = 1_767_225_600_000
    /// A clock further from the epoch than this (142 years) is wrong, and would lead past 2^53.
    private static let maxMilliseconds: Int64 = (1 << 52) / 1_000

    /// Returns where a counter continues: at the microseconds since the epoch. No cluster uses a million
    /// numbers a second on average, so that is beyond every history that began earlier.
    private func firstCounter(after last: UInt64) -> UInt64 {
        if (Self.epoch..<Self.epoch + Self.maxMilliseconds).contains(clock) {
            let microseconds = UInt64(clock - Self.epoch) * 1_000
            if microseconds > last { return microseconds }
        }
        // This clock or an earlier one is wrong. A random gap keeps two restores of one backup apart.
        return last + Keyspace.countersBetweenHistories + id.rawValue % (1 << 40)
    }
}

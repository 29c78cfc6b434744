/// Which keys the search checks together.
public enum SearchScope: Sendable {
    /// Checks each key separately (P-compositionality). Multi-key operations are split by key, so atomicity
    /// violations are not detected.
    case keys
    /// Checks keys together if an operation uses them together. This is far more expensive.
    case whole
}

/// The default limit on search steps per key. A search of this length takes a few seconds.
public let defaultSearchBudget = 3_000_000

/// The default budget for shrinking a counterexample: the total number of operations checked across all
/// attempts, which takes a few seconds. If it runs out, the counterexample is valid but may not be minimal.
public let defaultShortening = 1_000_000

/// Checks a history of client operations by replaying it in revision order, in O(n log n) time.
///
/// No revision may be assigned twice, revisions must agree with real-time order, and every response
/// (including stale reads) must match the state at its revision. If the history includes all writers
/// (`isExclusive`), every revision must belong to a write. A write with an unknown outcome may take no
/// revision, or one that no other write reported and that is above all revisions reported before its
/// invocation. A write reported as not applied takes none.
///
/// The verdict is exact if every write that changed the store reports its revision and `budget` suffices;
/// otherwise it is undecided. Only writes with unknown outcomes require a search. `shortening` limits the
/// work spent shrinking a counterexample; 0 disables shrinking.
public func checkRevisions(
    _ history: History, budget: Int = defaultSearchBudget, shortening: Int = defaultShortening
) -> Verdict {
    RevisionReplay(history, budget: budget).verdict(shortening: shortening)
}

/// Searches for a linearization that explains every response. Revisions are treated as opaque version
/// identifiers, like entity tags, and not assumed to be ordered. Stale and historical reads are ignored.
///
/// An operation with an unknown outcome may take effect at any time after its invocation, or never. `budget`
/// and `shortening` count steps rather than time, so the verdict is the same on every machine. `shortening`
/// limits the work spent shrinking a counterexample; 0 disables shrinking.
public func checkLinearizability(
    _ history: History, scope: SearchScope = .keys, budget: Int = defaultSearchBudget,
    shortening: Int = defaultShortening
) -> Verdict {
    BlackBoxChecker(history, scope: scope, budget: budget).verdict(shortening: shortening)
}

/// Runs the revision replay and the linearizability search, and returns both verdicts and whether they agree.
///
/// Together they decide whether a correct store could have produced the recorded responses, times and
/// revisions; see ``CombinedVerdict/verdict``.
public func checkHistory(
    _ history: History, scope: SearchScope = .keys, budget: Int = defaultSearchBudget,
    shortening: Int = defaultShortening
) -> CombinedVerdict {
    let revisions = checkRevisions(history, budget: budget, shortening: shortening)
    let search = checkLinearizability(history, scope: scope, budget: budget, shortening: shortening)
    let agreement: CombinedVerdict.Agreement =
        switch (revisions, search) {
        case (.linearizable, .linearizable), (.violation, .violation), (.undecided, .undecided): .agreed
        case (.undecided, _), (_, .undecided): .oneUndecided
        case (.violation, .linearizable): .revisionsAlone
        case (.linearizable, .violation): .contradiction
        }
    var verdicts = CombinedVerdict(revisions: revisions, search: search, agreement: agreement)
    guard case .undecided(.noRevisions) = revisions, !search.isViolation else { return verdicts }
    // If no operation involves revisions and no read is stale or historical, a search over all keys gives the
    // final verdict.
    let isPlain = history.operations.allSatisfy { operation in
        if case .transaction = operation.action { return false }
        return !operation.mentionsRevisions
            && !(operation.hasResponse && operation.action.consistency != .linearizable)
    }
    if !isPlain {
        verdicts.remainder = RevisionReplay.remainder(of: history, budget: budget, shortening: shortening)
    } else if scope == .keys {
        verdicts.remainder = checkLinearizability(
            history, scope: .whole, budget: budget, shortening: shortening)
    } else {
        verdicts.remainder = search
    }
    return verdicts
}

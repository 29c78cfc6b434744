/// The parts of responses that are checked while shrinking a counterexample. Less detail is faster to check,
/// and a violation found with less detail is also a violation with full detail.
enum Detail {
    /// Values only.
    case values
    /// Values and write revisions, but not versions or creation revisions.
    case revisions
    case all
}

extension HistoryOperation {
    /// Returns the operation reduced to `detail`, or nil if no constraint remains.
    func weakened(to detail: Detail) -> HistoryOperation? {
        if detail == .all { return self }
        var weaker = self
        let keepsRevisions = detail == .revisions
        if !keepsRevisions {
            switch action {
            case .put(let key, let value, .revision):
                if isRejected { return nil }
                weaker.action = .put(key, value: value)
            case .delete(let key, .revision, let mustExist):
                if isRejected { return nil }
                weaker.action = .delete(key, mustExist: mustExist)
            case .get, .list, .put, .delete, .deleteRange, .increment, .batch, .transaction: break
            }
        }
        if case .ok(let response, let seen) = outcome {
            weaker.outcome = .ok(response.weakened(keepsRevisions), at: seen)
        }
        return weaker
    }

    private var isRejected: Bool {
        if case .ok(.rejected, _) = outcome { true } else { false }
    }
}

extension HistoryOperation.Response {
    fileprivate func weakened(_ keepsRevisions: Bool) -> HistoryOperation.Response {
        func weaker(_ observed: HistoryOperation.ObservedValue) -> HistoryOperation.ObservedValue {
            HistoryOperation.ObservedValue(
                value: observed.value, revision: keepsRevisions ? observed.revision : nil)
        }
        switch self {
        case .found(let observed): return .found(weaker(observed))
        case .items(let items):
            return .items(items.map { HistoryOperation.Item(key: $0.key, weaker($0.observed)) })
        case .written(let revision, _, _): return .written(revision: keepsRevisions ? revision : nil)
        case .incremented(let sum, let revision, _):
            return .incremented(sum, revision: keepsRevisions ? revision : nil)
        case .rejected(.condition(.revision)) where !keepsRevisions: return .rejected(.condition(.unreported))
        case .absent, .deleted, .batch, .transaction, .rejected: return self
        }
    }
}

/// The parts of each response that are checked while shrinking a counterexample. Checking fewer parts is
/// faster, and any violation found that way is also a violation of the full responses.
enum Detail {
    /// Values only.
    case values
    /// Values and write revisions, but not versions or creation revisions.
    case revisions
    case all
}

extension HistoryOperation {
    /// Returns the operation with only the response fields that `detail` covers, or nil if nothing is left to
    /// check.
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

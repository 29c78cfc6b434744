import Linearizability
import Primitives

/// Tries every order of a small history. It is slow, but simple enough to trust.
struct BruteForce {
    enum Mode {
        /// A reported revision fixes an operation's position.
        case revisions
        /// Only times and values matter; the histories contain no revisions.
        case values
        /// Revisions are opaque identifiers that may be renamed one-to-one.
        case names
    }

    private let operations: [HistoryOperation]
    private let mode: Mode
    private let isExclusive: Bool
    private let highest: UInt64
    private var isDone: [Bool]
    /// In `names` mode, the mapping between reported and actual revisions, in both directions.
    private typealias Names = (told: [UInt64: UInt64], actual: [UInt64: UInt64])

    static func isLinearizable(_ history: History, _ mode: Mode) -> Bool {
        var search = BruteForce(history, mode)
        return search.goOn(PlainStore(revision: history.startRevision.rawValue), ([:], [:]))
    }

    private init(_ history: History, _ mode: Mode) {
        operations = history.operations.filter { operation in
            switch operation.outcome {
            case .ok: mode == .revisions || operation.freshness == .linearizable
            case .failed: false
            case .unknown: !operation.action.isRead
            }
        }
        self.mode = mode
        isExclusive = history.isExclusive
        highest = (operations.flatMap(\.allRevisions) + operations.flatMap(\.action.named)).max() ?? 1
        isDone = operations.map { _ in false }
    }

    private mutating func goOn(_ store: PlainStore, _ names: Names) -> Bool {
        let isOver = operations.indices.allSatisfy { isDone[$0] || operations[$0].isUnknown }
        if isOver { return true }
        for index in operations.indices where !isDone[index] && isNext(index) {
            isDone[index] = true
            defer { isDone[index] = false }
            for (next, change) in steps(operations[index], store, names) where goOn(next, change) {
                return true
            }
        }
        return false
    }

    /// Returns whether all predecessors of an operation are done. Stale and historical reads have none.
    private func isNext(_ index: Int) -> Bool {
        let operation = operations[index]
        if operation.freshness != .linearizable { return true }
        return operations.indices.allSatisfy { other in
            isDone[other] || operations[other].isUnknown
                || (operations[other].returned ?? .max) >= operation.invoked
        }
    }

    private func steps(
        _ operation: HistoryOperation, _ store: PlainStore, _ names: Names
    ) -> [(PlainStore, Names)] {
        guard mode == .revisions else { return orderSteps(operation, store, names) }
        guard case .ok(let reported, let seen) = operation.outcome else {
            return revisions(after: store).compactMap { revision in
                var next = store
                _ = next.apply(operation.action, at: revision)
                return next.revision == revision ? (next, names) : nil
            }
        }
        if operation.changes, operation.pinned == nil {
            return revisions(after: store).compactMap { revision in
                var next = store
                return reported.fits(next.apply(operation.action, at: revision)) ? (next, names) : nil
            }
        }
        var store = store
        if let index = operation.pinned {
            // Outside writers may have raised the revision, unless the history is exclusive.
            let before = operation.changes ? index - 1 : index
            guard isExclusive ? store.revision == before : store.revision <= before else { return [] }
            store.revision = before
        } else if let seen, operation.freshness == .linearizable {
            guard isExclusive ? store.revision == seen.rawValue : store.revision <= seen.rawValue else {
                return []
            }
            store.revision = seen.rawValue
        }
        return reported.fits(store.apply(operation.action)) ? [(store, names)] : []
    }

    /// Returns the possible revisions of a write that reports none. Revisions above the highest one mentioned
    /// are interchangeable.
    private func revisions(after store: PlainStore) -> ClosedRange<UInt64> {
        let next = store.revision + 1
        return next...(isExclusive ? next : max(next, highest + 1))
    }

    private func orderSteps(
        _ operation: HistoryOperation, _ store: PlainStore, _ names: Names
    ) -> [(PlainStore, Names)] {
        var next = store
        var names = names
        let action = mode == .names ? operation.action.renamed(names.actual) : operation.action
        let actual = next.apply(action)
        guard case .ok(let reported, _) = operation.outcome else {
            return next == store ? [] : [(next, names)]
        }
        guard mode == .names else { return reported.fits(actual) ? [(next, names)] : [] }
        if reported.revisions.count != actual.revisions.count { return [] }
        // A condition on a revision that has not been reported yet cannot be checked here, so the generator
        // avoids such histories.
        for (name, real) in zip(reported.revisions, actual.revisions) {
            guard let name else { continue }
            guard let real else { return [] }
            if names.told[real, default: name] != name || names.actual[name, default: real] != real {
                return []
            }
            names.told[real] = name
            names.actual[name] = real
        }
        return reported.withoutRevisions.fits(actual) ? [(next, names)] : []
    }
}

extension HistoryOperation {
    var isUnknown: Bool { if case .unknown = outcome { true } else { false } }

    var freshness: Consistency {
        switch action {
        case .get(_, let freshness), .list(_, let freshness): freshness
        default: .linearizable
        }
    }

    /// Whether the response reports a change.
    var changes: Bool {
        guard case .ok(let response, _) = outcome else { return false }
        return switch response {
        case .written, .incremented: true
        case .deleted(let count, _): count > 0
        case .batch(let results): results.contains { $0 != .exists }
        case .transaction(let response, _): !isDry && response.changes
        default: false
        }
    }

    private var isDry: Bool { if case .transaction(_, dry: true) = action { true } else { false } }

    /// The revision that fixes the operation's position.
    var pinned: UInt64? {
        guard case .ok(let response, let seen) = outcome else { return nil }
        if changes { return response.made }
        switch freshness {
        case .at(let revision):
            // A response that reflects a different revision than requested has no valid position.
            return seen == nil || seen == revision ? revision.rawValue : 0
        case .stale: return seen?.rawValue
        case .linearizable: return nil
        }
    }

    var allRevisions: [UInt64] {
        guard case .ok(let response, let seen) = outcome else { return [] }
        return response.revisions.compactMap { $0 } + (seen.map { [$0.rawValue] } ?? [])
    }
}

extension HistoryOperation.Action {
    /// The revisions in the action's conditions.
    var named: [UInt64] {
        switch self {
        case .put(_, _, .revision(let revision)), .delete(_, .revision(let revision), _): [revision.rawValue]
        case .transaction(let transaction, _): transaction.namedRevisions
        default: []
        }
    }

    /// Returns the action with its condition's revision mapped to the store's.
    func renamed(_ actual: [UInt64: UInt64]) -> HistoryOperation.Action {
        func rename(_ condition: HistoryOperation.Condition?) -> HistoryOperation.Condition? {
            guard case .revision(let name)? = condition else { return condition }
            return .revision(Revision(actual[name.rawValue] ?? 1 << 40))
        }
        return switch self {
        case .put(let key, let value, let condition): .put(key, value: value, if: rename(condition))
        case .delete(let key, let condition, let mustExist):
            .delete(key, if: rename(condition), mustExist: mustExist)
        default: self
        }
    }
}

extension HistoryOperation.Response {
    /// The revision that the write created, if reported.
    var made: UInt64? {
        switch self {
        case .written(let revision, _, _), .deleted(_, let revision), .incremented(_, let revision, _):
            return revision?.rawValue
        case .batch(let results):
            for case .written(let revision?) in results { return revision.rawValue }
            return nil
        case .transaction(let response, let revision):
            return revision?.rawValue ?? response.results.lazy.compactMap(\.made).first
        default: return nil
        }
    }

    /// All revisions in order, with nil for those not reported.
    var revisions: [UInt64?] {
        func of(_ observed: HistoryOperation.ObservedValue) -> [UInt64?] {
            [observed.revision?.rawValue, observed.createRevision?.rawValue]
        }
        return switch self {
        case .absent: []
        case .found(let observed): of(observed)
        case .items(let items): items.flatMap { of($0.observed) }
        case .written(let revision, let created, _): [revision?.rawValue, created?.rawValue]
        case .deleted(let count, let revision): count > 0 ? [revision?.rawValue] : []
        case .incremented(_, let revision, _): [revision?.rawValue]
        case .batch(let results):
            results.map { if case .written(let revision) = $0 { revision?.rawValue } else { nil } }
        case .rejected(.condition(.revision(let revision))): [revision.rawValue]
        case .rejected(.conditions(let failed)): failed.map(\.revision)
        case .rejected: []
        case .transaction(let response, let revision):
            [revision?.rawValue] + response.failed.map(\.revision) + response.results.flatMap(\.revisions)
        }
    }

    /// The response with all revisions removed.
    var withoutRevisions: HistoryOperation.Response {
        func strip(_ observed: HistoryOperation.ObservedValue) -> HistoryOperation.ObservedValue {
            HistoryOperation.ObservedValue(value: observed.value, version: observed.version)
        }
        return switch self {
        case .absent: self
        case .found(let observed): .found(strip(observed))
        case .items(let items):
            .items(items.map { HistoryOperation.Item(key: $0.key, strip($0.observed)) })
        case .written(_, _, let version): .written(version: version)
        case .deleted(let count, _): .deleted(count)
        case .incremented(let sum, _, let version): .incremented(sum, version: version)
        case .batch(let results): .batch(results.map { $0 == .exists ? .exists : .written(nil) })
        case .rejected(.condition(.revision)): .rejected(.condition(.unreported))
        case .rejected(.conditions): .rejected(.conditions([]))
        case .rejected: self
        case .transaction(let response, _):
            .transaction(
                HistoryOperation.TransactionResponse(
                    succeeded: response.succeeded, results: response.results.map(\.withoutRevisions)))
        }
    }
}

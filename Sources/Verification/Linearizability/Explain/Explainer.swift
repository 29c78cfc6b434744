import Primitives

/// The step budget for checking one candidate history.
let trialBudget = 100_000

/// Turns a checker's finding into a counterexample: a minimal set of inconsistent operations, the offending
/// operation, and the responses that would have been valid.
///
/// Shrinking must not create a new violation. Removing a read is safe, because that only drops a constraint.
/// A write is never removed; its outcome becomes unknown, so it may take effect at any later time or never.
/// If this relaxed history is not linearizable, neither is the full one.
struct Explainer {
    /// Checks a candidate history, restricted to the given keys.
    typealias Check = (History, Set<[UInt8]>?) -> CheckResult

    private let history: History
    private let finding: Finding
    private let check: Check
    private let keys: Set<[UInt8]>
    private let budget: ShrinkBudget
    /// The sets of response fields to check while shrinking (see `Detail`), in the order in which they are
    /// tried.
    private let details: [Detail]

    /// `limit` is the number of operations that may be checked, summed over all candidate histories.
    init(
        _ history: History, _ finding: Finding, limit: Int, details: [Detail], check: @escaping Check
    ) {
        self.details = details
        self.history = history
        self.finding = finding
        self.check = check
        keys = Set(finding.keys ?? [])
        budget = ShrinkBudget(operations: limit)
    }

    func counterexample() -> Counterexample {
        var example = Counterexample(
            kind: finding.kind, reason: finding.reason, culprit: finding.culprit, operations: [],
            alternatives: [], considered: history.operations.count)
        guard finding.keys != nil else {
            example.operations = history.operations.filter { finding.proof.contains($0.id) }
            blameMislabeledWrite(&example, reduced: nil)
            return example
        }
        let concerned = history.operations.filter {
            (finding.needsAllOperations || $0.concerns(keys)) && !$0.isFailedWrite
        }
        var reduction = HistoryShrinker(concerned, budget)
        let first = reduction.locate(finding.culprit) { isFailing($0) }
        for detail in details where first != nil && !reduction.isReduced {
            budget.reset(1)
            guard let first else { break }
            reduction.run(from: first, isLast: detail == .all) { isFailing($0, detail) }
            if reduction.isReduced, detail != .all { reduction.finish { isFailing($0) } }
        }
        example.operations = reduction.kept
        example.isMinimal = reduction.isMinimal
        // Finding the offending operation gets a fresh budget, one fifth of the shrinking budget.
        budget.reset(5)
        example.culprit = culprit(reduction.candidate) ?? finding.culprit
        if let culprit = example.operations.first(where: { $0.id == example.culprit }) {
            example.alternatives = alternatives(for: culprit, in: reduction.candidate)
            example.reason = reason(culprit, example.operations.count)
        }
        blameMislabeledWrite(&example, reduced: reduction.candidate)
        return example
    }

    /// Returns whether a candidate history has the same kind of violation, or nil if that is undecided.
    private func isFailing(_ operations: [HistoryOperation], _ detail: Detail = .all) -> Bool? {
        let operations = detail == .all ? operations : operations.compactMap { $0.weakened(to: detail) }
        guard budget.allows(operations.count) else { return nil }
        switch check(history.with(operations), keys) {
        case .valid: return false
        case .undecided:
            budget.recordUndecided()
            return nil
        case .violation(let found): return found.kind == finding.kind
        }
    }

    private func culprit(_ operations: [HistoryOperation]) -> Int? {
        guard budget.allows(operations.count),
            case .violation(let found) = check(history.with(operations), keys)
        else { return nil }
        return found.culprit
    }

    private func reason(_ culprit: HistoryOperation, _ count: Int) -> String {
        let rest = count == 1 ? "this operation" : "it and the other operation\(count > 2 ? "s" : "")"
        return
            "operation \(culprit.id) (\(culprit.requestDescription)) returned "
            + "\(culprit.outcomeDescription), which no ordering of \(rest) explains"
    }

    // MARK: Mislabeled writes

    /// Blames a write that was reported as not applied, if applying it would explain the history.
    private func blameMislabeledWrite(_ example: inout Counterexample, reduced: [HistoryOperation]?) {
        var mislabeled: [HistoryOperation] = []
        for failed in history.operations where failed.isFailedWrite && mislabeled.count < 5 {
            guard let reduced else { continue }
            guard finding.needsAllOperations || failed.concerns(keys) else { continue }
            var suspect = failed
            suspect.outcome = .unknown("")
            if isFailing(reduced + [suspect]) == false { mislabeled.append(failed) }
        }
        guard let first = mislabeled.first else { return }
        example.kind = .label
        example.reason =
            "operation \(first.id) (\(first.requestDescription)) was reported as not applied, but without it "
            + (example.culprit.map { "the response to operation \($0)" } ?? "the observed state")
            + " has no explanation"
        if mislabeled.count > 1 {
            let others = mislabeled.dropFirst().map { "\($0.id)" }.joined(separator: ", ")
            example.reason += "; operation \(others) could also be the cause"
        }
        example.culprit = first.id
        example.operations = (example.operations + [first]).sorted {
            ($0.invoked, $0.id) < ($1.invoked, $1.id)
        }
    }

    // MARK: Valid alternatives

    private func alternatives(
        for culprit: HistoryOperation, in operations: [HistoryOperation]
    ) -> [String] {
        var found: [String] = []
        for (text, response) in candidates(for: culprit, in: operations)
        where found.count < 6 && !found.contains(text) {
            let changed = operations.map { operation in
                guard operation.id == culprit.id, case .ok(_, let revision) = operation.outcome else {
                    return operation
                }
                var other = operation
                other.outcome = .ok(response, at: revision)
                return other
            }
            guard budget.allows(changed.count) else { break }
            if case .valid = check(history.with(changed), keys) { found.append(text) }
        }
        return found
    }

    /// Returns alternative responses to try, with their descriptions.
    private func candidates(
        for culprit: HistoryOperation, in operations: [HistoryOperation]
    ) -> [(String, HistoryOperation.Response)] {
        switch culprit.action {
        case .get(let key, _):
            var result: [(String, HistoryOperation.Response)] = []
            for operation in operations.reversed() {
                for value in operation.values(of: key) {
                    result.append(
                        (quoted(value), .found(HistoryOperation.ObservedValue(value: value))))
                }
            }
            return Array(result.prefix(40)) + [("no such key", .absent)]
        case .put, .delete:
            guard case .ok(let response, _) = culprit.outcome else { return [] }
            if case .rejected = response { return [("done", culprit.action.plainSuccess)] }
            return [("a rejection", .rejected(.condition(.unreported)))]
        case .list, .deleteRange, .increment, .batch, .transaction: return []
        }
    }
}

extension HistoryOperation.Action {
    fileprivate var plainSuccess: HistoryOperation.Response {
        if case .delete = self { .deleted(1) } else { .written() }
    }
}

extension HistoryOperation {
    /// Returns the values that this operation may have written to `key`.
    fileprivate func values(of key: [UInt8]) -> [[UInt8]] {
        switch (action, outcome) {
        case (.put(key, let value, _), _): return [value]
        case (.batch(let puts, _), _): return puts.filter { $0.key == key }.map(\.value)
        case (.transaction(let transaction, _), _):
            return transaction.allSteps.compactMap { step in
                if case .put(key, let value) = step { value } else { nil }
            }
        case (.increment(key, _), .ok(.incremented(let sum, _, _), _)): return [Array(String(sum).utf8)]
        default: return []
        }
    }
}

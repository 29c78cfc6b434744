import Primitives

/// The checker that relies only on times and values; see `checkLinearizability`.
struct BlackBoxChecker {
    private let history: History
    private let scope: SearchScope
    private let budget: Int
    private let only: Set<[UInt8]>?

    /// If `only` is set, other keys are ignored.
    init(_ history: History, scope: SearchScope, budget: Int, only: Set<[UInt8]>? = nil) {
        self.history = history
        self.scope = scope
        self.budget = budget
        self.only = only
    }

    /// Returns the verdict, with a shrunk counterexample.
    func verdict(shortening: Int) -> Verdict {
        switch finding() {
        case .valid: return .linearizable
        case .undecided(let doubt): return .undecided(doubt)
        case .violation(let finding):
            let details: [Detail] = [.values, .revisions, .all]
            let explainer = Explainer(history, finding, limit: shortening, details: details) {
                candidate, keys in
                BlackBoxChecker(candidate, scope: finding.scope, budget: min(budget, trialBudget), only: keys)
                    .responses(finding.scope)
            }
            return .violation(explainer.counterexample())
        }
    }

    /// Runs the check and returns its result, without building a counterexample.
    private func finding() -> CheckResult {
        if let finding = malformedResponse(in: history) { return .violation(finding) }
        // Most violations involve a single key, and checking one key at a time finds and explains them
        // faster.
        let responses = responses(.keys)
        if case .violation = responses { return responses }
        return scope == .keys ? responses : self.responses(.whole)
    }

    /// Checks whether some order explains every response.
    private func responses(_ scope: SearchScope) -> CheckResult {
        let compiled = CompiledHistory(history, only: only)
        let groups =
            scope == .keys
            ? compiled.singleKeys : compiled.groups { !isPast(history.operations[$0]) }
        return compiled.check(groups, scope: scope, budget: budget, name: "search") { group, members in
            query(compiled, group, members)
        }
    }

    private func isPast(_ operation: HistoryOperation) -> Bool {
        operation.action.consistency != .linearizable
    }

    private func query(_ compiled: CompiledHistory, _ group: [Int], _ members: [Int]) -> SearchQuery {
        var required: [SearchQuery.Member] = []
        var optional: [SearchQuery.Member] = []
        var owned = [[UInt64]](repeating: [], count: group.count)
        for index in members {
            let source = history.operations[index]
            if isPast(source) { continue }
            let operations = compiled.operations(index, in: group)
            guard source.hasResponse else {
                let interval = Interval(start: source.invoked, end: .max)
                optional += operations.map {
                    SearchQuery.Member(source: index, operation: $0, interval: interval)
                }
                continue
            }
            guard var operation = operations.first else { continue }
            if let revision = source.writtenRevision {
                for part in operation.parts where part.result.isWritten {
                    owned[part.key].append(revision.rawValue)
                }
            }
            if case .ok(.deleted(let count, _), _) = source.outcome, group.count > 1 {
                operation.total = count
            }
            required.append(
                SearchQuery.Member(
                    source: index, operation: operation,
                    interval: Interval(start: source.invoked, end: source.returned ?? .max)))
        }
        let tables = owned.map { Set($0) }
        let rules = KeyRules(
            values: compiled.values, traits: group.map { compiled.traits[$0] },
            isOwned: { key, revision in tables[key].contains(revision) })
        return SearchQuery(
            required: required, optional: optional, keyCount: group.count, rules: rules, slots: nil,
            budget: budget)
    }
}

extension KeyPart.Result {
    /// Whether the operation definitely wrote the key.
    var isWritten: Bool { if case .done = self { true } else { false } }
}

import Primitives

/// The revision-based checker; see `checkRevisions`.
///
/// Reported revisions fix the order of most operations, so little search is needed. The exceptions are writes
/// with unknown outcomes, and rejections and reads that report no revision. The checker walks the operations
/// in revision order, and inserts a write with an unknown outcome where nothing else explains an observation.
///
/// It checks each key separately first, which finds violations sooner, and then all keys together
/// (`JointReplay`), which is conclusive.
struct RevisionReplay {
    private let history: History
    private let budget: Int
    private let only: Set<[UInt8]>?
    /// The revisions that were created by operations outside this history.
    private let taken: [UInt64]

    /// If `only` is set, responses about other keys are ignored.
    init(_ history: History, budget: Int, only: Set<[UInt8]>? = nil, taken: [UInt64] = []) {
        self.history = history
        self.budget = budget
        self.only = only
        self.taken = taken
    }

    /// Returns the verdict, with a shrunk counterexample.
    func verdict(shortening: Int) -> Verdict {
        switch finding() {
        case .valid: return .linearizable
        case .undecided(let doubt): return .undecided(doubt)
        case .violation(let finding):
            if finding.needsAllOperations {
                return RevisionReplay.explained(history, finding, budget, shortening)
            }
            let keys = finding.keys.map { Set($0) }
            let others = history.operations.filter { operation in
                keys.map { keys in !operation.concerns(keys) } ?? false
            }.compactMap { $0.writtenRevision?.rawValue }
            let details: [Detail] = [.revisions, .all]
            let explainer = Explainer(history, finding, limit: shortening, details: details) {
                candidate, keys in
                RevisionReplay(candidate, budget: min(budget, trialBudget), only: keys, taken: others)
                    .checkPerKey()
            }
            let example = explainer.counterexample()
            return .violation(example.isMinimal ? example : blackBoxCounterexample(shortening) ?? example)
        }
    }

    /// Runs the check and returns its result, without building a counterexample.
    private func finding() -> CheckResult {
        if let finding = malformedResponse(in: history) { return .violation(finding) }
        if let operation = history.operations.first(where: { $0.hasChanged && $0.writtenRevision == nil }) {
            return .undecided(
                .noRevisions("operation \(operation.id) changed the store but does not report its revision"))
        }
        let order = RevisionOrder(history)
        if let finding = order.finding() { return .violation(finding) }
        // Most violations involve a single key, and checking one key at a time finds and explains them
        // faster.
        let checkPerKey = checkPerKey()
        if case .violation = checkPerKey { return checkPerKey }
        if let finding = order.sharedRevision() { return .violation(finding) }
        if history.isExclusive, let finding = RevisionGaps(history, order).finding() {
            return .violation(finding)
        }
        let whole = RevisionReplay.whole(history, budget: budget)
        if case .undecided = whole, case .undecided = checkPerKey { return checkPerKey }
        return whole
    }

    /// Returns a minimal counterexample that does not rely on revisions, which is sometimes easier to find.
    private func blackBoxCounterexample(_ shortening: Int) -> Counterexample? {
        guard shortening > 0 else { return nil }
        let search = BlackBoxChecker(history, scope: .keys, budget: min(budget, trialBudget))
        guard let example = search.verdict(shortening: shortening).counterexample, example.isMinimal else {
            return nil
        }
        return example
    }

    // MARK: All keys together

    /// Checks a history whose writes may not report revisions, and shrinks any counterexample.
    static func remainder(of history: History, budget: Int, shortening: Int) -> Verdict {
        if let finding = malformedResponse(in: history) ?? RevisionOrder(history).finding() {
            return explained(history, finding, budget, shortening)
        }
        switch whole(history, budget: budget) {
        case .valid: return .linearizable
        case .undecided(let doubt): return .undecided(doubt)
        case .violation(let finding): return explained(history, finding, budget, shortening)
        }
    }

    private static func explained(
        _ history: History, _ finding: Finding, _ budget: Int, _ shortening: Int
    ) -> Verdict {
        let explainer = Explainer(history, finding, limit: shortening, details: [.all]) { candidate, _ in
            whole(candidate, budget: min(budget, trialBudget))
        }
        return .violation(explainer.counterexample())
    }

    /// Checks whether some order of all operations explains every response and revision. This check gives the
    /// final verdict. The per-key checks run first because they find most violations sooner and explain them
    /// better.
    private static func whole(_ history: History, budget: Int) -> CheckResult {
        let problem: JointProblem = JointProblem(history, isDense: history.isExclusive)
        var replay: JointReplay = JointReplay(problem, budget: budget)
        switch replay.run() {
        case .found: return .valid
        case .exhausted:
            return .undecided(.budget("the replay of all keys together took more than \(budget) steps"))
        case .outOfMemory:
            return .undecided(.memory("the replay of all keys together reached its fixed memory limit"))
        case .impossible(var stuck):
            if history.isExclusive, let gap = gap(history, budget: budget) { return .violation(gap) }
            if replay.hasPruned {
                // Only a search without lookahead gets as far as the operation at fault.
                replay = JointReplay(problem, budget: budget, looksAhead: false)
                if case .impossible(let culprit) = replay.run() { stuck = culprit }
            }
            var finding = Finding(
                kind: .answer, keys: CompiledHistory(history).keys, culprit: history.operations[stuck].id,
                scope: .whole)
            finding.needsAllOperations = true
            return .violation(finding)
        }
    }

    /// Returns a finding for a revision that no recorded write could have created, but only if unrecorded
    /// writers would otherwise explain the history.
    private static func gap(_ history: History, budget: Int) -> Finding? {
        let gaps = RevisionGaps(history, RevisionOrder(history))
        guard let first = gaps.first else { return nil }
        var replay = JointReplay(JointProblem(history, isDense: false), budget: budget)
        return replay.run() == .found ? gaps.finding(first) : nil
    }

    // MARK: Per key

    /// Checks that every response matches its key's state at its revision.
    private func checkPerKey() -> CheckResult {
        let compiled = CompiledHistory(history, only: only)
        let order = RevisionOrder(history)
        let slots = RevisionSlots(taken: (order.writes.map(\.revision) + taken).sorted())
        return compiled.check(compiled.singleKeys, scope: .keys, budget: budget, name: "replay") {
            query(compiled, $0, $1, order, slots)
        }
    }

    private func query(
        _ compiled: CompiledHistory, _ group: [Int], _ members: [Int], _ order: RevisionOrder,
        _ slots: RevisionSlots
    ) -> SearchQuery {
        var required: [SearchQuery.Member] = []
        var optional: [SearchQuery.Member] = []
        for index in members {
            let source = history.operations[index]
            let (position, interval) = order.position(of: index)
            for var operation in compiled.operations(index, in: group) {
                operation.position = position
                operation.floor = order.floors[index]
                let member = SearchQuery.Member(source: index, operation: operation, interval: interval)
                if source.hasResponse { required.append(member) } else { optional.append(member) }
            }
        }
        let rules = KeyRules(
            values: compiled.values, traits: group.map { compiled.traits[$0] },
            isOwned: { _, revision in slots.isTaken(revision) })
        return SearchQuery(
            required: required, optional: optional, keyCount: group.count, rules: rules, slots: slots,
            budget: budget)
    }
}

extension HistoryOperation {
    /// Returns whether the request or the response involves one of `keys`.
    func concerns(_ keys: Set<[UInt8]>) -> Bool {
        switch action {
        case .list(let selection, _), .deleteRange(let selection): keys.contains(where: selection.contains)
        case .get, .put, .delete, .increment, .batch: namedKeys.contains(where: keys.contains)
        case .transaction(let transaction, _):
            namedKeys.contains(where: keys.contains)
                || transaction.selections.contains { keys.contains(where: $0.contains) }
        }
    }
}

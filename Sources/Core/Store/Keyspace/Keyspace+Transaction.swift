import Primitives

// Applies transactions in three phases: evaluate the conditions to select the steps, validate those steps,
// and only then change the state.

/// The steps that the conditions selected, in order.
private struct SelectedSteps {
    /// The nesting structure of a transaction's results. Each leaf is an index into `steps`.
    indirect enum Result {
        case step(Int)
        case transaction(succeeded: Bool, [FailedCondition], [Result])
    }

    var steps: [Transaction.Step] = []
    /// For each step, its index at each depth of transaction nesting, outermost first.
    var paths: [[Int]] = []
    var isConditional: Bool = false
}

extension Keyspace {
    /// Returns the outcome that a transaction would have now, without changing anything. For a read-only
    /// transaction, this is its actual result.
    public func evaluate(_ transaction: Transaction) -> Outcome {
        var scratch = self
        if let viewer = scratch.authorizedReader.take() {
            do throws(AccessRejection) {
                try require(transaction, of: viewer.authorizer)
            } catch { return .rejected(.access(error)) }
        }
        return scratch.apply(transaction)
    }

    mutating func apply(_ transaction: Transaction) -> Outcome {
        if let key = transaction.overlap { return .rejected(.transaction(.overlap(key: key))) }
        var choice = SelectedSteps()
        let root = selectSteps(transaction, at: [], &choice)
        guard case .transaction(let succeeded, let failed, let nodes) = root else {
            return .rejected(.malformedCommand)
        }
        if isPlanted(.carriesOutBothBranches), succeeded {
            let taken = choice.steps.compactMap(\.written)
            choice.steps += (transaction.otherwise ?? []).filter { step in
                step.written.map { range in !taken.contains { $0.overlaps(range) } } ?? false
            }
        }
        if !succeeded, transaction.otherwise == nil {
            return .rejected(.transaction(.conditionsFailed(failed)))
        }
        for (step, index) in zip(choice.steps, choice.paths) {
            if isPlanted(.refusesHalfway), rejection(of: step) != nil {
                var done: [TransactionOutcome.Result?] = Array(repeating: nil, count: choice.steps.count)
                write(Array(choice.steps.prefix { rejection(of: $0) == nil }), into: &done)
            }
            if let rejection = rejection(of: step) {
                return .rejected(.transaction(.step(at: index, rejection)))
            }
        }
        for case .leasedPut(let key, _, _, let lease) in choice.steps where choice.isConditional {
            do { try checkLockDelay(ofConditionalPut: key, lease: lease) } catch { return .rejected(error) }
        }
        if hasStorageLimits, let rejection = quotaRejection(of: choice.steps) { return .rejected(rejection) }
        if let (index, rejection) = queueRejection(of: choice.steps) ?? topicRejection(of: choice.steps)
            ?? participantRejection(of: choice.steps)
        {
            return .rejected(.transaction(.step(at: choice.paths[index], rejection)))
        }
        var results = [TransactionOutcome.Result?](repeating: nil, count: choice.steps.count)
        // Resolve and create leases before executing the read steps, so that the reads see the final lease
        // ids.
        let before = coordination
        let steps = resolveLeases(of: choice.steps, isConditional: choice.isConditional)
        guard read(steps, into: &results) else {
            coordination = before
            return .rejected(.transaction(.readLimitExceeded))
        }
        write(steps, into: &results)
        for case .delete(let key, _) in steps { endDelays(ofKey: key, isConditional: choice.isConditional) }
        return .transaction(
            TransactionOutcome(
                succeeded: succeeded, results: nodes.compactMap { Self.result($0, results) }, failed: failed),
            revision: revision)
    }

    // MARK: - Conditions

    private func selectSteps(_ transaction: Transaction, at path: [Int], _ choice: inout SelectedSteps)
        -> SelectedSteps.Result
    {
        let failed = transaction.conditions.indices.compactMap { index -> FailedCondition? in
            if isPlanted(.ignoresFailedConditions) { return nil }
            if isPlanted(.looksAtFirstCondition), index > 0 { return nil }
            return failure(of: transaction.conditions[index], at: index)
        }
        if !transaction.conditions.isEmpty { choice.isConditional = true }
        let branch = failed.isEmpty ? transaction.then : transaction.otherwise ?? []
        var nodes: [SelectedSteps.Result] = []
        for (index, step) in branch.enumerated() {
            if case .transaction(let nested) = step {
                var state = self
                if isPlanted(.nestedConditionsSeeWrites) { state = after(choice.steps) }
                nodes.append(state.selectSteps(nested, at: path + [index], &choice))
            } else {
                nodes.append(.step(choice.steps.count))
                choice.steps.append(step)
                choice.paths.append(path + [index])
            }
        }
        return .transaction(succeeded: failed.isEmpty, failed, nodes)
    }

    /// Returns the details of a failed condition, or nil if it holds.
    private func failure(of condition: Transaction.Condition, at index: Int) -> FailedCondition? {
        if case .count(let range, let comparison, let number) = condition {
            guard case .success(let count) = countKeys(in: range) else { return nil }
            if comparison.holds(UInt64(count), number) { return nil }
            return FailedCondition(index: index, found: UInt64(count), revision: nil)
        }
        switch condition {
        case .held(let fence, let expected):
            if isHeld(fence.lock, token: fence.token) == expected { return nil }
            return FailedCondition(index: index, found: currentToken(of: fence.lock), revision: nil)
        case .leaseExists(let id, let expected):
            return (lease(id) != nil) == expected
                ? nil : FailedCondition(index: index, found: nil, revision: nil)
        default: break
        }
        var row: Row?
        if let key = condition.key, case .success(let found) = self.row(key) { row = found }
        var found: UInt64?
        var lease: String?
        let holds: Bool
        switch condition {
        case .value(_, let comparison, let value):
            if isPlanted(.absentValueDiffers), row == nil, comparison == .notEqual { return nil }
            holds = row.map { comparison.holds([UInt8]($0.value), value) } ?? false
        case .revision(_, let comparison, let number):
            found = row?.modRevision.rawValue ?? 0
            holds = comparison.holds(found ?? 0, number)
        case .createRevision(_, let comparison, let number):
            found = row?.createRevision.rawValue ?? 0
            holds = comparison.holds(found ?? 0, number)
        case .version(_, let comparison, let number):
            found = row?.version ?? 0
            holds = comparison.holds(found ?? 0, number)
        case .lease(_, let id, let expected):
            lease = row?.lease
            // Compare the lease ids as bytes. Swift's `==` would treat Unicode-equivalent spellings as equal,
            // but they are different leases.
            holds = (lease ?? "").utf8.elementsEqual(id.utf8) == expected
        case .count, .leaseExists, .held: holds = true
        }
        return holds
            ? nil
            : FailedCondition(
                index: index, found: found, revision: row?.modRevision.rawValue ?? 0, lease: lease)
    }

    /// Returns a copy of the keyspace with these steps applied.
    private func after(_ steps: [Transaction.Step]) -> Keyspace {
        var state = self
        var isChanged = false
        for step in steps where step.written != nil {
            _ = state.apply(step, base: revision, &isChanged)
        }
        return state
    }

    // MARK: - Steps

    private func rejection(of step: Transaction.Step) -> StepRejection? {
        if case .leasedPut(let key, _, _, let lease) = step {
            return unsafe key.withUnsafeBytes { unsafe rejection(of: lease, for: $0) }
        }
        guard case .increment(let key, let by) = step else { return nil }
        switch unsafe key.withUnsafeBytes({ unsafe sum(of: $0, by) }) {
        case .success: return nil
        case .failure(.overflow): return .overflow
        case .failure: return .notAnInteger
        }
    }

    /// Executes the read steps. If a read follows a write, all steps run in order on a copy of the keyspace,
    /// so that the read sees the write. Returns false if the steps read too many bytes.
    private func read(_ steps: [Transaction.Step], into results: inout [TransactionOutcome.Result?]) -> Bool {
        var scratch = self
        var hasWritten = false
        var isChanged = false
        var needsCopy = steps.contains { step in
            if step.written != nil { hasWritten = true }
            return hasWritten && step.written == nil && !step.isAboutMessages
        }
        if isPlanted(.readsMissOwnWrites) { needsCopy = false }
        var remaining = Transaction.maxReadBytes
        for index in steps.indices {
            switch steps[index] {
            case .get(let key):
                guard case .success(let item) = scratch.get(key) else { return false }
                if let item { remaining -= item.key.count + item.valueCount }
                results[index] = .item(item)
            case .list(let range, let limit):
                guard case .success(let page) = scratch.range(range, limit: limit) else { return false }
                remaining -= page.rows.reduce(0) { $0 + $1.key.count + $1.valueCount }
                if remaining >= 0 { results[index] = .items(page.items, more: page.more) }
            case .enqueue, .acknowledge, .topic, .participant: break
            default:
                if needsCopy { _ = scratch.apply(steps[index], base: revision, &isChanged) }
            }
            if remaining < 0 { return false }
        }
        return true
    }

    /// Executes the write steps in key order, because the event log requires the changes of a revision to be
    /// sorted by key.
    mutating func writeKeys(_ steps: [Transaction.Step], report: (_ index: Int, Outcome) -> Void) {
        let base = revision
        var isChanged = false
        var writes: [Int] = steps.indices.filter { steps[$0].written != nil }
        if writes.count > 1 {
            let ranges: [KeyRange] = steps.map { $0.written ?? .all }
            writes.sort { ranges[$1].starts(after: ranges[$0].start) }
        }
        for index in writes {
            if isPlanted(.losesLastStep), writes.count > 1, index == writes.max() {
                var lost = self
                report(index, lost.apply(steps[index], base: base, &isChanged))
                continue
            }
            var base = base
            if isPlanted(.splitsTransaction) { base = revision }
            report(index, apply(steps[index], base: base, &isChanged))
        }
    }

    /// Executes the steps that change keys, queues, topics or inboxes.
    mutating func write(_ steps: [Transaction.Step], into results: inout [TransactionOutcome.Result?]) {
        writeKeys(steps) { results[$0] = .wrote($1) }
        applyQueueSteps(steps, into: &results)
        applyTopicSteps(steps, into: &results)
        applyParticipantStep(steps, into: &results)
        // A deletion that matched no key must report the same revision as the transaction's other writes.
        for index in steps.indices {
            guard case .wrote(.deleted(0, _, _)) = results[index] else { continue }
            results[index] = .wrote(.deleted(count: 0, revision: revision, previous: nil))
        }
    }

    /// Applies one write step of a transaction that started at revision `base`. All steps share one revision:
    /// afterwards it is `base.next` if this or an earlier step changed anything.
    mutating func apply(
        _ step: Transaction.Step, base: Revision, _ isChanged: inout Bool
    ) -> Outcome {
        revision = base
        let outcome: Outcome
        switch step {
        case .put(let key, let value, let returnPrevious):
            outcome = unsafe key.withUnsafeBytes { key in
                unsafe value.withUnsafeBytes { value in
                    unsafe put(PutView(key: key, value: value), nil, returnPrevious: returnPrevious)
                }
            }
        case .delete(let key, let returnPrevious):
            outcome = unsafe key.withUnsafeBytes { key in
                unsafe delete(key, nil, returnPrevious: returnPrevious, mustExist: false)
            }
        case .deleteRange(let range):
            outcome = unsafe range.start.withUnsafeBytes { start in
                guard let end = range.end else { return unsafe deleteRange(start, nil) }
                return unsafe end.withUnsafeBytes { unsafe deleteRange(start, $0) }
            }
        case .increment(let key, let by):
            outcome = unsafe key.withUnsafeBytes { unsafe increment($0, by: by) }
        case .leasedPut(let key, let value, let returnPrevious, let choice):
            outcome = unsafe key.withUnsafeBytes { key in
                unsafe value.withUnsafeBytes { value in
                    let id = unsafe leaseID(choice, for: key)
                    return unsafe put(
                        PutView(key: key, value: value), under: id, returnPrevious: returnPrevious)
                }
            }
        case .get, .list, .transaction, .enqueue, .acknowledge, .topic, .participant:
            preconditionFailure("expected a transaction step that writes keys, but got \(step)")
        }
        if revision > base { isChanged = true }
        revision = isChanged ? base.next : base
        return outcome
    }

    private static func result(
        _ node: SelectedSteps.Result, _ results: [TransactionOutcome.Result?]
    ) -> TransactionOutcome.Result? {
        switch node {
        case .step(let index): return results[index]
        case .transaction(let succeeded, let failed, let nodes):
            return .transaction(
                TransactionOutcome(
                    succeeded: succeeded, results: nodes.compactMap { result($0, results) }, failed: failed))
        }
    }
}

extension Transaction.Condition {
    /// The key that the condition tests, or nil if it does not test a single key.
    public var key: [UInt8]? {
        switch self {
        case .value(let key, _, _), .revision(let key, _, _), .createRevision(let key, _, _),
            .version(let key, _, _), .lease(let key, _, _):
            key
        case .count, .leaseExists, .held: nil
        }
    }
}

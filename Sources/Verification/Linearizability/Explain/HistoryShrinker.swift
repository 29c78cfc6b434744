/// The remaining budget for shrinking a counterexample. It counts operations rather than time, so the result
/// is the same on every machine.
final class ShrinkBudget {
    private let limit: Int
    private var operations: Int
    private var failures = 10

    init(operations limit: Int) {
        self.limit = limit
        operations = limit
    }

    var isExhausted: Bool { operations <= 0 || failures <= 0 }

    /// Charges the budget for a history of `count` operations. Returns false if the budget is exhausted.
    func allows(_ count: Int) -> Bool {
        if isExhausted { return false }
        operations -= count + 1
        return true
    }

    /// Records a check that ended without a verdict. Such checks are the most expensive, so their number is
    /// limited separately.
    func recordUndecided() { failures -= 1 }

    /// Resets the budget to its original size divided by `divisor`.
    func reset(_ divisor: Int) {
        operations = limit / divisor
        failures = 10 / divisor
    }
}

/// Shrinks a failing history while keeping it failing. A discarded read is removed, and a discarded write
/// gets an unknown outcome, so discarding never adds a violation.
///
/// The shrinker first builds a counterexample up from the offending operation, adding related operations
/// first, because small candidates are fastest to check. If that fails, it shrinks the full history by delta
/// debugging (Zeller and Hildebrandt, 2002). Finally it tries to discard each remaining operation.
struct HistoryShrinker {
    private let operations: [HistoryOperation]
    private var isKept: [Bool]
    private var isWrong: ([HistoryOperation]) -> Bool? = { _ in nil }
    private let budget: ShrinkBudget
    /// Whether any operation was discarded.
    private(set) var isReduced = false
    /// Whether no further operation can be discarded.
    private(set) var isMinimal = false
    /// Whether the full history can be checked within the shrinking budget.
    private var fitsBudget = false
    /// Whether a check in the current round was undecided.
    private var hasUndecidedCheck = false

    init(_ operations: [HistoryOperation], _ budget: ShrinkBudget) {
        self.operations = operations
        self.budget = budget
        isKept = [Bool](repeating: true, count: operations.count)
    }

    /// The operations that were not discarded.
    var kept: [HistoryOperation] {
        operations.indices.filter { isKept[$0] && operations[$0].hasResponse }.map { operations[$0] }
    }

    /// The shrunk history so far: the kept operations, plus the discarded writes with their outcomes changed
    /// to unknown.
    var candidate: [HistoryOperation] { candidate(isKept) }

    /// Finds the first point at which the history fails, checking all response fields, and discards the
    /// operations that returned later. Returns the index of the likely offending operation, or else of the
    /// operation with id `culprit`.
    mutating func locate(
        _ culprit: Int?, isWrong: @escaping ([HistoryOperation]) -> Bool?
    ) -> Int? {
        self.isWrong = isWrong
        guard isWrong(candidate) == true else {
            return completedIndices().first { operations[$0].id == culprit }
        }
        fitsBudget = true
        cutEnd()
        // The remaining history is valid without the operation that returned last, so that operation is part
        // of every counterexample.
        return completedIndices().max { a, b in
            (operations[a].returned ?? .max, a) < (operations[b].returned ?? .max, b)
        }
    }

    /// Discards as many operations as possible, starting from the one at index `first`. `isWrong` returns nil
    /// if it is undecided or the budget is exhausted.
    mutating func run(
        from first: Int, isLast: Bool, isWrong: @escaping ([HistoryOperation]) -> Bool?
    ) {
        self.isWrong = isWrong
        if !grow(from: first) {
            // Building a counterexample up from one operation failed. Fall back to shrinking the full
            // history, which is slower.
            guard fitsBudget, isLast else { return }
            cutStart()
        }
        isReduced = true
        var size = kept.count <= 8 ? 1 : max(1, kept.count / 2)
        while !budget.isExhausted {
            let isSmaller = removeChunks(of: size)
            if size == 1 && !isSmaller {
                isMinimal = !budget.isExhausted && !hasUndecidedCheck
                break
            }
            size = max(1, min(size / 2, kept.count / 2))
        }
    }

    /// Tries to discard more operations, now checking all response fields, after a pass that checked only
    /// some fields.
    mutating func finish(isWrong: @escaping ([HistoryOperation]) -> Bool?) {
        self.isWrong = isWrong
        guard isMinimal else { return }
        while removeChunks(of: 1) {}
        isMinimal = !budget.isExhausted && !hasUndecidedCheck
    }

    /// Finds a small set of operations that fails the check. Sorts the operations by relevance and finds the
    /// shortest failing prefix. The last operation of that prefix is necessary, so it is kept, and the search
    /// repeats on the rest of the prefix.
    private mutating func grow(from culprit: Int) -> Bool {
        var others = relevant(to: culprit)
        var core = [culprit]
        while !budget.isExhausted {
            if isWrong(candidate(keeping: core)) == true {
                isKept = flags(core)
                return true
            }
            var high = 1
            while high < others.count, !isWrong(core, others.prefix(high)) {
                if budget.isExhausted || core.count > 40 { return false }
                high *= 2
            }
            high = min(high, others.count)
            if high == others.count, !isWrong(core, others[...]) { return false }
            var low = high / 2
            while high - low > 1 {
                let middle = (low + high) / 2
                if isWrong(core, others.prefix(middle)) { high = middle } else { low = middle }
            }
            guard high > 0 else { return false }
            core.append(others[high - 1])
            others = Array(others[..<(high - 1)])
        }
        return false
    }

    private func isWrong(_ core: [Int], _ more: ArraySlice<Int>) -> Bool {
        isWrong(candidate(keeping: core + more)) == true
    }

    /// Returns the kept operations other than `culprit`. Operations that share a value with `culprit` come
    /// first, then the ones closest to it in time.
    private func relevant(to culprit: Int) -> [Int] {
        let values = Set(operations[culprit].values)
        func rank(_ index: Int) -> (Int, UInt64, Int) {
            let operation = operations[index]
            let distance = operation.invoked.subtractingReportingOverflow(operations[culprit].invoked)
            let isRelated = operation.values.contains(where: values.contains)
            return (isRelated ? 0 : 1, distance.partialValue.magnitude, index)
        }
        return completedIndices().filter { $0 != culprit }.map(rank).sorted { $0 < $1 }.map(\.2)
    }

    private func flags(_ indices: [Int]) -> [Bool] {
        var flags = [Bool](repeating: false, count: operations.count)
        for index in indices { flags[index] = true }
        return flags
    }

    private func candidate(keeping indices: [Int]) -> [HistoryOperation] { candidate(flags(indices)) }

    /// Finds the earliest response at which the history already fails, and discards the operations that
    /// returned after it.
    private mutating func cutEnd() {
        let order = completedIndices().sorted {
            (operations[$0].returned ?? 0) < (operations[$1].returned ?? 0)
        }
        cut(order.reversed())
    }

    /// Discards as many of the earliest invoked operations as possible while the history still fails.
    private mutating func cutStart() {
        cut(completedIndices().sorted { operations[$0].invoked < operations[$1].invoked })
    }

    /// Discards the longest prefix of `order` that leaves the history failing. Discarding can only remove
    /// violations, so binary search finds the length.
    private mutating func cut(_ order: [Int]) {
        var low = 0
        var high = order.count
        while low < high {
            let middle = (low + high + 1) / 2
            if attempt(without: order[..<middle]) != nil { low = middle } else { high = middle - 1 }
        }
        for index in order[..<low] { isKept[index] = false }
    }

    private mutating func removeChunks(of size: Int) -> Bool {
        var isSmaller = false
        hasUndecidedCheck = false
        var rest = completedIndices()[...]
        while !rest.isEmpty, !budget.isExhausted {
            let chunk = rest.prefix(size)
            rest = rest.dropFirst(size)
            guard let smaller = attempt(without: chunk) else { continue }
            isKept = smaller
            isSmaller = true
        }
        return isSmaller
    }

    private func completedIndices() -> [Int] {
        operations.indices.filter { isKept[$0] && operations[$0].hasResponse }
    }

    /// Tries to discard the operations in `chunk`. Returns the updated `isKept` flags if the history still
    /// fails the check, otherwise nil.
    private mutating func attempt(without chunk: ArraySlice<Int>) -> [Bool]? {
        var smaller = isKept
        for index in chunk { smaller[index] = false }
        guard let isWrong = isWrong(candidate(smaller)) else {
            hasUndecidedCheck = true
            return nil
        }
        return isWrong ? smaller : nil
    }

    private func candidate(_ isKept: [Bool]) -> [HistoryOperation] {
        var end = Int64.min
        for (index, operation) in operations.enumerated() where isKept[index] && operation.hasResponse {
            end = max(end, operation.returned ?? .max)
        }
        // Omit operations invoked after all kept operations had returned, because they cannot have affected
        // the kept responses.
        return operations.enumerated().compactMap { index, operation in
            if isKept[index], operation.hasResponse { return operation }
            guard operation.isIndeterminateWrite || operation.hasChanged, operation.invoked <= end else {
                return nil
            }
            var indeterminate = operation
            indeterminate.outcome = .unknown("")
            return indeterminate
        }
    }
}

extension HistoryOperation {
    /// The values that the operation wrote or observed.
    fileprivate var values: [[UInt8]] {
        var values: [[UInt8]] = []
        switch action {
        case .put(_, let value, _): values.append(value)
        case .batch(let puts, _): values += puts.map(\.value)
        case .transaction(let transaction, _):
            for case .put(_, let value) in transaction.allSteps { values.append(value) }
        case .get, .list, .delete, .deleteRange, .increment: break
        }
        guard case .ok(let response, _) = outcome else { return values }
        return values + response.values
    }
}

extension HistoryOperation.Response {
    /// The values in the response.
    fileprivate var values: [[UInt8]] {
        switch self {
        case .found(let observed): observed.value.map { [$0] } ?? []
        case .items(let items): items.compactMap(\.observed.value)
        case .incremented(let sum, _, _): [Array(String(sum).utf8)]
        case .transaction(let response, _): response.allResults.flatMap(\.values)
        case .absent, .written, .deleted, .batch, .rejected: []
        }
    }
}

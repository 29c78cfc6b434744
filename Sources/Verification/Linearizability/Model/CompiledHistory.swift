import Primitives

/// A history whose operations are split by key and whose values are replaced by integer codes.
struct CompiledHistory {
    let history: History
    /// All keys that any operation names, in ascending order.
    let keys: [[UInt8]]
    let values: ValueTable
    /// The metadata to track for each key, indexed like `keys`.
    let traits: [KeyTraits]
    /// Each operation's request and result, split by key and sorted by key. Empty for reads without a
    /// response and for writes reported as not applied, which constrain nothing. A transaction with an
    /// unknown outcome lists every write that it might perform, possibly several per key.
    let parts: [[KeyPart]]
    /// Whole transactions by operation index. Empty if only some keys are checked.
    let transactions: [Int: ExactTransaction]

    /// Splits a history by key. If `only` is set, other keys are ignored.
    init(_ history: History, only: Set<[UInt8]>? = nil) {
        var compiler = Compiler(history, only: only)
        compiler.scan()
        self.history = history
        parts = history.operations.map { compiler.parts(of: $0) }
        var transactions: [Int: ExactTransaction] = [:]
        if only == nil {
            for (index, operation) in history.operations.enumerated()
            where !parts[index].isEmpty || operation.hasResponse {
                transactions[index] = compiler.exact(operation)
            }
        }
        self.transactions = transactions
        keys = compiler.keys
        values = compiler.values
        traits = compiler.traits
    }

    /// Partitions the keys into groups connected by multi-key operations, ordered by their first key.
    func groups(boundBy isBinding: (Int) -> Bool) -> [[Int]] {
        var leaders = Array(keys.indices)
        func leader(_ key: Int) -> Int {
            var key = key
            while leaders[key] != key { key = leaders[key] }
            return key
        }
        for operation in parts.indices where parts[operation].count > 1 && isBinding(operation) {
            for part in parts[operation].dropFirst() {
                let (one, other) = (leader(parts[operation][0].key), leader(part.key))
                leaders[max(one, other)] = min(one, other)
            }
        }
        var groups: [[Int]] = []
        var keyIndices: [Int: Int] = [:]
        for key in keys.indices {
            let leader = leader(key)
            if let index = keyIndices[leader] {
                groups[index].append(key)
            } else {
                keyIndices[leader] = groups.count
                groups.append([key])
            }
        }
        return groups
    }
}

/// Compiles a history in two passes: it first scans all operations for keys and values, then splits each
/// operation by key.
struct Compiler {
    let history: History
    let keys: [[UInt8]]
    var values = ValueTable()
    var traits: [KeyTraits]
    let keyIndices: [[UInt8]: Int]
    /// Whether all keys are checked.
    private let isWhole: Bool
    /// For each key, the values that an operation observed or compared against.
    private var seen: [Set<Value>]
    private var isCounter: [Bool]
    /// For each key, whether a condition compares its values by order.
    private var isOrdered: [Bool]

    init(_ history: History, only: Set<[UInt8]>?) {
        self.history = history
        var names: Set<[UInt8]> = []
        for operation in history.operations { names.formUnion(operation.namedKeys) }
        if let only { names.formIntersection(only) }
        isWhole = only == nil
        keys = names.sorted { $0.lexicographicallyPrecedes($1) }
        keyIndices = Dictionary(uniqueKeysWithValues: keys.enumerated().map { ($1, $0) })
        traits = [KeyTraits](repeating: KeyTraits(), count: keys.count)
        seen = [Set<Value>](repeating: [], count: keys.count)
        isCounter = [Bool](repeating: false, count: keys.count)
        isOrdered = isCounter
    }

    // MARK: First pass

    mutating func scan() {
        for operation in history.operations {
            scan(operation.action)
            guard case .ok(let response, _) = operation.outcome else { continue }
            switch (operation.action, response) {
            case (.get(let key, _), .found(let observed)): scan(observed, of: key)
            case (.list, .items(let items)): for item in items { scan(item.observed, of: item.key) }
            case (.put(let key, _, _), .written(_, let created, let version)):
                scan(HistoryOperation.ObservedValue(createRevision: created, version: version), of: key)
            case (.increment(let key, _), .incremented(_, _, let version)):
                scan(HistoryOperation.ObservedValue(version: version), of: key)
            case (_, .rejected(.condition(.revision))):
                for key in operation.namedKeys {
                    if let index = keyIndices[key] { traits[index].tracksRevisions = true }
                }
            case (.transaction(let transaction, _), .rejected(.conditions(let failed))):
                scan(failed, transaction.conditions)
            case (.transaction(let transaction, _), .transaction(let response, _)):
                scan(response, transaction)
            default: break
            }
        }
    }

    private mutating func scan(_ action: HistoryOperation.Action) {
        switch action {
        case .put(let key, _, let condition?), .delete(let key, let condition?, _):
            guard let index = keyIndices[key] else { return }
            switch condition {
            case .value(let value): seen[index].insert(values.value(value))
            case .revision: traits[index].tracksRevisions = true
            case .absent, .exists: break
            }
        case .increment(let key, _): if let index = keyIndices[key] { isCounter[index] = true }
        case .transaction(let transaction, _):
            for condition in transaction.allConditions { scan(condition) }
            for case .increment(let key, _) in transaction.allSteps {
                if let index = keyIndices[key] { isCounter[index] = true }
            }
        default: break
        }
    }

    private mutating func scan(_ condition: HistoryOperation.Transaction.Condition) {
        switch condition {
        case .value(let key, let relation, let value):
            guard let index = keyIndices[key] else { return }
            seen[index].insert(values.value(value))
            if !relation.isEquality { isOrdered[index] = true }
        case .number(let key, let property, _, _):
            guard let index = keyIndices[key] else { return }
            switch property {
            case .revision: traits[index].tracksRevisions = true
            case .createRevision: traits[index].tracksCreation = true
            case .version: traits[index].tracksVersions = true
            }
        case .count: break
        }
    }

    private mutating func scan(
        _ response: HistoryOperation.TransactionResponse, _ transaction: HistoryOperation.Transaction
    ) {
        scan(response.failed, transaction.conditions)
        for (step, result) in zip(transaction.branch(response.succeeded), response.results) {
            switch (step, result) {
            case (.get(let key), .found(let observed)): scan(observed, of: key)
            case (.list, .items(let items)): for item in items { scan(item.observed, of: item.key) }
            case (.put(let key, _), .written(_, let created, let version)):
                scan(HistoryOperation.ObservedValue(createRevision: created, version: version), of: key)
            case (.increment(let key, _), .incremented(_, _, let version)):
                scan(HistoryOperation.ObservedValue(version: version), of: key)
            case (.transaction(let nested), .transaction(let response, _)): scan(response, nested)
            default: break
            }
        }
    }

    private mutating func scan(
        _ failed: [HistoryOperation.FailedCondition],
        _ conditions: [HistoryOperation.Transaction.Condition]
    ) {
        for failure in failed where failure.revision != nil && conditions.indices.contains(failure.index) {
            switch conditions[failure.index] {
            case .value(let key, _, _), .number(let key, _, _, _):
                if let index = keyIndices[key] { traits[index].tracksRevisions = true }
            case .count: break
            }
        }
    }

    private mutating func scan(_ observed: HistoryOperation.ObservedValue, of key: [UInt8]) {
        guard let index = keyIndices[key] else { return }
        if let value = observed.value { seen[index].insert(values.value(value)) }
        if observed.revision != nil { traits[index].tracksRevisions = true }
        if observed.createRevision != nil { traits[index].tracksCreation = true }
        if observed.version != nil { traits[index].tracksVersions = true }
    }

    // MARK: Parts

    mutating func parts(of operation: HistoryOperation) -> [KeyPart] {
        switch operation.outcome {
        case .failed: return []
        case .unknown: return operation.action.isRead ? [] : indeterminateParts(of: operation.action)
        case .ok(let response, _): return parts(of: operation.action, response)
        }
    }

    private mutating func indeterminateParts(of action: HistoryOperation.Action) -> [KeyPart] {
        switch action {
        case .get, .list: return []
        case .put(let key, let value, let condition):
            return one(key) { .put($1.written(value, at: $0), $1.condition(condition)) }
        case .delete(let key, let condition, let mustExist):
            return one(key) { .delete($1.condition(condition), mustExist: mustExist) }
        case .increment(let key, let by): return one(key) { _, _ in .increment(by) }
        case .deleteRange(let selection):
            return select(selection).map {
                KeyPart(key: $0, action: .delete(nil, mustExist: false), result: .unknown)
            }
        case .batch(let puts, let createOnly):
            return batch(puts, createOnly: createOnly, results: nil)
        case .transaction(let transaction, _): return indeterminateParts(of: transaction)
        }
    }

    private mutating func parts(
        of action: HistoryOperation.Action, _ response: HistoryOperation.Response
    ) -> [KeyPart] {
        switch (action, response) {
        case (.get(let key, _), .found(let observed)):
            return keyIndices[key].map {
                [KeyPart(key: $0, action: .observe, result: .present(seen(observed)))]
            } ?? []
        case (.get(let key, _), _):
            return keyIndices[key].map { [KeyPart(key: $0, action: .observe, result: .absent)] } ?? []
        case (.list(let selection, _), .items(let items)): return list(selection, items)
        case (.deleteRange(let selection), .deleted(let count, _)): return deleteRange(selection, count)
        case (.batch(let puts, let createOnly), .batch(let results)):
            return batch(puts, createOnly: createOnly, results: results)
        case (.transaction(let transaction, let isDry), let response):
            return parts(of: transaction, isDry: isDry, response)
        default:
            var parts = indeterminateParts(of: action)
            for index in parts.indices { parts[index].result = result(response) }
            return parts
        }
    }

    func result(_ response: HistoryOperation.Response) -> KeyPart.Result {
        switch response {
        case .written(let revision, let created, let version):
            return .done(
                KeyObservation(revision: revision?.rawValue, created: created?.rawValue, version: version),
                existed: version.map { $0 > 1 })
        case .incremented(let value, let revision, let version):
            return .done(
                KeyObservation(value: .number(value), revision: revision?.rawValue, version: version),
                existed: version.map { $0 > 1 })
        case .deleted(let count, _): return count == 0 ? .absent : .done(KeyObservation(), existed: true)
        case .rejected(let rejection): return .rejected(KeyRejection(rejection))
        case .absent, .found, .items, .batch, .transaction: return .unknown
        }
    }

    private mutating func list(_ selection: KeySelection, _ items: [HistoryOperation.Item]) -> [KeyPart] {
        var found: [Int: KeyObservation] = [:]
        for item in items { if let index = keyIndices[item.key] { found[index] = seen(item.observed) } }
        return select(selection).map { key in
            KeyPart(key: key, action: .observe, result: found[key].map { .present($0) } ?? .absent)
        }
    }

    func deleteRange(_ selection: KeySelection, _ count: Int) -> [KeyPart] {
        let keys = select(selection)
        // Infer that every key in the range existed only if all keys are being checked and the deleted count
        // equals their number.
        let didExist = isWhole && count == keys.count ? true : nil
        let result: KeyPart.Result = count == 0 ? .absent : .done(KeyObservation(), existed: didExist)
        return keys.map { KeyPart(key: $0, action: .delete(nil, mustExist: false), result: result) }
    }

    /// If a batch writes a key twice, the last put wins, or the first if the batch is create-only.
    private mutating func batch(
        _ puts: [HistoryOperation.Put], createOnly: Bool, results: [HistoryOperation.BatchResult]?
    ) -> [KeyPart] {
        var parts: [Int: KeyPart] = [:]
        for (index, put) in puts.enumerated() {
            guard let key = keyIndices[put.key], !createOnly || parts[key] == nil else { continue }
            let result: KeyPart.Result =
                switch results?[index] {
                case nil: .unknown
                case .exists?: .present(KeyObservation())
                case .written(let revision)?:
                    .done(KeyObservation(revision: revision?.rawValue), existed: createOnly ? false : nil)
                }
            let value = written(put.value, at: key)
            parts[key] = KeyPart(key: key, action: .put(value, createOnly ? .absent : nil), result: result)
        }
        return parts.keys.sorted().compactMap { parts[$0] }
    }

    mutating func one(
        _ key: [UInt8], _ action: (Int, inout Compiler) -> KeyPart.Action
    ) -> [KeyPart] {
        guard let index = keyIndices[key] else { return [] }
        return [KeyPart(key: index, action: action(index, &self), result: .unknown)]
    }

    func select(_ selection: KeySelection) -> [Int] {
        keys.indices.filter { selection.contains(keys[$0]) }
    }

    // MARK: Values

    /// Interns a written value. All values that were never observed share one code.
    mutating func written(_ bytes: [UInt8], at key: Int) -> Value {
        let value = values.value(bytes)
        if seen[key].contains(value) || isOrdered[key] || (isCounter[key] && values.number(value) != nil) {
            return value
        }
        return .unseen
    }

    mutating func seen(_ observed: HistoryOperation.ObservedValue) -> KeyObservation {
        KeyObservation(
            value: observed.value.map { values.value($0) }, revision: observed.revision?.rawValue,
            created: observed.createRevision?.rawValue, version: observed.version)
    }

    private mutating func condition(_ condition: HistoryOperation.Condition?) -> KeyCondition? {
        switch condition {
        case nil: nil
        case .revision(let revision): .revision(revision.rawValue)
        case .absent: .absent
        case .exists: .exists
        case .value(let value): .value(values.value(value))
        }
    }
}

extension KeyRejection {
    fileprivate init(_ rejection: HistoryOperation.Rejection) {
        switch rejection {
        case .condition(.unreported): self = .condition(current: nil, isReported: false)
        case .condition(.absent): self = .condition(current: nil, isReported: true)
        case .condition(.revision(let revision)):
            self = .condition(current: revision.rawValue, isReported: true)
        case .notFound: self = .notFound
        case .notAnInteger, .step(_, .notAnInteger): self = .notAnInteger
        case .overflow, .step(_, .overflow): self = .overflow
        // Not expected here: only transactions are rejected with `conditions`, and they are compiled by
        // separate code.
        case .conditions: self = .condition(current: nil, isReported: false)
        }
    }
}

extension HistoryOperation {
    /// The keys named in the request or the response.
    var namedKeys: [[UInt8]] {
        switch action {
        case .get(let key, _), .put(let key, _, _), .delete(let key, _, _), .increment(let key, _):
            return [key]
        case .batch(let puts, _): return puts.map(\.key)
        case .list:
            if case .ok(.items(let items), _) = outcome { return items.map(\.key) }
            return []
        case .deleteRange: return []
        case .transaction(let transaction, _):
            guard case .ok(.transaction(let response, _), _) = outcome else { return transaction.namedKeys }
            let listed = response.allResults.flatMap { result -> [[UInt8]] in
                if case .items(let items) = result { items.map(\.key) } else { [] }
            }
            return transaction.namedKeys + listed
        }
    }
}

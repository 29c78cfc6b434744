import Primitives
import Store

/// A client's last known state of a key.
struct KnownKey: Sendable {
    var key: [UInt8]
    /// The revision of the key's last write; nil if the key did not exist.
    var revision: Revision?
    /// The key's value, if the client has seen it.
    var value: [UInt8]?
}

/// Generates a client's transactions.
///
/// The conditions are built from the client's last reads, so that about half of them hold. The steps touch
/// several keys, and write none twice in one branch, except in a few transactions that the store must reject.
struct TransactionGenerator {
    typealias Step = Transaction.Step

    let keys: KeyPlan
    let known: [KnownKey]
    let latest: Revision
    private(set) var random: SeededRandom
    private(set) var values: ValueGenerator
    /// The keys that no step generated so far in this branch of the transaction writes.
    private var unwrittenKeys: [[UInt8]] = []

    init(
        keys: KeyPlan, known: [KnownKey], latest: Revision, random: SeededRandom, values: ValueGenerator
    ) {
        self.keys = keys
        self.known = known
        self.latest = latest
        self.random = random
        self.values = values
    }

    mutating func draw() -> Transaction {
        unwrittenKeys = (0..<keys.plain).map(SimulatedClient.plainKey)
        unwrittenKeys += (0..<keys.counters).map(SimulatedClient.counterKey)
        var transaction = random.happens(100_000) ? readOnly() : transaction(depth: 0)
        if random.happens(20_000) {
            let key = anyKey()
            transaction.then += [.delete(key: key, returnPrevious: false), .increment(key: key, by: 1)]
        }
        return transaction
    }

    private mutating func readOnly() -> Transaction {
        var conditions: [Transaction.Condition] = []
        if random.coinFlip() { conditions.append(condition()) }
        return Transaction(
            conditions: conditions, then: [.get(key: anyKey()), .get(key: anyKey()), list()],
            otherwise: [list()])
    }

    private mutating func transaction(depth: Int) -> Transaction {
        var conditions: [Transaction.Condition] = []
        for _ in 0..<(random.happens(150_000) ? 0 : random.number(in: 1...2)) {
            conditions.append(condition())
        }
        let all = unwrittenKeys
        let then = steps(depth)
        guard random.happens(600_000) else { return Transaction(conditions: conditions, then: then) }
        // The `else` branch may write the same keys as the `then` branch, because only one of them runs.
        let remaining = unwrittenKeys
        unwrittenKeys = all
        let otherwise = steps(depth)
        unwrittenKeys.removeAll { !remaining.contains($0) }
        return Transaction(conditions: conditions, then: then, otherwise: otherwise)
    }

    private mutating func steps(_ depth: Int) -> [Step] {
        let count = random.number(in: 1...3)
        var steps: [Step] = []
        for _ in 0..<count { add(&steps, depth) }
        return steps
    }

    private mutating func add(_ steps: inout [Step], _ depth: Int) {
        switch random.below(20) {
        case 0...1: steps.append(.get(key: anyKey()))
        case 2: steps.append(list())
        case 3...4 where depth < 2:
            var nested = transaction(depth: depth + 1)
            // Often add a condition on a key that an earlier step wrote.
            if random.coinFlip(), let key = steps.compactMap(\.writtenKey).last {
                nested.conditions.append(condition(about: key))
            }
            steps.append(.transaction(nested))
        case 5:
            let range = KeyRange.prefix(Array("k1".utf8))
            let covered = (0..<keys.plain).map(SimulatedClient.plainKey).filter { range.contains($0) }
            guard covered.allSatisfy({ unwrittenKeys.contains($0) }) else { return }
            unwrittenKeys.removeAll { range.contains($0) }
            steps.append(.deleteRange(range))
        default:
            guard !unwrittenKeys.isEmpty else { return steps.append(.get(key: anyKey())) }
            let key = unwrittenKeys.remove(at: random.below(unwrittenKeys.count))
            steps.append(write(key))
            if random.happens(200_000) { steps.append(random.happens(700_000) ? .get(key: key) : list()) }
        }
    }

    private mutating func write(_ key: [UInt8]) -> Step {
        let isCounter = key[0] == UInt8(ascii: "n")
        let previous = random.happens(100_000)
        if random.happens(150_000) { return .delete(key: key, returnPrevious: previous) }
        // A plain key's value is not a number, so incrementing it makes the store reject the transaction.
        if isCounter || random.happens(20_000) {
            return .increment(key: key, by: Int64(random.number(in: -3...10)))
        }
        return .put(key: key, value: values.next(&random), returnPrevious: previous)
    }

    private mutating func list() -> Step {
        let range = random.coinFlip() ? KeyRange.all : KeyRange.prefix(Array("k".utf8))
        return .list(range, limit: random.number(in: 1...8))
    }

    // MARK: - Conditions

    private mutating func condition() -> Transaction.Condition {
        if random.happens(150_000) {
            let limit = UInt64(random.below(keys.plain + 2))
            let comparison: Transaction.Comparison = random.coinFlip() ? .atLeast : .less
            return .count(KeyRange.prefix(Array("k".utf8)), comparison, limit)
        }
        return condition(about: anyKey())
    }

    private mutating func condition(about key: [UInt8]) -> Transaction.Condition {
        let known = known.first { $0.key == key }
        let comparison = Transaction.Comparison.allCases[random.below(6)]
        switch random.below(12) {
        case 0, 1:
            if let value = known?.value { return .value(key: key, .equal, value) }
            return .version(key: key, .equal, 0)
        case 2: return .value(key: key, random.coinFlip() ? .notEqual : comparison, known?.value ?? [0x63])
        case 3: return .version(key: key, .equal, 0)
        case 4: return .version(key: key, comparison, UInt64(random.below(4)))
        case 5: return .createRevision(key: key, .greater, 0)
        case 6:
            // Generate inequality conditions on revisions only rarely, because they make the linearizability
            // check more expensive.
            guard random.happens(100_000) else { return .createRevision(key: key, .equal, 0) }
            let bound = latest.rawValue - UInt64(random.below(Int(min(latest.rawValue, 20))))
            return random.coinFlip()
                ? .revision(key: key, comparison, bound) : .createRevision(key: key, comparison, bound)
        default: return .revision(key: key, .equal, known?.revision?.rawValue ?? 0)
        }
    }

    private mutating func anyKey() -> [UInt8] {
        let number = random.below(keys.plain + keys.counters)
        return number < keys.plain
            ? SimulatedClient.plainKey(number) : SimulatedClient.counterKey(number - keys.plain)
    }
}

extension Transaction.Step {
    /// The key that this step writes, if it writes exactly one.
    var writtenKey: [UInt8]? {
        switch self {
        case .put(let key, _, _), .delete(let key, _), .increment(let key, _), .leasedPut(let key, _, _, _):
            key
        case .deleteRange, .get, .list, .transaction, .enqueue, .acknowledge, .topic, .participant: nil
        }
    }
}

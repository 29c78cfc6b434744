import Primitives
import Store

/// Generates unique values.
struct ValueGenerator: Sendable {
    let client: Int
    private var counter = 0

    init(client: Int) { self.client = client }

    mutating func next(_ random: inout SeededRandom) -> [UInt8] {
        counter += 1
        let text = "c\(client).\(counter)"
        // Some values are padded, so that the log grows faster.
        let padding = random.happens(100_000) ? random.logUniform(16...600) : 0
        return Array(text.utf8) + [UInt8](repeating: UInt8(ascii: "."), count: padding)
    }
}

/// A client that runs one operation at a time, with think time in between.
struct SimulatedClient: Sendable {
    let plan: ClientPlan
    var random: SeededRandom
    /// The node for the next request.
    var node: Int
    /// The simulation time at which the client sends its next request, in nanoseconds. Not used while an
    /// operation is pending.
    var nextRequestAt: Int64 = 0
    var pendingOperation: Int32?
    /// The client's workload for coordination features.
    var coordination: CoordinationClient
    /// The idempotency key of the last generated action.
    private(set) var idempotencyKey: IdempotencyKey?
    private var values: ValueGenerator
    /// The latest revision that the client has seen.
    private(set) var latest = Revision(1)
    /// The last known state of each key, used to build conditions.
    private var seen: [KnownKey] = []

    init(plan: ClientPlan, coordination: CoordinationPlan, seed: UInt64) {
        self.plan = plan
        self.coordination = CoordinationClient(
            client: plan.number, plan: coordination, seed: seed ^ 0xc00d_1a7e_9b1c_55e7)
        random = SeededRandom(seed: seed)
        values = ValueGenerator(client: plan.number)
        node = plan.home ?? 0
    }

    /// Chooses a node for the next operation.
    mutating func chooseNode(of count: Int) -> Int {
        if plan.home == nil { node = random.below(count) }
        return node
    }

    /// Switches to a known leader.
    mutating func choose(leader: Int) -> Int {
        node = leader
        return leader
    }

    /// Switches to another node after a failure, if this client is configured to fail over.
    mutating func failOver(of count: Int) {
        guard plan.failsOver else { return }
        node = (node + 1 + random.below(max(1, count - 1))) % count
    }

    /// Records the last known revision and value of a key.
    mutating func record(_ key: [UInt8], _ revision: Revision?, _ value: [UInt8]? = nil) {
        if let index = seen.firstIndex(where: { $0.key == key }) {
            seen[index].revision = revision
            seen[index].value = value ?? seen[index].value
        } else {
            seen.append(KnownKey(key: key, revision: revision, value: value))
        }
    }

    /// Records a revision of the store.
    mutating func record(_ revision: Revision) { latest = max(latest, revision) }

    // MARK: - Generating requests

    mutating func nextAction(_ keys: KeyPlan) -> ClientAction {
        idempotencyKey = nil
        if let request = coordination.nextUrgent() { return write(request) }
        if random.below(100) < plan.readPercent { return nextRead(keys) }
        if let request = coordination.next() { return write(request) }
        if random.happens(120_000) { return nextTransaction(keys) }
        return .write(nextWrite(keys), forwards: random.below(100) >= plan.unforwardedPercent)
    }

    private mutating func write(_ request: CoordinationClient.Request) -> ClientAction {
        idempotencyKey = request.idempotencyKey
        return .write(
            request.operation, forwards: coordination.forwards(unforwarded: plan.unforwardedPercent))
    }

    static func plainKey(_ number: Int) -> [UInt8] { Array("k\(number)".utf8) }
    static func counterKey(_ number: Int) -> [UInt8] { Array("n\(number)".utf8) }

    private mutating func plainKey(_ keys: KeyPlan) -> [UInt8] { Self.plainKey(random.below(keys.plain)) }

    private mutating func anyKey(_ keys: KeyPlan) -> [UInt8] {
        let number = random.below(keys.plain + keys.counters)
        return number < keys.plain ? Self.plainKey(number) : Self.counterKey(number - keys.plain)
    }

    private mutating func nextRead(_ keys: KeyPlan) -> ClientAction {
        let isStale = random.below(100) < plan.stalePercent
        guard random.happens(150_000) else { return .get(anyKey(keys), isStale: isStale) }
        let range = random.coinFlip() ? KeyRange.all : KeyRange.prefix(Array("k".utf8))
        return .range(range, limit: random.number(in: 1...8), isStale: isStale)
    }

    private mutating func nextTransaction(_ keys: KeyPlan) -> ClientAction {
        var generator = TransactionGenerator(
            keys: keys, known: seen, latest: latest, random: random, values: values)
        let transaction = generator.draw()
        random = generator.random
        values = generator.values
        let isEvaluated = random.happens(transaction.isReadOnly ? 700_000 : 70_000)
        if isEvaluated { return .evaluate(transaction) }
        return .write(.transaction(transaction), forwards: random.below(100) >= plan.unforwardedPercent)
    }

    private mutating func value() -> [UInt8] { values.next(&random) }

    private mutating func nextWrite(_ keys: KeyPlan) -> Store.Operation {
        let wantsPrevious = random.happens(200_000)
        switch random.below(20) {
        case 0...7:
            return .put(key: plainKey(keys), value: value(), guard: nil, returnPrevious: wantsPrevious)
        case 8...11:
            let key = plainKey(keys)
            return .put(key: key, value: value(), guard: condition(for: key), returnPrevious: wantsPrevious)
        case 12: return .put(key: plainKey(keys), value: value(), guard: .absent, returnPrevious: false)
        case 13, 14:
            let key = plainKey(keys)
            return .delete(
                key: key, guard: random.coinFlip() ? condition(for: key) : nil, returnPrevious: wantsPrevious,
                mustExist: random.coinFlip())
        case 15:
            switch random.below(7) {
            case 0: return .deleteRange(KeyRange.prefix(Array("k1".utf8)))
            case 1, 5, 6:
                // Often compact nearly all revisions.
                let kept = random.coinFlip() ? random.below(2) : random.below(20)
                return .compact(Revision(latest.rawValue - min(latest.rawValue, UInt64(kept))))
            // Incrementing a plain key is usually rejected, because its value is not a number.
            case 2: return .increment(key: plainKey(keys), by: 1)
            default: return .put(key: plainKey(keys), value: value(), guard: .exists, returnPrevious: false)
            }
        case 16:
            let count = random.number(in: 1...3)
            let puts = (0..<count).map { _ in BatchPut(key: plainKey(keys), value: value()) }
            return .batch(puts, createOnly: random.happens(300_000))
        default:
            guard keys.counters > 0 else {
                return .put(key: plainKey(keys), value: value(), guard: nil, returnPrevious: wantsPrevious)
            }
            let key = Self.counterKey(random.below(keys.counters))
            if random.happens(50_000) {
                return .delete(key: key, guard: nil, returnPrevious: false, mustExist: false)
            }
            return .increment(key: key, by: Int64(random.number(in: -3...10)))
        }
    }

    private mutating func condition(for key: [UInt8]) -> Store.Precondition {
        guard let known = seen.first(where: { $0.key == key }) else { return .absent }
        return known.revision.map { .revision($0) } ?? .absent
    }
}

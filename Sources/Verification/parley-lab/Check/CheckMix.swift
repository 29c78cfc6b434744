// The workload of a check. It uses no clocks or connections, so a seed determines the operations.

import Linearizability
import Primitives

/// The keys that a linearizability check uses. Only a few are in use at a time, so that clients contend for
/// them. They are replaced periodically, because the search's time and memory grow with the number of
/// operations per key.
struct CheckKeys: Sendable {
    /// The approximate number of operations on a key before it is retired.
    static let operationsPerKey = 500

    /// The prefix of all keys.
    var prefix: String
    /// The number of keys in use at a time.
    var count: Int

    /// The number of keys that hold counters. The counter keys come after the other keys, which hold text.
    var counters: Int { count / 4 }

    /// Returns the generation (the number of the current set of keys) after `operation` operations have
    /// started.
    func generation(at operation: Int) -> Int { operation / (count * Self.operationsPerKey) }

    /// Returns the prefix shared by one generation (set) of keys.
    func generationPrefix(_ generation: Int) -> [UInt8] { Array("\(prefix)\(generation)/".utf8) }

    /// Returns one generation (set) of keys: the keys that hold text, then the counters.
    func keys(_ generation: Int) -> [[UInt8]] {
        (0..<count).map { number in
            let letter = number < count - counters ? "k" : "n"
            return generationPrefix(generation) + Array("\(letter)\(number)".utf8)
        }
    }
}

/// The proportions of operation types.
struct CheckMix: Sendable {
    /// The percentage of operations that are reads.
    var reads: Int
    /// The percentage of reads that may be stale.
    var stale: Int
}

/// Generates one client's operations, building conditions from earlier responses.
struct CheckClient: Sendable {
    /// The client's 0-based index.
    let number: Int
    private let mix: CheckMix
    private let keySet: CheckKeys
    private var random: SeededRandom
    private var generation = -1
    private var generationPrefix: [UInt8] = []
    private var keys: [[UInt8]] = []
    /// The last revision seen for each key: 0 if the key was absent, or nil if unknown.
    private var known: [UInt64?] = []
    private var valueCount = 0

    init(number: Int, keys: CheckKeys, mix: CheckMix, seed: UInt64) {
        self.number = number
        self.mix = mix
        keySet = keys
        random = SeededRandom(seed: seed ^ (UInt64(number) + 1) &* 0x9e37_79b9_7f4a_7c15)
    }

    // MARK: Endpoints and pacing

    /// Chooses an endpoint. A third of the clients always use the same one, which best exposes ordering bugs
    /// on a single node.
    mutating func endpoint(of count: Int) -> Int {
        number % 3 == 0 ? number / 3 % count : Int(random.next(below: UInt64(count)))
    }

    /// Returns a random duration between 0.5 and 1.5 times `span`.
    mutating func pause(about span: Instant.TimeAmount) -> Instant.TimeAmount {
        let half = max(1, span.nanoseconds / 2)
        return Instant.TimeAmount(nanoseconds: half)
            + random.next(in: .zero..<Instant.TimeAmount(nanoseconds: 2 * half))
    }

    // MARK: Operations

    /// Returns the client's next operation. `operation` is the total number of operations that all clients
    /// have started so far.
    mutating func next(at operation: Int) -> HistoryOperation.Action {
        let current = keySet.generation(at: operation)
        if current != generation {
            generation = current
            generationPrefix = keySet.generationPrefix(current)
            keys = keySet.keys(current)
            known = [UInt64?](repeating: nil, count: keys.count)
        }
        return below(100) < mix.reads ? read() : write()
    }

    private mutating func read() -> HistoryOperation.Action {
        let freshness: HistoryOperation.Consistency = below(100) < mix.stale ? .stale : .linearizable
        let key = below(keys.count)
        switch below(20) {
        case 0, 1: return .list(.prefix(generationPrefix), freshness)
        case 2:
            // Read the key at a revision that an earlier response reported. The read must return the same
            // data.
            guard let revision = known[key], revision > 0 else { fallthrough }
            return .get(keys[key], .at(Revision(revision)))
        default: return .get(keys[key], freshness)
        }
    }

    private mutating func write() -> HistoryOperation.Action {
        let text = below(keys.count - keySet.counters)
        let any = below(keys.count)
        switch below(20) {
        case 0..<7: return .put(keys[text], value: value())
        case 7..<11: return .put(keys[text], value: value(), if: condition(text))
        case 11: return .put(keys[text], value: value(), if: .absent)
        case 12: return .put(keys[text], value: value(), if: .exists)
        case 13: return .delete(keys[any])
        case 14:
            guard let revision = known[any], revision > 0 else { fallthrough }
            return .delete(keys[any], if: .revision(Revision(revision)))
        case 15: return .delete(keys[any], mustExist: true)
        case 16: return .increment(keys[any], by: 1)
        default:
            guard keySet.counters > 0 else { return .put(keys[text], value: value()) }
            let counter = keys.count - keySet.counters + below(keySet.counters)
            // Increment by either 1 or 100, so that the counter's value reveals which increments with unknown
            // outcomes took effect.
            return .increment(keys[counter], by: below(4) == 0 ? 100 : 1)
        }
    }

    private func condition(_ key: Int) -> HistoryOperation.Condition {
        guard let revision = known[key], revision > 0 else { return .absent }
        return .revision(Revision(revision))
    }

    /// Returns a value that is unique across all clients.
    private mutating func value() -> [UInt8] {
        valueCount += 1
        return Array("c\(number).\(valueCount)".utf8)
    }

    private mutating func below(_ bound: Int) -> Int { Int(random.next(below: UInt64(bound))) }

    // MARK: Responses

    /// Records the key revision in a response.
    mutating func learn(_ action: HistoryOperation.Action, _ outcome: HistoryOperation.Outcome) {
        guard case .ok(let response, _) = outcome else { return }
        switch (action, response) {
        case (.get(let key, .linearizable), .found(let seen)): record(key, seen.revision)
        case (.get(let key, .linearizable), .absent): record(key, .zero)
        case (.put(let key, _, _), .written(let revision, _, _)): record(key, revision)
        case (.increment(let key, _), .incremented(_, let revision, _)): record(key, revision)
        case (.put(let key, _, _), .rejected(.condition(.revision(let revision)))): record(key, revision)
        case (.delete(let key, _, _), .rejected(.condition(.revision(let revision)))): record(key, revision)
        case (.delete(let key, _, _), .deleted), (.delete(let key, _, _), .rejected): record(key, .zero)
        case (.put(let key, _, _), .rejected): record(key, .zero)
        default: break
        }
    }

    private mutating func record(_ key: [UInt8], _ revision: Revision?) {
        guard let revision, let index = keys.firstIndex(of: key) else { return }
        known[index] = revision.rawValue
    }
}

import Linearizability
import Primitives

/// Generates histories of a correct store. Each operation takes effect at one instant between its invocation
/// and its return. One with an unknown outcome may take effect at any later time, or never.
struct Generator {
    struct Options {
        var clients = 4
        var keys = 3
        var operations = 60
        /// The percentages of writes that have an unknown outcome and that are reported as not applied.
        var unknown = 10
        var failed = 5
        /// The percentage of reads that are stale.
        var stale = 10
        /// The percentage of reads at a specific revision.
        var past = 0
        var usesRanges = true
        var usesBatches = true
        var usesIncrements = true
        /// The percentage of operations that are transactions.
        var transactions = 0
        /// Whether conditions compare values instead of revisions, and no revisions are reported.
        var isRegister = false
        /// Whether values are never written twice.
        var isUnique = true
        /// If false, outside writers also raise the revision.
        var isExclusive = true
        /// The percentage chance that a client waits. Higher values make more operations overlap.
        var idle = 30
    }

    private struct Client {
        var id: Int
        var operation: Int?
        var response: (HistoryOperation.Response, UInt64)?
        var isApplied = false
        var willBeUnknown = false
        var willFail = false
        /// The client's last observation of each key, used for conditions.
        var seen: [[UInt8]: (value: [UInt8], revision: UInt64)] = [:]
    }

    private let options: Options
    private var random: SeededRandom
    private var store = PlainStore()
    private var past: [PlainStore] = []
    private var clients: [Client]
    private var recorder: HistoryRecorder
    private var actions: [HistoryOperation.Action] = []
    /// Operations with unknown outcomes that may still take effect.
    private var adrift: [Int] = []
    private var values = 0
    private var time: Int64 = 0

    static func history(_ options: Options, seed: UInt64) -> History {
        var generator = Generator(options, seed: seed)
        return generator.run()
    }

    private init(_ options: Options, seed: UInt64) {
        self.options = options
        random = SeededRandom(seed: seed)
        clients = (0..<options.clients).map { Client(id: $0) }
        recorder = HistoryRecorder(isExclusive: options.isExclusive)
        past = [store]
    }

    private mutating func run() -> History {
        while recorder.count < options.operations || clients.contains(where: { $0.operation != nil }) {
            time += 10
            if random(options.isExclusive ? 0 : 10) { store.revision += 1; past.append(store) }
            if !adrift.isEmpty, random(10) { apply(adrift: Int(random.next(below: UInt64(adrift.count)))) }
            let index = Int(random.next(below: UInt64(clients.count)))
            step(index)
        }
        return options.isRegister ? recorder.history.withoutRevisions : recorder.history
    }

    private mutating func step(_ index: Int) {
        guard let operation = clients[index].operation else {
            if recorder.count < options.operations, !random(options.idle) { invoke(index) }
            return
        }
        if clients[index].willFail {
            clients[index].willFail = false
            clients[index].operation = nil
            return recorder.finish(operation, .failed("no_leader"), at: time)
        }
        if !clients[index].isApplied {
            if clients[index].willBeUnknown, random(50) {
                adrift.append(operation)
                return giveUp(index, operation)
            }
            if random(options.idle) { return }
            clients[index].response = apply(operation)
            clients[index].isApplied = true
            return
        }
        if random(options.idle) { return }
        if clients[index].willBeUnknown { return giveUp(index, operation) }
        finish(index, operation)
    }

    private mutating func giveUp(_ index: Int, _ operation: Int) {
        clients[index].operation = nil
        recorder.finish(operation, .unknown("timeout"), at: time)
    }

    private mutating func apply(adrift index: Int) {
        let operation = adrift.remove(at: index)
        _ = apply(operation)
    }

    private mutating func apply(_ operation: Int) -> (HistoryOperation.Response, UInt64) {
        switch actions[operation] {
        case .get(_, .stale), .list(_, .stale):
            var old = past[Int(random.next(below: UInt64(past.count)))]
            return (old.apply(actions[operation]), old.revision)
        case .get(_, .at(let revision)), .list(_, .at(let revision)):
            guard var old = past.last(where: { $0.revision == revision.rawValue }) else {
                preconditionFailure("only what was is asked for")
            }
            return (old.apply(actions[operation]), old.revision)
        default:
            let before = store.revision
            let response = store.apply(actions[operation])
            if store.revision != before { past.append(store) }
            return (response, store.revision)
        }
    }

    private mutating func finish(_ index: Int, _ operation: Int) {
        guard let (response, revision) = clients[index].response else { preconditionFailure() }
        clients[index].operation = nil
        var seen: Revision? = Revision(revision)
        switch response {
        case .written, .incremented, .batch, .rejected: seen = nil
        case .deleted(let count, _): if count > 0 { seen = nil }
        case .transaction: if response.hasMade, !actions[operation].isRead { seen = nil }
        case .absent, .found, .items: break
        }
        recorder.finish(operation, .ok(response, at: seen), at: time)
        switch (actions[operation], response) {
        case (.get(let key, _), .found(let observed)):
            clients[index].seen[key] = (observed.value ?? [], observed.revision?.rawValue ?? 0)
        case (.put(let key, let value, _), .written(let revision, _, _)):
            clients[index].seen[key] = (value, revision?.rawValue ?? 0)
        default: break
        }
    }

    // MARK: Choosing operations

    private mutating func invoke(_ index: Int) {
        let action = action(clients[index])
        clients[index].operation = recorder.invoke(action, client: index, node: "n\(index % 3 + 1)", at: time)
        actions.append(action)
        clients[index].isApplied = false
        let isWrite = !action.isRead
        clients[index].willFail = isWrite && random(options.failed)
        clients[index].willBeUnknown = isWrite && !clients[index].willFail && random(options.unknown)
    }

    private mutating func action(_ client: Client) -> HistoryOperation.Action {
        if options.transactions > 0, random(options.transactions) {
            var draw = TransactionGenerator(options: options, random: random, values: values)
            defer { (random, values) = (draw.random, draw.values) }
            return draw.action(revision: store.revision)
        }
        let key = Array("k\(random.next(below: UInt64(options.keys)))".utf8)
        var freshness: HistoryOperation.Consistency = random(options.stale) ? .stale : .linearizable
        if options.past > 0, !options.isRegister, random(options.past) {
            freshness = .at(Revision(past[Int(random.next(below: UInt64(past.count)))].revision))
        }
        switch random.next(below: 100) {
        case 0..<35: return .get(key, freshness)
        case 35..<40 where options.usesRanges: return .list(.prefix(Array("k".utf8)), freshness)
        case 40..<42 where options.usesRanges: return .deleteRange(.prefix(Array("k".utf8)))
        case 42..<50 where options.usesIncrements: return .increment(Array("k0".utf8), by: 1)
        case 50..<56 where options.usesBatches:
            let other = Array("k\(random.next(below: UInt64(options.keys)))".utf8)
            return .batch(
                [
                    HistoryOperation.Put(key: key, value: value()),
                    HistoryOperation.Put(key: other, value: value()),
                ],
                createOnly: random(40))
        case 56..<64: return .delete(key, if: condition(client, key), mustExist: random(20))
        case 64..<80: return .put(key, value: value(), if: condition(client, key) ?? .absent)
        default: return .put(key, value: value())
        }
    }

    private mutating func condition(_ client: Client, _ key: [UInt8]) -> HistoryOperation.Condition? {
        switch random.next(below: 4) {
        case 0: return .absent
        case 1: return .exists
        case 2: return nil
        default:
            guard let seen = client.seen[key] else { return nil }
            return options.isRegister ? .value(seen.value) : .revision(Revision(seen.revision))
        }
    }

    private mutating func value() -> [UInt8] {
        values += 1
        return Array("\(options.isUnique ? UInt64(values) : random.next(below: 4))".utf8)
    }

    private mutating func random(_ percent: Int) -> Bool { random.next(below: 100) < UInt64(percent) }
}

extension History {
    /// The same history with only values reported, as by a plain register.
    var withoutRevisions: History {
        History(
            operations.map { operation in
                var operation = operation
                if case .ok(let response, _) = operation.outcome {
                    operation.outcome = .ok(response.withoutRevisions.withoutVersions)
                }
                return operation
            }, isExclusive: isExclusive)
    }
}

extension HistoryOperation.Response {
    var withoutVersions: HistoryOperation.Response {
        switch self {
        case .found(let observed): .found(HistoryOperation.ObservedValue(value: observed.value))
        case .items(let items):
            .items(
                items.map {
                    HistoryOperation.Item(
                        key: $0.key, HistoryOperation.ObservedValue(value: $0.observed.value))
                })
        case .written: .written()
        case .incremented(let sum, _, _): .incremented(sum)
        case .transaction(let response, let revision):
            .transaction(
                HistoryOperation.TransactionResponse(
                    succeeded: response.succeeded, results: response.results.map(\.withoutVersions)),
                revision: revision)
        default: self
        }
    }
}

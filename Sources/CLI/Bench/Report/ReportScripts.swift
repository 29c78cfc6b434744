import JSON
import Platform
import Primitives

/// Reads or writes random keys, and checks that a read's response is large enough to hold its values.
final class KeyScript: RequestScript {
    static let rangeSize = 100

    private let operation: BenchOperation
    private let api: any StoreAPI
    private let data: Dataset
    private let keys: Int
    private var random = SeededRandom(seed: Entropy.seed())
    private var expectedValues: [Int]

    init(_ operation: BenchOperation, on cluster: MeasuredCluster, connections: Int) {
        (self.operation, api, data, keys) = (operation, cluster.api, cluster.data, cluster.loadedKeys)
        expectedValues = Array(repeating: 0, count: connections)
    }

    var name: String { operation.rawValue }

    func start(on connection: BenchConnection, number: Int) {
        let isPut = operation == .put || operation == .mixed && pick(below: 10) == 0
        let width = operation == .range ? Self.rangeSize : 1
        let first = pick(below: keys - width + 1)
        expectedValues[number] = isPut ? 0 : width
        if isPut {
            connection.enqueue(api.put(data.key(first), data.values[pick(below: data.values.count)]))
        } else if operation == .range {
            // With a limit instead of an end, etcd would count all the keys that follow.
            connection.enqueue(api.range(from: data.key(first), to: data.key(first + width)))
        } else {
            connection.enqueue(api.get(data.key(first), isStale: operation == .stale))
        }
    }

    func handleResponse(on connection: BenchConnection, number: Int) -> ScriptOutcome {
        connection.body.count >= expectedValues[number] * data.values[0].count
            ? .succeeded : .failed("a read returned too few keys")
    }

    private func pick(below limit: Int) -> Int { Int(random.next(below: UInt64(limit))) }
}

/// Compare-and-swap without contention: each connection has its own key, so every swap must apply.
final class SwapScript: RequestScript {
    let name = "compare-and-swap"
    private let api: any StoreAPI
    private let value: [UInt8]
    private var keys: [(name: String, revision: UInt64)]

    init(on cluster: MeasuredCluster, connections: Int) {
        (api, value) = (cluster.api, cluster.data.values[0])
        keys = (0..<connections).map { _ in (cluster.unusedKey(), 0) }
    }

    func start(on connection: BenchConnection, number: Int) {
        connection.enqueue(api.swap(keys[number].name, value, revision: keys[number].revision))
    }

    func handleResponse(on connection: BenchConnection, number: Int) -> ScriptOutcome {
        guard let revision = api.swappedRevision(connection) else { return .failed("a swap did not apply") }
        keys[number].revision = revision
        return .succeeded
    }
}

/// Each connection is a worker that claims one task and then completes it.
final class TaskScript: FiniteScript {
    let name = "claiming tasks"
    let count: Int
    private let kind: String
    private var completing: Set<Int> = []

    init(count: Int, kind: String) { (self.count, self.kind) = (count, kind) }

    func start(on connection: BenchConnection, number: Int) {
        connection.enqueue(BenchRequest(path: "/tasks/claim?worker=\(kind)-\(number)&kinds=\(kind)"))
    }

    func handleResponse(on connection: BenchConnection, number: Int) -> ScriptOutcome {
        if completing.remove(number) != nil { return .succeeded }
        guard let task = try? JSONValue(parsing: connection.body), let id = task["id"]?.string,
            let token = task["token"]?.unsigned
        else { return .failed("a claim returned no task") }
        completing.insert(number)
        connection.enqueue(BenchRequest(path: "/tasks/\(id)/complete?token=\(token)"))
        return .continued
    }
}

/// Sends one request for each batch of a range of numbers.
final class BatchScript: FiniteScript {
    let name: String
    let count: Int
    private let size: Int
    private let request: (Range<Int>) -> BenchRequest
    private var rest: Range<Int>

    init(_ name: String, _ numbers: Range<Int>, size: Int, request: @escaping (Range<Int>) -> BenchRequest) {
        (self.name, rest, self.size, self.request) = (name, numbers, size, request)
        count = (numbers.count + size - 1) / size
    }

    func start(on connection: BenchConnection, number: Int) {
        connection.enqueue(request(rest.prefix(size)))
        rest = rest.dropFirst(size)
    }
}

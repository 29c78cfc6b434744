import Linearizability
import Primitives

/// Builds a history explicitly, one operation per call, with small integer times.
struct Script {
    private(set) var operations: [HistoryOperation] = []
    var isExclusive = false

    var history: History { History(operations, isExclusive: isExclusive) }

    /// Adds an operation that spans `times`.
    @discardableResult
    mutating func add(
        _ client: Int, _ times: ClosedRange<Int64>, _ action: HistoryOperation.Action,
        _ outcome: HistoryOperation.Outcome
    ) -> Int {
        operations.append(
            HistoryOperation(
                id: operations.count, client: client, action: action, invoked: times.lowerBound,
                returned: times.upperBound, outcome: outcome))
        return operations.count - 1
    }

    @discardableResult
    mutating func put(
        _ client: Int, _ times: ClosedRange<Int64>, _ key: String, _ value: String, _ revision: UInt64? = nil,
        version: UInt64? = nil, if condition: HistoryOperation.Condition? = nil
    ) -> Int {
        add(
            client, times, .put(bytes(key), value: bytes(value), if: condition),
            .ok(.written(revision: revision.map { Revision($0) }, version: version)))
    }

    /// Adds a read that found `value`, or found no key if it is nil.
    @discardableResult
    mutating func get(
        _ client: Int, _ times: ClosedRange<Int64>, _ key: String, _ value: String?,
        _ revision: UInt64? = nil,
        at store: UInt64? = nil, _ freshness: HistoryOperation.Consistency = .linearizable
    ) -> Int {
        let observed = value.map {
            HistoryOperation.ObservedValue(value: bytes($0), revision: revision.map { Revision($0) })
        }
        return add(
            client, times, .get(bytes(key), freshness),
            .ok(observed.map { .found($0) } ?? .absent, at: store.map { Revision($0) }))
    }
}

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// Records client operations and their responses as they happen.
///
/// Timestamps are made strictly increasing, by adding nanoseconds if necessary, so the history preserves the
/// order of the calls. Threads share one recorder under a lock. Each thread must record an invocation before
/// sending the request and a return after receiving the response.
public struct HistoryRecorder: Sendable {
    /// The number of operations so far.
    public var count: Int { operations.count }

    private var operations: [HistoryOperation] = []
    private var last: Int64 = .min
    private let isExclusive: Bool

    /// Starts an empty history; see ``History/isExclusive``.
    public init(isExclusive: Bool) { self.isExclusive = isExclusive }

    /// Records that a client is sending a request, and returns the operation's id.
    public mutating func invoke(
        _ action: HistoryOperation.Action, client: Int, node: String? = nil, at time: Int64
    ) -> Int {
        let id = operations.count
        operations.append(
            HistoryOperation(
                id: id, client: client, node: node, action: action, invoked: tick(time), returned: nil,
                outcome: .unknown("")))
        return id
    }

    /// Records an operation's outcome.
    public mutating func finish(_ id: Int, _ outcome: HistoryOperation.Outcome, at time: Int64) {
        operations[id].returned = tick(time)
        operations[id].outcome = outcome
    }

    /// Records that the operation went to a different node than first planned.
    public mutating func record(node: String, of id: Int) { operations[id].node = node }

    /// The history so far. Operations that have not returned have an unknown outcome.
    public var history: History { History(operations, isExclusive: isExclusive) }

    private mutating func tick(_ time: Int64) -> Int64 {
        last = max(time, last == .min ? .min : last + 1)
        return last
    }
}

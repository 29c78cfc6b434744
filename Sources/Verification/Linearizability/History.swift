public import Primitives

/// The requests that clients sent to a store, and the responses.
///
/// All keys are initially absent.
public struct History: Sendable, Equatable {
    /// The operations in invocation order. Their ids are unique.
    public private(set) var operations: [HistoryOperation]
    /// Whether the recorded clients were the store's only writers, so that every revision belongs to a
    /// recorded write.
    public var isExclusive: Bool
    /// The store's revision before the first operation.
    public var startRevision: Revision

    /// Creates a history from operations in any order. Traps on a duplicate id.
    public init(
        _ operations: [HistoryOperation], isExclusive: Bool = false, startRevision: Revision = Revision(1)
    ) {
        self.operations = operations.sorted { ($0.invoked, $0.id) < ($1.invoked, $1.id) }
        self.isExclusive = isExclusive
        self.startRevision = startRevision
        precondition(Set(operations.map(\.id)).count == operations.count, "duplicate operation id")
    }

    /// Returns a copy of the history with different operations.
    func with(_ operations: [HistoryOperation]) -> History {
        History(operations, isExclusive: isExclusive, startRevision: startRevision)
    }
}

/// One operation of one client.
public struct HistoryOperation: Sendable, Equatable {
    /// An identifier that is unique within the history.
    public var id: Int
    /// The client. It has one operation in flight at a time, apart from those with unknown outcomes.
    public var client: Int
    /// The node that received the request, if recorded.
    public var node: String?
    /// The request.
    public var action: Action
    /// When the request was sent, in nanoseconds from an origin that all operations share.
    public var invoked: Int64
    /// When the response arrived. If the outcome is unknown, this is when the client gave up waiting, or nil
    /// if the client never gave up.
    public var returned: Int64?
    /// The operation's outcome.
    public var outcome: Outcome

    /// Creates an operation.
    public init(
        id: Int, client: Int, node: String? = nil, action: Action, invoked: Int64, returned: Int64?,
        outcome: Outcome
    ) {
        self.id = id
        self.client = client
        self.node = node
        self.action = action
        self.invoked = invoked
        self.returned = returned
        self.outcome = outcome
    }

    /// The outcome of an operation.
    public enum Outcome: Sendable, Equatable {
        /// The store responded. `at` is the store revision that the response reflects, if known exactly. A
        /// write that changed the store reports its revision in the response instead.
        case ok(Response, at: Revision? = nil)
        /// The operation was not applied and never will be. Corresponds to `applied: no` in an error.
        case failed(String)
        /// The operation may be applied at any later time, or never.
        case unknown(String)
    }
}

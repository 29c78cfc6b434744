public import Primitives
public import Store

/// A client's request to a node.
public enum ClientAction: Sendable, Equatable {
    /// A write; `forwards` is whether it may be forwarded to another node.
    case write(Store.Operation, forwards: Bool)
    /// A linearizable or stale read of one key.
    case get([UInt8], isStale: Bool)
    /// A linearizable or stale read of the first keys in a range.
    case range(KeyRange, limit: Int, isStale: Bool)
    /// A linearizable evaluation of a dry-run or read-only transaction.
    case evaluate(Transaction)

    /// Whether the request can change the state.
    public var isWrite: Bool { if case .write = self { true } else { false } }
    /// Whether the request compacts the store's revision history.
    var isCompaction: Bool { if case .write(.compact, _) = self { true } else { false } }
}

/// The result that a client received.
public enum ClientOutcome: Sendable, Equatable {
    /// The store's outcome of a write.
    case written(Outcome)
    /// A key's value, and the revision of the state it was read from.
    case item(Item?, at: Revision)
    /// The values of a range, whether there are more, and the revision of the state they were read from.
    case items([Item], more: Bool, at: Revision)
    /// The outcome that a transaction would have, and the revision of the state.
    case evaluated(Outcome, at: Revision)
    /// The request was not applied, and never will be.
    case refused(String)
    /// The request may or may not have been applied, or may be applied later.
    case unknown(String)

    /// Whether the request definitely had no effect.
    public var isRefused: Bool { if case .refused = self { true } else { false } }
}

/// A client operation and its outcome.
public struct OperationRecord: Sendable {
    /// The operation's number, from 0.
    public let number: Int
    /// The number of the client.
    public let client: Int
    /// The node that the request was sent to.
    public let node: Int
    /// The request.
    public let action: ClientAction
    /// The time when the client sent the request.
    public let invoked: Instant
    /// The time when the operation returned; nil while it is pending.
    public internal(set) var returned: Instant?
    /// The outcome; nil while the operation is pending.
    public internal(set) var outcome: ClientOutcome?

    /// The request timeout on the node, if it differs from the client's usual timeout.
    var timeout: Instant.TimeAmount?
    /// The start count of the node's process when it received the request; 0 if the request has not arrived.
    var incarnation = 0
    /// The node's response, while it is in flight to the client.
    var response: ClientOutcome?
    var idempotencyKey: IdempotencyKey?
    /// The request id under which the operation was proposed.
    var requestID = RequestID.none
    /// The request whose outcome the client waits for, while it is queued in the state machine (for a lock,
    /// for example). If the client sent a retry, this is the original request.
    var awaitedRequest = RequestID.none
}

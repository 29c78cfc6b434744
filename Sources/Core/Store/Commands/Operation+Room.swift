import Primitives

// Which commands need room. Nothing here changes what a command does: the state never refuses one for want of
// memory or disk, since that differs from node to node. Who takes writes decides, before they are proposed.

extension Operation {
    /// Whether it adds to what is stored. Nothing that deletes does, nor what ends, hands back or finishes
    /// something, nor what keeps alive what is there: these must go on when there is no room.
    public var needsRoom: Bool {
        switch self {
        case .put, .increment, .batch, .leasedPut: true
        case .delete, .deleteRange, .compact: false
        case .transaction(let transaction): transaction.needsRoom
        case .coordinate(let command): command.needsRoom
        case .fenced(_, let operation), .typed(_, let operation): operation.needsRoom
        }
    }
}

extension Command {
    /// Whether an encoded command adds to what is stored; so does what can't be read.
    public static func needsRoom(encoded payload: [UInt8]) -> Bool {
        (try? Command(decoding: payload))?.operation.needsRoom ?? true
    }
}

extension Transaction {
    fileprivate var needsRoom: Bool {
        (then + (otherwise ?? [])).contains { step in
            switch step {
            case .put, .increment, .enqueue, .leasedPut: true
            case .delete, .deleteRange, .get, .list, .acknowledge: false
            case .transaction(let nested): nested.needsRoom
            }
        }
    }
}

extension CoordinationCommand {
    fileprivate var needsRoom: Bool {
        switch self {
        case .timers, .abandon, .history, .cancel, .agree: false
        case .announce: true
        case .act(let action): type(of: action.value).needsRoom
        }
    }
}

// MARK: - The reserve

extension Operation {
    /// About the bytes that the operation adds to the state.
    package var storedBytes: Int {
        switch self {
        case .coordinate(.act(let action)): return action.value.storedBytes
        case .coordinate(let command): return command.estimatedRowBytes
        case .fenced(_, let operation): return operation.storedBytes
        default: return payloadCount
        }
    }
}

extension CoordinationCommand {
    /// Its encoded size, plus the overhead of the few rows that a command creates.
    var estimatedRowBytes: Int {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.count + 4 * RowFootprint.rowOverhead
    }
}

extension Keyspace {
    /// Whether an operation that needs no room can still make the state grow. Such operations finish work, so
    /// they go on when memory is full, but only until the memory that a node keeps free runs out too.
    package func usesReserve(_ operation: Operation) -> Bool {
        switch operation {
        case .fenced(_, let operation): usesReserve(operation)
        case .coordinate(.act(let action)): action.value.usesReserve(in: self)
        // With a budget, a new record of a cache evicts an old one.
        case .coordinate(.cancel): !coordination.budget.isSet
        default: false
        }
    }
}

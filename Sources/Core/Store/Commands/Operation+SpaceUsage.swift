import Primitives

// Classifies commands by whether they consume memory and disk space. The node that receives a write uses this
// to reject it before proposing it. The state machine cannot make that check, because free space differs
// between nodes.

extension Operation {
    /// Whether the operation adds to the stored data. Operations that delete, release, finish or renew
    /// something do not count, because they must keep working when space runs out.
    public var consumesSpace: Bool {
        switch self {
        case .put, .increment, .batch, .leasedPut: true
        case .delete, .deleteRange, .compact: false
        case .transaction(let transaction): transaction.consumesSpace
        case .coordinate(let command): command.consumesSpace
        case .fenced(_, let operation), .typed(_, let operation): operation.consumesSpace
        }
    }
}

extension Command {
    /// Returns whether an encoded command adds to the stored data. True if it cannot be decoded.
    public static func consumesSpace(encoded payload: [UInt8]) -> Bool {
        (try? Command(decoding: payload))?.operation.consumesSpace ?? true
    }
}

extension Transaction {
    fileprivate var consumesSpace: Bool {
        (then + (otherwise ?? [])).contains { step in
            switch step {
            case .put, .increment, .enqueue, .leasedPut: true
            case .delete, .deleteRange, .get, .list, .acknowledge: false
            case .topic(let step): step.storedBytes > 0
            case .participant(let step): step.storedBytes > 0 && step.consumed.isEmpty
            case .transaction(let nested): nested.consumesSpace
            }
        }
    }
}

extension CoordinationCommand {
    fileprivate var consumesSpace: Bool {
        switch self {
        case .timers, .abandon, .history, .cancel, .agree: false
        case .announce: true
        case .conditional(_, let command): command.consumesSpace
        case .act(let action): action.value.consumesSpace
        }
    }
}

// MARK: - Memory reserve

extension Operation {
    /// The approximate number of bytes that the operation adds to the state.
    package var storedBytes: Int {
        switch self {
        case .coordinate(.act(let action)): return action.value.storedBytes
        case .coordinate(let command): return command.estimatedRowBytes
        case .fenced(_, let operation): return operation.storedBytes
        default: return payloadSize
        }
    }
}

extension CoordinationCommand {
    /// The command's encoded size, plus the overhead of the few rows that a command creates.
    var estimatedRowBytes: Int {
        var writer = ByteWriter(capacity: 120)
        encode(into: &writer)
        return writer.count + 4 * RowFootprint.rowOverhead
    }
}

extension Keyspace {
    /// Returns whether an operation can grow the state although its `consumesSpace` is false, as completing a
    /// task with a result can. A node that is low on memory still accepts such operations until its memory
    /// reserve is used up.
    package func usesReserve(_ operation: Operation) -> Bool {
        switch operation {
        case .fenced(_, let operation): usesReserve(operation)
        case .coordinate(.conditional(_, let command)): usesReserve(.coordinate(command))
        case .coordinate(.act(let action)): action.value.usesReserve(in: self)
        case .transaction(let transaction): transaction.participantStep?.growth(in: self) ?? 0 > 0
        // A cancellation stores a record. If a cache budget (a memory limit for such records) is set, the new
        // record evicts an older one, so the state does not grow.
        case .coordinate(.cancel): !coordination.budget.isSet
        default: false
        }
    }
}

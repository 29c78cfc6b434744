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
        case .lease(let command): if case .grant = command { true } else { false }
        case .act(let action): type(of: action.value).needsRoom
        case .seat(let command):
            switch command {
            case .acquire, .configure: true
            case .release, .renew, .proclaim, .clear: false
            }
        case .task(let command):
            switch command {
            case .add, .addMany, .schedule: true
            case .claim, .heartbeat, .progress, .complete, .fail, .release, .cancel, .register, .remove,
                .unschedule:
                false
            }
        case .job(let command): if case .begin = command { true } else { false }
        case .participant(let command): if case .send = command { true } else { false }
        }
    }
}

// MARK: - The reserve

extension Operation {
    /// About the bytes that the operation adds to the state.
    package var storedBytes: Int {
        switch self {
        case .coordinate(.participant(.send(let letter))):
            // Each recipient gets a copy.
            return letter.to.count * (letter.body.count + letter.context.count + 4 * RowFootprint.rowOverhead)
        case .coordinate(let command):
            var writer = ByteWriter()
            command.encode(into: &writer)
            return writer.count + 4 * RowFootprint.rowOverhead
        case .fenced(_, let operation): return operation.storedBytes
        default: return payloadCount
        }
    }
}

extension Keyspace {
    /// Whether an operation that needs no room can still make the state grow. Such operations finish work, so
    /// they go on when memory is full, but only until the memory that a node keeps free runs out too.
    package func usesReserve(_ operation: Operation) -> Bool {
        switch operation {
        case .fenced(_, let operation): usesReserve(operation)
        case .coordinate(let command): usesReserve(command)
        default: false
        }
    }

    private func usesReserve(_ command: CoordinationCommand) -> Bool {
        // With a budget, a new record of a cache evicts an old one.
        let isUnbounded = !coordination.budget.isSet
        return switch command {
        case .task(.claim), .task(.progress), .job(.claim), .job(.complete), .seat(.proclaim): true
        case .task(.fail(_, _, let reason, _)): !reason.isEmpty
        case .task(.complete(_, _, let result)): isUnbounded && !result.isEmpty
        case .task(.register(let name, _, _, _)): worker(name) == nil
        case .participant(.register(let name, _, _, _)): participant(name) == nil
        case .cancel: isUnbounded
        case .act(let action): action.value is ReceiveMessages
        default: false
        }
    }
}

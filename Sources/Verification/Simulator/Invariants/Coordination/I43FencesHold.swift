import Consensus
import NodeCore
import Primitives
import Store

/// A fenced command is applied if all its tokens are held at its position in the log, and otherwise changes
/// nothing. So a delayed write with an old token never takes effect after the lock has changed hands, and the
/// current holder's writes are never rejected. ``LocksMatchModel`` checks the holders themselves.
final class FencesHold: Invariant {
    static let name = "I43"
    static let promise =
        "A fenced command is applied if and only if all its tokens are current at that point in the log."
    let facts: FactKinds = [.grown, .returned]

    private typealias Tokens = [SeatName: [UInt64]]
    /// Each change to the set of held tokens, with the index of the entry that made it.
    private var held: [(index: LogIndex, tokens: Tokens)] = []
    /// The newest token of each exclusively held lock.
    private var alone: [SeatName: UInt64] = [:]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .grown(_, let from, let upTo):
            try chronicle.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                try judge(applied, ghost, before: chronicle.store.state(at: index.previous), index)
            }
        case .returned(let operation):
            guard case .write(.fenced(let fences, _), _) = operation.action,
                let index = chronicle.requests[operation.requestID]
            else { return }
            try judge(operation, fences, index)
        default: break
        }
    }

    /// Checks the next coordination entry.
    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, before: Fingerprint?, _ index: LogIndex
    ) throws(Violation) {
        try judge(applied, ghost.fences, before, index)
        var tokens: Tokens = [:]
        for seat in ghost.seats where !seat.holders.isEmpty {
            let name = seat.state.seat
            tokens[name] = seat.holders.map(\.token)
            if name.kind != .semaphore, let holder = seat.holders.first, holder.mode == .write {
                alone[name] = max(alone[name] ?? 0, holder.token)
            }
        }
        if tokens != held.last?.tokens ?? [:] { held.append((index, tokens)) }
    }

    private func judge(
        _ applied: StoreGhost.Applied, _ fences: [Fence], _ before: Fingerprint?, _ index: LogIndex
    ) throws(Violation) {
        let tokens = held.last?.tokens ?? [:]
        if case .refused(.fenceStale(let fence, let current))? = applied.outcome {
            try demand(
                fences.contains(fence),
                "entry \(index) is rejected because of \(fence), which it does not carry")
            try demand(
                !Self.isHeld(fence, tokens),
                "entry \(index) is rejected because of \(fence), which is current")
            try demand(
                current == tokens[fence.seat]?.min(),
                "entry \(index) is rejected with \(current.map { "\($0)" } ?? "nobody") as the holder "
                    + "of \(fence.seat), but the holders are \(tokens[fence.seat] ?? [])")
            return try demand(
                before.map { $0.revision == applied.state.revision && $0.count == applied.state.count }
                    ?? true,
                "entry \(index) is rejected by its fence but changes keys")
        }
        guard applied.ownOutcome != nil else { return }
        for fence in fences {
            try demand(
                Self.isHeld(fence, tokens),
                "entry \(index) is applied with \(fence), but the held tokens are "
                    + "\(tokens[fence.seat] ?? [])")
            try demand(
                alone[fence.seat].map { fence.token >= $0 } ?? true,
                "entry \(index) is applied with \(fence), but a newer token has been issued")
        }
    }

    /// Checks the client's response to a fenced request, which also detects a fence dropped on the way to the
    /// log.
    private func judge(
        _ operation: OperationRecord, _ fences: [Fence], _ index: LogIndex
    ) throws(Violation) {
        guard case .written(let outcome)? = operation.outcome, outcome.hasBeenCarriedOut else { return }
        let tokens = held.last { $0.index < index }?.tokens ?? [:]
        for fence in fences {
            try demand(
                Self.isHeld(fence, tokens),
                "operation \(operation.number) was applied at \(index) with \(fence), but the held "
                    + "tokens were \(tokens[fence.seat] ?? [])")
        }
    }

    private static func isHeld(_ fence: Fence, _ tokens: Tokens) -> Bool {
        tokens[fence.seat]?.contains(fence.token) ?? false
    }
}

extension Outcome {
    /// Whether the command itself was applied, rather than rejected or replayed.
    fileprivate var hasBeenCarriedOut: Bool {
        switch self {
        case .refused, .replayed: false
        default: true
        }
    }
}

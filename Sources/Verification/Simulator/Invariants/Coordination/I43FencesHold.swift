import Consensus
import Primitives
import Replication
import Store

/// A command with fencing tokens is applied only if all the tokens are current at its position in the log;
/// otherwise it changes nothing. So a former holder's delayed write never takes effect, and the current
/// holder's writes are never rejected. ``LocksMatchModel`` checks who holds each lock.
final class FencesHold: Invariant {
    static let name = "I43"
    static let summary =
        """
        A command that carries fencing tokens is applied if and only if all of those tokens are current at \
        its position in the log.
        """
    let eventKinds: SimulationEventKinds = [.firstCommitted, .returned]

    private typealias Tokens = [LockID: [UInt64]]
    /// Each change to the set of held tokens, with the index of the entry that made it.
    private var held: [(index: LogIndex, tokens: Tokens)] = []
    /// The newest token of each exclusively held lock.
    private var exclusiveTokens: [LockID: UInt64] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .firstCommitted(_, let from, let upTo):
            try observations.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                try check(applied, ghost, before: observations.store.state(at: index.previous), index)
            }
        case .returned(let operation):
            guard case .write(.fenced(let fences, _), _) = operation.action,
                let index = observations.requests[operation.requestID]
            else { return }
            try check(operation, fences, index)
        default: break
        }
    }

    /// Checks the next coordination entry.
    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, before: Fingerprint?, _ index: LogIndex
    ) throws(Violation) {
        try check(applied, ghost.fences, before, index)
        var tokens: Tokens = [:]
        for lock in ghost.locks where !lock.holders.isEmpty {
            let name = lock.state.lock
            tokens[name] = lock.holders.map(\.token)
            if name.kind != .semaphore, let holder = lock.holders.first, holder.mode == .write {
                exclusiveTokens[name] = max(exclusiveTokens[name] ?? 0, holder.token)
            }
        }
        if tokens != held.last?.tokens ?? [:] { held.append((index, tokens)) }
    }

    private func check(
        _ applied: StoreGhost.Applied, _ fences: [Fence], _ before: Fingerprint?, _ index: LogIndex
    ) throws(Violation) {
        let tokens = held.last?.tokens ?? [:]
        if case .rejected(.fenceStale(let fence, let current))? = applied.outcome {
            try require(
                fences.contains(fence),
                """
                entry \(index) is rejected for the stale fencing token \(fence), but its command does not \
                carry that token
                """
            )
            try require(
                !Self.isHeld(fence, tokens),
                "entry \(index) is rejected for the stale fencing token \(fence), but that token is current")
            try require(
                current == tokens[fence.lock]?.min(),
                "entry \(index) is rejected with \(current.map { "\($0)" } ?? "nobody") as the holder "
                    + "of \(fence.lock), but the holders are \(tokens[fence.lock] ?? [])")
            return try require(
                before.map { $0.revision == applied.state.revision && $0.count == applied.state.count }
                    ?? true,
                "entry \(index) is rejected for a stale fencing token but still changes keys")
        }
        guard applied.ownOutcome != nil else { return }
        for fence in fences {
            try require(
                Self.isHeld(fence, tokens),
                "entry \(index) is applied with fencing token \(fence), but the lock is held with "
                    + "tokens \(tokens[fence.lock] ?? [])")
            try require(
                exclusiveTokens[fence.lock].map { fence.token >= $0 } ?? true,
                "entry \(index) is applied with fencing token \(fence), but a newer token has been issued")
        }
    }

    /// Checks the response that a client got to a request with fencing tokens. This also detects a token that
    /// was dropped before the request reached the log.
    private func check(
        _ operation: OperationRecord, _ fences: [Fence], _ index: LogIndex
    ) throws(Violation) {
        guard case .written(let outcome)? = operation.outcome, outcome.wasApplied else { return }
        let tokens = held.last { $0.index < index }?.tokens ?? [:]
        for fence in fences {
            try require(
                Self.isHeld(fence, tokens),
                "operation \(operation.number) was applied at index \(index) with fencing token "
                    + "\(fence), but the lock was held with tokens \(tokens[fence.lock] ?? [])")
        }
    }

    private static func isHeld(_ fence: Fence, _ tokens: Tokens) -> Bool {
        tokens[fence.lock]?.contains(fence.token) ?? false
    }
}

extension Outcome {
    /// Whether the command itself was applied, rather than rejected or replayed.
    fileprivate var wasApplied: Bool {
        switch self {
        case .rejected, .replayed: false
        default: true
        }
    }
}

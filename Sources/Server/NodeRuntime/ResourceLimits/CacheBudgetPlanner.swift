import Primitives
import Store

/// Decides which memory budget the leader proposes for the replicated caches. The budget follows the smallest
/// memory limit among the members, because every member stores the whole state.
struct CacheBudgetPlanner {
    /// The header in which a node sends its memory limit to its peers, in bytes.
    static let header = "Parley-Memory-Limit"
    /// The minimum time between proposals. It is usually long enough for the previous proposal to be applied.
    static let interval = Instant.TimeAmount.milliseconds(200)

    private let ownLimit: Int
    private var peerLimits: [NodeID: Int] = [:]
    private var nextProposal = Instant.zero

    init(ownLimit: Int) { self.ownLimit = ownLimit }

    /// Records the value of a peer's ``header``; nil if it sent none.
    mutating func record(limit text: String?, of peer: NodeID) {
        peerLimits[peer] = text.flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil }
    }

    /// Returns the cache budget to propose now, or nil if no proposal is needed.
    mutating func proposal(
        for state: borrowing Keyspace, peers: [NodeID], isMemoryFull: Bool, at now: Instant
    ) -> CacheBudget? {
        guard now >= nextProposal, state.agreedLevel >= .cacheBudget else { return nil }
        let current = state.coordination.budget
        // For a member that has not reported its memory limit yet, assume the limit behind the current
        // budget, because that member may be the one that determined it.
        let assumed = current.isSet ? current.memoryLimit : .max
        let limit = peers.map { peerLimits[$0] ?? assumed }.reduce(ownLimit, min)
        let isChanged = limit != current.memoryLimit || isMemoryFull != current.isMemoryFull
        guard isChanged || state.coordination.hasExcessOutcomes else { return nil }
        nextProposal = now + Self.interval
        guard isChanged else { return current }
        let budget = CacheBudget(memoryLimit: limit)
        return isMemoryFull ? budget.frozen(at: state.memoryUsage) : budget
    }
}

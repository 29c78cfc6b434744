import Primitives
import Store

/// Decides which memory budget the leader proposes for the replicated caches. The budget follows the smallest
/// memory limit among the members, because every member stores the whole state.
struct CacheBudgetPlanner {
    /// The header in which a node sends its memory limit to its peers, in bytes.
    static let header = "Parley-Memory-Limit"
    /// The minimum time between proposals. It is usually long enough for the previous proposal to be applied.
    static let interval = Instant.TimeAmount.milliseconds(200)

    /// The fewest request outcomes that a group keeps.
    static let minOutcomes: Int = 2_048
    /// The size of idempotency records below which full disks evict none.
    private static let minRecordBytes: Int = 512 << 10

    private let ownLimit: Int
    private var peerLimits: [NodeID: Int] = [:]
    private var nextProposal = Instant.zero
    private var nextTrim: Instant = .zero

    init(ownLimit: Int) { self.ownLimit = ownLimit }

    /// Records the value of a peer's ``header``; nil if it sent none.
    mutating func record(limit text: String?, of peer: NodeID) {
        peerLimits[peer] = text.flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil }
    }

    /// Takes the peers' limits from the planner that has recorded them.
    mutating func adoptLimits(of other: CacheBudgetPlanner) { peerLimits = other.peerLimits }

    /// Returns the cache budget to propose now, or nil if no proposal is needed.
    mutating func proposal(
        for state: Keyspace, peers: [NodeID], isMemoryFull: Bool, areDisksFull: Bool = false,
        divisor: Int = 1, at now: Instant
    ) -> CacheBudget? {
        guard now >= nextProposal else { return nil }
        let current = state.coordination.budget
        // For a member that has not reported its memory limit yet, assume the limit behind the current
        // budget, because that member may be the one that determined it.
        let assumed = current.isSet ? current.memoryLimit : .max
        let limit = peers.map { peerLimits[$0] ?? assumed }.reduce(ownLimit, min)
        var budget: CacheBudget = CacheBudget(
            memoryLimit: limit, divisor: max(divisor, limit / state.sizeLimit.cacheBase))
        // Idempotency records outlive deleted keys, and could keep the disks full for a day.
        let records: Int = areDisksFull ? state.memoryUsage[.idempotencyRecords] : 0
        if records > max(Self.minRecordBytes, state.stateBytes / 2) {
            budget.idempotencyRecords = min(budget.idempotencyRecords, records / 2)
        }
        let hasOtherShare: Bool =
            isMemoryFull ? current.idempotencyRecords > budget.idempotencyRecords : current != budget
        let isChanged = limit != current.memoryLimit || isMemoryFull != current.isMemoryFull || hasOtherShare
        guard isChanged || state.coordination.hasExcessOutcomes else { return nil }
        nextProposal = now + Self.interval
        guard isChanged else { return current }
        return isMemoryFull ? budget.frozen(at: state.memoryUsage) : budget
    }

    /// Returns the command to propose if a group's request outcomes exceed its share of a sixteenth of the
    /// memory limit.
    mutating func outcomeTrim(for state: Keyspace, divisor: Int, at now: Instant)
        -> TrimRequestOutcomes?
    {
        guard divisor > 1, now >= nextTrim, state.coordination.budget.isSet else { return nil }
        let bytes: Int = state.coordination.budget.memoryLimit / 16 / divisor
        let count: Int = max(Self.minOutcomes, bytes / MemoryLayout<RequestRecord>.stride)
        guard state.requestOutcomeCount > count + count / 4 else { return nil }
        nextTrim = now + Self.interval
        return TrimRequestOutcomes { $0.count = UInt64(count) }
    }
}

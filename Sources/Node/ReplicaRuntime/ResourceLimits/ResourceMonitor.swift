import NodeServices
import NodeSettings
package import Primitives

/// Tracks the memory and disk space of this node and its peers.
package struct ResourceMonitor {
    /// The time between checks.
    static let checkInterval = Instant.TimeAmount.milliseconds(100)
    /// The time between checks on an idle node.
    package static let idleCheckInterval = Instant.TimeAmount.milliseconds(500)
    /// How long a peer's report stays valid.
    static let reportTTL = Instant.TimeAmount.seconds(2)

    /// The smallest allowance with which writes are accepted.
    private static let minAllowance: Int = 1 << 20

    let budget: MemoryBudget
    /// The memory of this replica's namespace relative to the node's largest, from 0 to 1.
    var relativeSize: Double = 1
    /// Whether the namespace is so small that it accepts writes however full the node is.
    var isGuaranteed: Bool = false
    /// The group's share of the budgets at the last check.
    var checkedDivisor: Int = 0
    /// The memory in use at the last check.
    var used = 0
    var nextCheck = Instant.zero
    var nextIdleCheck = Instant.zero
    /// The applied index at the last check.
    var checkedIndex = LogIndex.zero
    /// The earliest time for a check ahead of schedule, to renew a small write allowance; `.never` while the
    /// allowance is large.
    var earlyCheck = Instant.never
    /// This node's own memory and disk pressure.
    var memoryPressure: ResourcePressure?
    var diskPressure: ResourcePressure?
    /// Why the cluster rejects writes that add data, as far as this node knows.
    var clusterPressure: ResourcePressure?
    /// The resource pressure that peers have reported, and when each report expires.
    private var peerReports: [NodeID: (shortage: ResourcePressure, until: Instant)] = [:]

    /// The largest size of the state since free heap memory was last returned to the kernel.
    var peakStateSinceTrim = 0
    var nextTrim = Instant.zero
    /// The earliest time of a trim that is needed to keep accepting writes.
    var nextUrgentTrim = Instant.zero
    /// The lowest overhead since free heap memory was last returned to the kernel.
    var minOverheadSinceTrim = 0
    /// The memory in use when the current checkpoint started.
    var usedAtFreeze = 0
    /// The largest size that the states of all replicas together have ever had.
    var peakState = 0
    /// Derives the budget of the replicated caches.
    var planner: CacheBudgetPlanner
    /// The size of the state being checkpointed; nil if no checkpoint is in progress.
    var frozenState: Int?
    /// Whether another checkpoint should follow the one that is being aborted.
    var wantsCheckpoint = false
    /// The earliest time of the next low-memory warning.
    var nextWarning = Instant.zero
    /// Whether the rejection of writes has been logged.
    var hasLoggedFull = false

    init(budget: MemoryBudget) {
        self.budget = budget
        planner = CacheBudgetPlanner(ownLimit: budget.limit)
    }

    /// Records the resource pressure, if any, in the query string of a peer's request.
    mutating func recordReport(_ query: [UInt8], from node: NodeID, at now: Instant) {
        guard !query.isEmpty || !peerReports.isEmpty else { return }
        peerReports[node] = ResourcePressure(query: query).map { ($0, now + Self.reportTTL) }
    }

    /// Whether this node or a peer is short of memory or disk space.
    var hasPressure: Bool { memoryPressure != nil || diskPressure != nil || !peerReports.isEmpty }

    mutating func expireReports(at now: Instant) {
        if !peerReports.isEmpty { peerReports = peerReports.filter { $0.value.until > now } }
    }

    /// Returns how many bytes of writes this node has memory for until the next check.
    ///
    /// Deleting scattered keys leaves free gaps in the heap, which are not returned to the kernel but which
    /// new writes reuse. A state that has shrunk may therefore grow again, as long as the memory in use rises
    /// only a little.
    ///
    /// The smaller a namespace is, the more of the reserve it may use. The one that fills the node therefore
    /// stops first, and the others keep working.
    func localAllowance(state: Int) -> Int {
        let holes = frozenState == nil ? max(0, peakState - state) : 0
        let reserve: Int = budget.critical - budget.full
        let reusable: Int = min(holes, reserve / 2)
        let headroom: Int = Int(Double(reserve / 8 * 7 - reusable) * (1 - relativeSize))
        return max(budget.writeAllowance(using: used - reusable - headroom), guaranteedAllowance)
    }

    private var guaranteedAllowance: Int { isGuaranteed ? Self.minAllowance : 0 }

    /// Compares the replica's namespace with the node's others.
    mutating func rank(_ account: ResourceAccount) {
        peakState = account.ledger.peakState
        relativeSize = account.relativeSize(\.memory)
        isGuaranteed =
            relativeSize < 0.5
            && account.namespaceUsage.state < budget.limit / 16 / account.ledger.namespaceCount
    }

    /// Whether this node has too little memory to accept writes that add data.
    func isFull(state: Int) -> Bool { localAllowance(state: state) < Self.minAllowance }

    /// Returns how many bytes of writes the member with the smallest memory limit can accept until the next
    /// check. That member also reports memory pressure itself, but a burst could exceed its limit before the
    /// report arrives.
    func clusterAllowance(state: Int, smallestLimit: Int) -> Int {
        guard (1..<budget.limit).contains(smallestLimit) else { return .max }
        return max(MemoryBudget(limit: smallestLimit).critical - state, smallestLimit / 16) / 2
    }

    /// The bytes still available for writes that finish work in progress, such as completing a task. It is
    /// the minimum over this node and every peer under memory pressure.
    var memoryReserve: Int {
        peerReports.values.map(\.shortage).filter {
            $0.kind == .memory && $0.threshold > 0 && $0.current >= 0
        }
        .map { MemoryBudget(limit: $0.threshold).reserve(using: $0.current) }
        .reduce(max(budget.reserve(using: used), guaranteedAllowance), min)
    }

    /// Returns the reason, if any, why the whole cluster should reject writes that add data.
    ///
    /// Low memory on any node is a reason, because every node must hold the whole state. Low disk space is a
    /// reason only if no majority of the voters has enough. Followers adopt the leader's decision.
    func findClusterPressure(leader: NodeID?, localID: NodeID, voters: [NodeID]) -> ResourcePressure? {
        if let memoryPressure { return memoryPressure }
        if let leader, leader != localID { return peerReports[leader]?.shortage }
        let others = peerReports.sorted { $0.key < $1.key }.map(\.value.shortage)
        if let peerMemory = others.first(where: { $0.kind == .memory }) { return peerMemory }
        let disks = [diskPressure].compactMap { $0 } + voters.compactMap { peerReports[$0]?.shortage }
        return disks.count * 2 >= voters.count ? disks.first : nil
    }
}

import Platform
import Primitives

/// What a node knows of its memory and its disk, and of those of the others.
struct RoomWatch {
    /// The time between two looks.
    static let pause = Instant.Span.milliseconds(100)
    /// How long it counts what another node said.
    static let memory = Instant.Span.seconds(2)

    let budget: MemoryBudget
    /// The memory in use at the last look.
    var used = 0
    var nextLook = Instant.zero
    /// From when on the next look may come early; never while the allowance for writes is large.
    var earlyLook = Instant.never
    /// What this node is short of itself.
    var ownMemory: Shortage?
    var ownDisk: Shortage?
    /// Why the cluster takes nothing that needs room, as far as this node knows.
    var obstacle: Shortage?
    /// What others said that they are short of, and until when it counts.
    private var heard: [NodeID: (shortage: Shortage, until: Instant)] = [:]

    /// The most that the state has taken since memory was given back last.
    var highState = 0
    var nextTrim = Instant.zero
    /// The least memory that was in use besides the state since memory was given back last.
    var lowOverhead = 0
    /// The memory in use when the checkpoint that is being written began.
    var usedAtFreeze = 0
    /// The most that the state has ever taken.
    var peakState = 0
    /// Derives the budget of the replicated caches.
    var planner: CacheBudgetPlanner
    /// The size of the state of which a checkpoint is being written; nil if none is.
    var frozenState: Int?
    /// Another checkpoint is to follow the one that is given up.
    var wantsCheckpoint = false
    /// When people are warned next.
    var warnsAt = Instant.zero
    /// Whether people were told that writes are refused.
    var hasToldFull = false
    /// When history gives way next.
    var compactsAt = Instant.zero

    init(budget: MemoryBudget) {
        self.budget = budget
        planner = CacheBudgetPlanner(ownLimit: budget.limit)

    }

    /// Takes in what a request of another node says behind its path: what that is short of, or nothing.
    mutating func hear(_ query: [UInt8], from node: NodeID, at now: Instant) {
        guard !query.isEmpty || !heard.isEmpty else { return }
        heard[node] = Shortage(query: query).map { ($0, now + Self.memory) }
    }

    mutating func forget(at now: Instant) {
        if !heard.isEmpty { heard = heard.filter { $0.value.until > now } }
    }

    /// The bytes of writes that this node has memory for until the next look.
    ///
    /// Deleting scattered keys leaves holes that the kernel does not get back but that new writes fill. So a
    /// state that has shrunk may grow again, for as long as the memory in use rises only a little.
    func ownRoom(state: Int) -> Int {
        let holes = frozenState == nil ? max(0, peakState - state) : 0
        return budget.room(using: used - min(holes, (budget.critical - budget.full) / 2))
    }

    /// The bytes of writes that the member with the smallest limit can take until the next look. That member
    /// reports a shortage itself, but a burst could exceed its limit before the report arrives.
    func sharedRoom(state: Int, smallestLimit: Int) -> Int {
        guard (1..<budget.limit).contains(smallestLimit) else { return .max }
        return max(MemoryBudget(limit: smallestLimit).critical - state, smallestLimit / 16) / 2
    }

    /// The bytes of writes that finish work for which this node, and each that is short, still has memory.
    var memoryReserve: Int {
        heard.values.map(\.shortage).filter { $0.kind == .memory && $0.bound > 0 && $0.present >= 0 }
            .map { MemoryBudget(limit: $0.bound).reserve(using: $0.present) }
            .reduce(budget.reserve(using: used), min)
    }

    /// Finds out why no node of the cluster should take what needs room, if there is a reason.
    ///
    /// The memory of each node counts, since all hold the same, and one that is killed comes back to a store
    /// that is too large for it. Of disks a majority is enough. What the leader says is decided.
    func findObstacle(leader: NodeID?, own: NodeID, members: Int) -> Shortage? {
        if let ownMemory { return ownMemory }
        if let leader, leader != own { return heard[leader]?.shortage }
        let others = heard.sorted { $0.key < $1.key }.map(\.value.shortage)
        if let memory = others.first(where: { $0.kind == .memory }) { return memory }
        let disks = [ownDisk].compactMap { $0 } + others.filter { $0.kind == .disk }
        return disks.count * 2 >= members ? disks.first : nil
    }
}

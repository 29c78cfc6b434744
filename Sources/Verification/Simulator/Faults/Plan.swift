public import Primitives

/// Everything about a run that is decided before it begins. It is derived from the seed and the profile, and
/// can be printed and reduced.
public struct Plan: Sendable {
    /// The seed from which the run's configuration was generated.
    public let seed: UInt64
    /// The profile, which sets the cluster size, the run length and the possible faults.
    public let profile: Profile
    /// The initial number of nodes, all of which are voters.
    public let nodeCount: Int
    /// The number of nodes that may join while the cluster runs.
    public internal(set) var joiningCount = 0
    /// The duration of the fault injection (safety) phase. Afterwards the cluster must make progress.
    public internal(set) var safety: Instant.TimeAmount
    /// The fault families that are enabled.
    public internal(set) var families: [FaultFamily] = []
    /// The nodes' limits.
    public internal(set) var knobs = Knobs()
    /// The links between nodes.
    public internal(set) var network = NetworkPlan()
    /// The nodes' disks and processors.
    public internal(set) var machines: [MachinePlan] = []
    /// The clients and their behaviour.
    public internal(set) var clients: [ClientPlan] = []
    /// The keys that the clients use.
    public internal(set) var keys = KeyPlan()
    /// The clients' use of leases, locks, queues and other coordination features.
    public internal(set) var coordination = CoordinationPlan()
    /// The faults, in time order.
    public internal(set) var faults: [PlannedFault] = []
    /// The nodes whose durable data may be damaged. They are a minority, so that every acknowledged write
    /// keeps at least one intact copy.
    public internal(set) var damageableNodes: [Int] = []
    /// The nodes whose faults are cleared when fault injection ends: at least a majority. The other nodes
    /// keep their faults.
    public internal(set) var healthyNodes: [Int] = []
    /// Whether a leadership transfer is tested after the cluster has recovered.
    public internal(set) var endsWithTransfer = false
    /// Whether cutting one link is tested after the cluster has recovered.
    public internal(set) var endsWithLinkCut = false
    /// The fault that hits one machine after the cluster has recovered.
    public internal(set) var machineFault: MachineFault?
    /// The membership changes, in time order. Most runs have none.
    public internal(set) var members: [PlannedMembershipChange] = []
    /// The parts that were removed from this plan to minimize a failing run.
    public internal(set) var reduction = Reduction()

    /// The seeds of the random streams used during the run.
    var seeds = Seeds()

    struct Seeds: Sendable {
        var network: UInt64 = 0
        var disks: UInt64 = 0
        var clocks: UInt64 = 0
        var clients: UInt64 = 0
        var faults: UInt64 = 0
        var nodes: UInt64 = 0
    }

    /// Generates the plan for a seed.
    ///
    /// - Parameter nodes: the number of nodes, at most 64; nil for the profile's default.
    public init(seed: UInt64, profile: Profile, nodes: Int? = nil, reduction: Reduction = Reduction()) {
        var random = SeededRandom(seed: seed ^ fnv1a(profile.rawValue.utf8))
        // Usually the profile's node count, but some bugs only appear with an even number of nodes.
        let drawn = [3, 4][random.below(2)]
        let isOther =
            (profile == .std && random.happens(250_000)) || (profile == .members && random.coinFlip())
        let usual = profile == .scarce && random.coinFlip() ? 3 : profile.nodeCount
        let count = min(64, max(1, nodes ?? (isOther ? drawn : usual)))
        self.seed = seed
        self.profile = profile
        nodeCount = count
        safety = profile.safety
        seeds = Seeds(
            network: random.next(), disks: random.next(), clocks: random.next(), clients: random.next(),
            faults: random.next(), nodes: random.next())
        drawJoiningCount()
        var generator = PlanGenerator(
            swarm: random.split(), network: random.split(), machines: random.split(),
            clients: random.split(), faults: random.split(), knobs: random.split(),
            coordination: random.split())
        generator.fill(&self)
        drawMembers()
        self.reduction = reduction
        reduction.apply(to: &self)
    }

    /// A human-readable description, as lines.
    public var description: [String] {
        let joining: String = joiningCount > 0 ? "up to \(joiningCount) more may join, " : ""
        let kinds: String = families.isEmpty ? "none" : families.map(\.rawValue).joined(separator: " ")
        var lines: [String] = [
            "seed 0x\(hexadecimal(seed, digits: 16)), profile \(profile.rawValue), \(nodeCount) nodes, "
                + "\(joining)\(seconds(safety.nanoseconds)) s of faults",
            "kinds of faults: \(kinds)",
            "network: \(network)",
            "clients: \(clients.count), keys: \(keys.plain) plain, \(keys.counters) counters",
            "leases, locks, queues: \(coordination)",
        ]
        lines += clients.map { "  \($0)" }
        if !knobs.overrides.isEmpty {
            lines.append("reduced limits: " + knobs.overrides.map(\.text).joined(separator: ", "))
        }
        if !damageableNodes.isEmpty {
            lines.append("disk damage allowed only on: \(names(of: damageableNodes))")
        }
        let lazy: [Int] = machines.indices.filter { machines[$0].checkpointsRarely }
        if !lazy.isEmpty { lines.append("nodes that rarely write checkpoints: \(names(of: lazy))") }
        let transfer: String = endsWithTransfer ? ", followed by a leadership transfer" : ""
        let cut: String = endsWithLinkCut ? ", followed by cutting one link" : ""
        lines.append("nodes whose faults are cleared at the end: \(names(of: healthyNodes))\(transfer)\(cut)")
        if let machineFault { lines.append("machine fault after recovery: \(machineFault)") }
        if !members.isEmpty { lines.append("membership changes: \(members.count)") }
        lines += members.map { "  \($0)" }
        lines.append("faults: \(faults.count)")
        lines += faults.map { "  \($0)" }
        return lines
    }

    private func names(of nodes: [Int]) -> String { nodes.map { "n\($0 + 1)" }.joined(separator: " ") }
}

/// The behaviour of links when no planned fault affects them.
public struct NetworkPlan: Sendable, CustomStringConvertible {
    /// The minimum delay of a message.
    public internal(set) var minDelay = Instant.TimeAmount.microseconds(60)
    /// The mean delay beyond the minimum.
    public internal(set) var meanExtraDelay = Instant.TimeAmount.microseconds(60)
    /// Messages per million that take fifty times as long.
    public internal(set) var heavyTail = 0
    /// Messages per million that are lost.
    public internal(set) var loss = 0
    /// Requests per million that are duplicated.
    public internal(set) var duplicates = 0
    /// Requests per million whose connection breaks.
    public internal(set) var breaks = 0
    /// Bodies per million that arrive with a flipped bit.
    public internal(set) var corruption = 0
    /// Whether messages on a link can be reordered.
    public internal(set) var reorders = false
    /// Snapshot chunks per million that are lost.
    public internal(set) var fetchFailures = 0

    /// A one-line description.
    public var description: String {
        "delay \(minDelay.microseconds) us plus a mean of \(meanExtraDelay.microseconds) us; rates per "
            + "million: very slow messages \(heavyTail), losses \(loss), duplicates \(duplicates), broken "
            + "connections \(breaks), corruption \(corruption), snapshot fetch failures "
            + "\(fetchFailures)\(reorders ? "; messages may be reordered" : "")"
    }
}

/// The characteristics of a node's machine.
public struct MachinePlan: Sendable {
    /// The fixed cost of one event loop iteration.
    public internal(set) var turn = Instant.TimeAmount.microseconds(15)
    /// The cost of each event that an event loop iteration handles.
    public internal(set) var event = Instant.TimeAmount.microseconds(4)
    /// The latency of a sync.
    public internal(set) var sync = Instant.TimeAmount.microseconds(400)
    /// How long a process takes to start.
    public internal(set) var start = Instant.TimeAmount.milliseconds(20)
    /// Whether the node writes checkpoints as rarely as in production.
    public internal(set) var checkpointsRarely = false
    /// How far the wall clock is ahead, in milliseconds.
    public internal(set) var wallOffset = 0
    /// How much faster than true time the clock runs, in parts per million; negative if it runs slow.
    public internal(set) var drift = 0
}

/// The keys that clients use.
public struct KeyPlan: Sendable {
    /// The number of keys that hold arbitrary values.
    public internal(set) var plain = 4
    /// The number of keys that hold counters.
    public internal(set) var counters = 1
}

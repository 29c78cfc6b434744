import Primitives
import Store

/// One run of the `planner` profile: the real catalogue and planner with 500 machines in three zones and
/// 5,000 modelled groups. A group finishes a move after a random delay, if it has a quorum and its new
/// replicas work.
public final class PlannerSimulation {
    private static let step = Instant.TimeAmount.seconds(60)

    private let trace: ((String) -> Void)?
    private var random: SeededRandom
    private var now: Instant = .zero
    private var hash: TraceHash = TraceHash()
    private var statistics: Statistics = Statistics()
    private var violation: Violation?
    private var catalogue = SimulatedCatalogue()
    private var machineCount = 500
    private var silence: [NodeID: Instant.TimeAmount] = [:]
    private var failing: Set<NodeID> = [], draining: Set<NodeID> = []

    /// Prepares the run of a seed. `trace` receives a line for each move.
    public init(seed: UInt64, trace: ((String) -> Void)? = nil) {
        random = SeededRandom(seed: seed)
        self.trace = trace
    }

    /// Injects faults, and runs until placement has settled.
    public func run() -> RunResult {
        let members = nodes.map { ClusterMember(id: $0, name: "n\($0)", url: "http://n\($0):1") }
        catalogue.apply(BootstrapMembers { $0.members = members })
        for node in nodes { report(node) }
        for index in 0..<20 {
            let sharding = Sharding { $0.count = 250 }
            catalogue.apply(PutNamespace { ($0.name, $0.sharding) = ("ns\(index)", sharding) })
        }
        for group in catalogue.keyspace.namespaces() { settle(group) }
        for _ in 0..<12 {
            injectFault()
            _ = advance()
        }
        runUntilSettled()
        (silence, failing) = ([:], [])
        runUntilSettled()
        checkResult()
        statistics.runs = 1
        statistics.virtualTime = now.nanoseconds
        return RunResult(violation: violation, at: now, hash: hash, statistics: statistics)
    }

    private var nodes: [NodeID] { (1...machineCount).map { NodeID(UInt64($0)) } }
    private func zone(of node: NodeID) -> Int { Int(node.rawValue % 3) }
    /// Every 50th machine has room for a third of the average load.
    private func isSmall(_ node: NodeID) -> Bool { node.rawValue.isMultiple(of: 50) }
    private func maxReplicas(of node: NodeID) -> Int { isSmall(node) ? 10 : 200 }
    private func isUsable(_ node: NodeID) -> Bool { silence[node] == nil && !failing.contains(node) }

    private func report(_ node: NodeID) {
        var action: ReportCapacity = ReportCapacity()
        action.base.node = node
        action.base.report.zone = "z\(zone(of: node))"
        action.base.report.memoryLimit = 8 << 30
        action.capacity.maxMemory = 6 << 30
        action.capacity.diskFree = 100 << 30
        action.capacity.maxReplicas = maxReplicas(of: node)
        action.capacity.replicaMemory = 1 << 20
        action.capacity.replicaDisk = 32 << 20
        catalogue.apply(action)
    }

    private func settle(_ group: Namespace) {
        catalogue.apply(
            SettleNamespace { ($0.name, $0.group, $0.version) = (group.name, group.group, group.version) })
    }

    private func injectFault() {
        let node = random.pick(nodes)
        switch random.below(6) {
        case 0: silence[node] = silence[node] ?? .zero
        case 1: failing.insert(node)
        case 2:
            catalogue.apply(DrainNode { $0.name = "n\(node)" })
            draining.insert(node)
        case 3:
            machineCount += 1
            let spec = MemberSpec { ($0.name, $0.url) = ("n\(machineCount)", "http://n\(machineCount):1") }
            catalogue.apply(ChangeMembers { $0.specs = [spec] })
            report(NodeID(UInt64(machineCount)))
        case 4: if let first = silence.keys.min() { silence[first] = nil }
        default: break
        }
    }

    /// Returns whether any move was planned or could make progress.
    private func advance() -> Bool {
        now = now + Self.step
        silence = silence.mapValues { $0 + Self.step }
        let state = SimulatedCatalogue.Version(catalogue.keyspace)
        let progressing = state.namespaces.filter { group in
            !group.isSettled && group.voters.count { silence[$0.node] == nil } * 2 > group.voters.count
                && group.desiredReplicas.allSatisfy { $0.isVoter || isUsable($0.node) }
        }
        var planner = PlacementPlanner(
            catalogue.keyspace, namespaces: state.namespaces, silence: silence, failing: failing)
        let moves = planner.plan()
        for move in moves {
            record(move)
            hash.add(move.group.rawValue << 32 | move.target.rawValue)
            checkZones(after: move, in: state)
            require(isUsable(move.target) && !draining.contains(move.target), "a move has an unusable target")
            catalogue.apply(move)
        }
        for group in progressing where random.below(4) > 0 { settle(group) }
        return !moves.isEmpty || !progressing.isEmpty
    }

    private func record(_ move: MoveReplica) {
        statistics.count("\(move.reason)Move")
        trace?(
            "\((now - .zero).milliseconds) ms  \(move.name): moving a replica from n\(move.source) "
                + "to n\(move.target) (\(move.reason))")
    }

    private func checkZones(after move: MoveReplica, in state: SimulatedCatalogue.Version) {
        guard move.reason != .repair, move.reason != .drain,
            let before = state[move.group]?.desiredReplicas.map(\.node)
        else { return }
        let after: [NodeID] = before.map { $0 == move.source ? move.target : $0 }
        require(
            Set(after.map(zone)).count >= Set(before.map(zone)).count,
            "a move for \(move.reason) leaves \(move.name) in fewer zones", invariant: "P3")
    }

    private func runUntilSettled() {
        for _ in 0..<400 where !advance() && silence.values.allSatisfy({ $0 > .seconds(300) }) { return }
        require(false, "placement does not settle")
    }

    private func checkResult() {
        let groups = catalogue.keyspace.namespaces()
        var loads: [NodeID: Int] = [:]
        require(groups.count == 5_000, "only \(groups.count) groups exist")
        for group in groups {
            for replica in group.replicas { loads[replica.node, default: 0] += 1 }
            let zones = group.replicas.map { zone(of: $0.node) }.sorted()
            require(group.isSettled && zones == [0, 1, 2], "\(group.name) is not in all three zones")
        }
        require(draining.allSatisfy { loads[$0] == nil }, "a draining machine still has replicas")
        require(
            loads.allSatisfy { $1 <= maxReplicas(of: $0) }, "a machine has more replicas than it has room for"
        )
        require(catalogue.keyspace.agreedLevel == .newest, "the catalogue is not at the newest format level")
        for index in 0..<3 {
            let own: [Int] = nodes.filter { zone(of: $0) == index && !draining.contains($0) && !isSmall($0) }
                .map { loads[$0] ?? 0 }
            let (least, most) = (own.min() ?? 0, own.max() ?? 0)
            require(most - least <= max(1, most / 10), "machines have from \(least) to \(most) replicas")
        }
    }

    private func require(_ condition: Bool, _ details: @autoclosure () -> String, invariant: String = "P4") {
        if !condition, violation == nil { violation = Violation(invariant: invariant, details: details()) }
    }
}

import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// One run of the `placement` profile: twelve machines in three zones host several Raft groups, whose
/// replicas the real planner moves while machines fail.
public final class PlacementSimulation: ProcessSimulation {
    static let hostCount = 12

    private(set) var catalogue = SimulatedCatalogue()
    /// Every state of the catalogue, because the hosts' copies may be behind.
    private(set) var versions = [SimulatedCatalogue.Version(Keyspace(limits: Store.Limits()))]
    private(set) var hosts: [SimulatedHost] = []
    /// The machine of the root group's leader; nil while that group has no quorum.
    var rootLeader: Int? = 0
    /// Whether clients have stopped sending requests.
    var isIdle = false
    private var checker = PlacementChecker()
    private var silentSince: [NodeID: Instant] = [:]

    /// Prepares the run of a seed. `trace` receives a line for each notable step.
    public init(seed: UInt64, trace: ((String) -> Void)? = nil) {
        super.init(random: SeededRandom(seed: seed), trace: trace)
        hosts = (0..<Self.hostCount).map { SimulatedHost(index: $0, in: self) }
    }

    /// Returns the situations that never occurred; none if there were too few runs to expect all.
    public static func missingSituations(in statistics: Statistics) -> [String] {
        guard statistics.runs >= 100 else { return [] }
        let expected = [
            "repairMove", "drainMove", "zoneMove", "balanceMove", "requestedMove", "resize", "deletion",
            "zoneFailure", "rootFailure", "death", "lostDisk", "lostGroup", "voteRegained",
            "directoryDeleted", "wake", "frozenLeader", "rollingReplacement",
        ]
        return expected.filter { kind in !statistics.faults.contains { $0.kind == kind } }
    }

    override var processes: [NodeProcess] { hosts.flatMap(\.slots).compactMap(\.machine.process) }

    func processes(of group: GroupID) -> [NodeProcess] {
        hosts.flatMap(\.slots).filter { $0.group == group }.compactMap(\.machine.process)
    }

    override func begin() {
        for host in hosts { poll(host) }
        plan()
        PlacementOperator(self).begin()
    }

    // MARK: The root group

    var latest: SimulatedCatalogue.Version { versions[versions.count - 1] }

    func commit(_ action: some Action) {
        catalogue.apply(action)
        let version = SimulatedCatalogue.Version(catalogue.keyspace)
        if version.namespaces != latest.namespaces { versions.append(version) }
    }

    func reachesRoot(_ host: SimulatedHost) -> Bool {
        guard let rootLeader, host.isRunning else { return false }
        return (network.partition >> host.index) & 1 == (network.partition >> rootLeader) & 1
    }

    /// Applies an action in the root group after a delay, unless that group has lost its quorum by then.
    func submit(_ action: some Action) {
        after(random.logUniform(.milliseconds(1), .milliseconds(300))) {
            if self.rootLeader != nil { self.commit(action) }
        }
    }

    private func poll(_ host: SimulatedHost) {
        after(random.duration(.milliseconds(50), .milliseconds(400))) { self.poll(host) }
        host.poll()
    }

    /// Returns the moves that the root group's leader would propose now.
    func nextMoves() -> [MoveReplica] {
        var planner = PlacementPlanner(
            catalogue.keyspace, namespaces: latest.namespaces,
            silence: silentSince.mapValues { now - $0 })
        return planner.plan()
    }

    private func plan() {
        after(.milliseconds(500)) { self.plan() }
        guard rootLeader != nil else { return silentSince = [:] }
        for host in hosts where catalogue.keyspace.memberList.active.contains(where: { $0.id == host.id }) {
            silentSince[host.id] = reachesRoot(host) ? nil : silentSince[host.id] ?? now
        }
        for move in nextMoves() {
            record(move)
            fail(PlacementChecker.check(move, in: latest) { host($0).zone })
            submit(move)
        }
    }

    func host(_ node: NodeID) -> SimulatedHost { hosts[Int(node.rawValue) - 1] }

    // MARK: Replicas

    private func group(of process: NodeProcess) -> GroupID? {
        hosts[process.machine.index].slots.first { $0.machine === process.machine }?.group
    }

    override func address(of peer: NodeID, for process: NodeProcess) -> SimulatedMachine? {
        guard let group = group(of: process) else { return nil }
        let listed = hosts[process.machine.index].catalogue[group]?.replicas.first { $0.id == peer }
        let url = process.node.replica.keyspace.memberList.all.first { $0.id == peer }?.url
        let target = listed.map { host($0.node) } ?? hosts.first { $0.url == url }
        let slots = target?.slots.filter { $0.group == group }
        return (slots?.first { $0.machine.process != nil } ?? slots?.first)?.machine
    }

    override func observe(_ event: Event, in process: NodeProcess) {
        guard let group = group(of: process) else { return }
        switch event {
        case .turn:
            guard let namespace = hosts[process.machine.index].catalogue[group] else { return }
            process.node.setHasClients(
                !process.writes.isEmpty || !process.reads.isEmpty || !namespace.isSettled)
            if process.isLeader { lead(namespace, process) }
        case .applied: fail(checker.check(process, of: group, in: latest))
        case .voteRegained: statistics.count("voteRegained")
        case .serviceChanged, .restoreIdentified, .fencingTokenIssued: break
        }
    }

    /// Does what the server's components do on a namespace's leader.
    private func lead(_ namespace: Namespace, _ process: NodeProcess) {
        let wall = wall(process.machine)
        func propose(_ operation: Store.Operation) {
            process.node.step(.write(makeWrite(operation, process)), at: now, wall: wall)
        }
        if process.node.replica.keyspace.agreedLevel < .newest, now >= process.proposesAt {
            process.proposesAt = now + .milliseconds(200)
            propose(.coordinate(.agree(.newest)))
        }
        switch process.reconciler.takeStep(for: namespace, &process.node, at: now) {
        case nil: break
        case .adopt: propose(.act(SetReplicas(namespace, at: wall) { host($0).url }))
        case .transferLeadership(let replica):
            process.node.step(.transferLeadership(to: replica), at: now, wall: wall)
        case .confirm(let version):
            guard reachesRoot(hosts[process.machine.index]) else { return }
            submit(
                SettleNamespace {
                    ($0.name, $0.group, $0.version) = (namespace.name, namespace.group, version)
                })
        }
    }

    func willDelete(_ slot: SimulatedHost.Slot, on host: SimulatedHost) {
        statistics.count("directoryDeleted")
        trace("\(host.name) deletes replica \(slot.replica) of group \(slot.group)")
        fail(checker.checkDeletion(of: slot, on: host.name, in: latest))
    }

    /// Returns the replicas to which a namespace's requests are routed.
    func servers(of group: GroupID) -> [NodeProcess] {
        processes(of: group).filter {
            $0.isServing && $0.node.replica.raft.configuration.isVoter($0.id)
                && hosts[$0.machine.index].catalogue[group]?.isReady == true
        }
    }

    /// Sends a group's requests in bursts, between which it can become quiescent.
    func runClient(of group: GroupID) {
        guard !isIdle, latest[group] != nil else { return }
        let pause = random.happens(60_000) ? Instant.TimeAmount.seconds(8) : .milliseconds(300)
        after(random.duration(.milliseconds(5), pause)) { self.runClient(of: group) }
        let servers = servers(of: group)
        guard !servers.isEmpty else { return }
        let process = random.pick(servers)
        if process.node.replica.raft.isQuiescent { statistics.count("wake") }
        statistics.operations += 1
        guard random.happens(250_000) else { return write(drawPut(), at: process) { _ in } }
        read(at: process)
    }
}

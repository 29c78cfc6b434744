import NodeCore
import Primitives
import Replication
import Store

/// A backup file.
struct LifecycleBackup {
    let keyspace: Keyspace
    var wasRestored = false
}

/// One run of the `lifecycle` profile: five machines go through bootstraps, joins, replacements, lost disks
/// and restores. Each bootstrap or restore begins a separate log history, so several unrelated Raft logs can
/// exist at once under one cluster id.
public final class LifecycleSimulation: ProcessSimulation {
    var backups: [LifecycleBackup] = []
    /// If the restore in progress is to be interrupted by a crash, the index of its backup in `backups`.
    var interruptedRestore: Int?

    let machines: [SimulatedMachine]
    /// The first one or three machines, whose start command bootstraps the cluster.
    let founders: [SimulatedMachine]

    /// Prepares the run of a seed. `trace` receives a line for each notable step.
    public init(seed: UInt64, trace: ((String) -> Void)? = nil) {
        var random = SeededRandom(seed: seed)
        machines = (0..<5).map { SimulatedMachine(index: $0, random: &random) }
        founders = Array(machines.prefix(random.coinFlip() ? 1 : 3))
        super.init(random: random, trace: trace)
    }

    override var processes: [NodeProcess] { machines.compactMap(\.process) }

    override func begin() {
        record(founders.count == 1 ? .bootstrapOfOne : .bootstrapOfThree)
        for machine in founders { start(machine, after: random.duration(.zero, .milliseconds(300))) }
        if founders.count == 1 {
            for machine in machines[1...2] where random.happens(850_000) {
                start(machine, after: random.duration(.milliseconds(300), .seconds(1)))
            }
        }
        sendClientRequests()
        after(.seconds(2)) { self.operate(steps: self.random.number(in: 5...11)) }
    }

    override func address(of peer: NodeID, for process: NodeProcess) -> SimulatedMachine? {
        if let member = process.node.replica.keyspace.memberList.all.first(where: { $0.id == peer }) {
            return machines.first { $0.url == member.url }
        }
        return (process.peerMachines[peer] ?? founderIDs.firstIndex(of: peer)).map { machines[$0] }
    }

    override func observe(_ event: Event, in process: NodeProcess) {
        switch event {
        case .turn: if process.isLeader, now >= process.proposesAt { proposeSetup(process) }
        case .applied: break
        case .voteRegained: record(.voteRegained, process.machine)
        case .restoreIdentified: interruptRestore(at: process)
        case .fencingTokenIssued:
            guard process.stamp.origin != nil else { return }
            statistics.count(LifecycleSituation.restoredHistoryServes.rawValue)
        case .serviceChanged:
            switch process.outOfService {
            case nil: record(.backInService, process.machine)
            case .foreignHistory: record(.foreignHistory, process.machine)
            case .claimedByOtherHistory:
                if process.directory.marker == nil { record(.claimedByOtherHistory, process.machine) }
            case .diverged: break
            }
        }
    }

    /// Sends a request to a random node, and schedules the next one.
    private func sendClientRequests() {
        after(random.duration(.milliseconds(5), .milliseconds(300))) { self.sendClientRequests() }
        guard let process = random.pick(machines).process ?? processes.first, process.isServing else {
            return
        }
        sendClientRequest(to: process)
    }

    func record(_ situation: LifecycleSituation, _ machine: SimulatedMachine? = nil) {
        statistics.count(situation.rawValue)
        trace("\(machine?.name ?? "--") \(situation)")
    }
}

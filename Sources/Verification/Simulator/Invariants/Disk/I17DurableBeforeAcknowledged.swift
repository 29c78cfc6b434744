import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import WAL

/// An acknowledged write survives a simultaneous power failure on all nodes. For about one response in forty,
/// the check copies each node's disk as a power failure would leave it, runs the real recovery code, and
/// requires a majority to hold the entry.
final class DurableBeforeAcknowledged: Invariant {
    static let name = "I17"
    static let summary =
        "An acknowledged write survives on a quorum if all nodes lose power at the moment of the response."
    let eventKinds: SimulationEventKinds = [.client]
    private var random: SeededRandom
    private var untilNext: UInt64

    /// The average number of responses between checks.
    static let spacing: UInt64 = 40

    init(seed: UInt64) {
        random = SeededRandom(seed: seed ^ 0x17)
        untilNext = random.next(below: Self.spacing)
    }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .client(let position, .applied(_, let request, _)) = event else { return }
        guard untilNext == 0 else {
            untilNext -= 1
            return
        }
        untilNext = random.next(below: 2 * Self.spacing)
        guard let index = observations.requests[request], let source = observations.source,
            let members = source.configuration(of: position)
        else { return }
        var (report, holders): ([String], [NodeID]) = ([], [])
        for voter in members.members {
            guard let node = observations.node(voter) else { continue }
            let response = holds(node, index, observations, source)
            report.append("\(node.name) \(response.text)")
            if response.isHeld { holders.append(voter) }
        }
        // The node's configuration may be uncommitted, in which case a quorum of the previous one also
        // suffices.
        let isHeld = [members, observations.configurations.last?.configuration].contains {
            $0?.quorum.isReached(by: holders.contains) ?? false
        }
        try require(
            isHeld,
            "entry \(index), acknowledged by \(observations.nodes[position].name), would be lost in a power "
                + "failure: "
                + report.joined(separator: ", "))
    }

    /// Whether a node would have an entry after a power failure.
    private func holds(
        _ node: NodeGhost, _ index: LogIndex, _ observations: ClusterObservations, _ source: any NodeSource
    ) -> (isHeld: Bool, text: String) {
        // The simulation may corrupt a minority of disks. For such a disk, use the state that it reported as
        // durable rather than its actual contents.
        if node.hasSilentDiskFault || node.lost != nil {
            return (node.holds(index, of: observations.committedLog), "has a bad disk")
        }
        guard let machine = source.machine(of: node.index) else { return (false, "has no disk") }
        do throws(RestoreError) {
            let fork = machine.disk.fork(using: &random)
            let restored = try restore(machine.settings, disk: fork, seed: 1, now: .zero)
            let log = restored.replica.raft
            let isIn =
                log.firstIndex > index || log.term(at: index) == observations.committedLog.term(at: index)
            return (isIn, "\(log.firstIndex)...\(log.lastPosition)")
        } catch {
            return (false, "fails to start: \(error)")
        }
    }
}

import Consensus
import DiskSimulator
import Primitives
import Replication
import WAL

/// A restart recovers everything that was durable, plus a prefix of the disk writes in flight at the crash.
/// Recovery truncates a torn tail and nothing before it. Nodes with faulty disks are exempt; the other nodes
/// must hold the data that they lost.
///
/// The check also occasionally copies a running node's disk as a power failure would leave it. The real
/// recovery code must find everything on it that was reported as durable.
final class NothingDurableIsLost: Invariant {
    static let name = "I44"
    static let summary =
        "Everything reported as durable survives a crash. Any additional data that survives is a "
        + "prefix of the writes that were in flight."
    let eventKinds: SimulationEventKinds = [.started, .durable, .disk]
    private var random: SeededRandom
    private var untilNext: UInt64

    /// The average number of syncs between checks.
    static let spacing: UInt64 = 256

    init(seed: UInt64 = 0) {
        random = SeededRandom(seed: seed ^ 0x44)
        untilNext = random.next(below: Self.spacing)
    }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .started(let index):
            let node = observations.nodes[index]
            guard !node.hasSilentDiskFault, !node.hasUnknownEntries else { return }
            try checkHardState(node, term: node.now.term, vote: node.now.vote)
            try require(
                Self.explains(node.memory, node),
                "\(node.name) restarted with a log ending at \(node.memory.last), but before the crash "
                    + "its log was durable up to \(node.disk.log.last) with \(node.pending.count) disk "
                    + "writes in flight")
        case .disk(let index, let turn):
            // Simulate a power failure just after each log compaction, when it is most likely to lose data.
            guard turn.reports.contains(where: { if case .compact = $0 { true } else { false } }) else {
                return
            }
            untilNext /= 4
            if random.next(below: 8) == 0 { try tryPowerFailure(of: observations.nodes[index], observations) }
        case .durable(let index):
            guard untilNext == 0 else {
                untilNext -= 1
                return
            }
            untilNext = random.next(below: 2 * Self.spacing)
            try tryPowerFailure(of: observations.nodes[index], observations)
        default: break
        }
    }

    private func checkHardState(_ node: NodeGhost, term: Term, vote: NodeID?) throws(Violation) {
        let (durable, durableVote) = (node.disk.term, node.disk.vote)
        let isKept = term > durable || (term == durable && (durableVote == nil || vote == durableVote))
        try require(
            isKept,
            "\(node.name) is in term \(term) with a vote for \(vote?.description ?? "nobody"), but "
                + "term \(durable) and a vote for \(durableVote?.description ?? "nobody") were durable")
    }

    /// Returns whether `log` is the durable log plus a prefix of the writes in flight.
    static func explains(_ log: LogGhost, _ node: NodeGhost) -> Bool {
        func isEnd(_ other: LogGhost) -> Bool {
            other.last == log.last && other.chain(at: log.lastIndex) == log.chain(at: log.lastIndex)
        }
        var disk = node.disk.log
        if isEnd(disk) { return true }
        for persist in node.pending {
            for count in 0...persist.marks.count {
                var partly = disk
                persist.apply(to: &partly, upTo: count)
                if isEnd(partly) { return true }
            }
            persist.apply(to: &disk)
        }
        // The remaining valid case: a snapshot from the leader became durable, and the log was reset to start
        // after it.
        guard log.lastIndex == log.base.index else { return false }
        return log.base.index > node.disk.log.lastIndex
            || node.disk.log.chain(at: log.base.index) != log.baseChain
    }

    /// Reads the disk as a power failure at this moment would leave it.
    private func tryPowerFailure(of node: NodeGhost, _ observations: ClusterObservations) throws(Violation) {
        guard !node.hasSilentDiskFault, let machine = observations.source?.machine(of: node.index) else {
            return
        }
        let fork = machine.disk.fork(using: &random)
        let reason: String
        do {
            let raft = try restore(machine.settings, disk: fork, seed: 1, now: .zero).replica.raft
            try checkHardState(node, term: raft.term, vote: raft.vote)
            let last = node.disk.log.last
            let isKept =
                raft.term(at: last.index) == last.term || raft.firstIndex > last.index
                || raft.lastPosition.index == raft.snapshot.position.index
            if isKept { return }
            reason = "only entries \(raft.firstIndex)...\(raft.lastPosition) would remain"
        } catch let error as Violation {
            throw error
        } catch {
            reason = "\(error)"
        }
        throw violation(
            "\(node.name)'s log was reported durable up to \(node.disk.log.last), but after a power "
                + "failure now: \(reason)")
    }
}

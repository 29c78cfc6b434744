// The end of a run, which checks the liveness invariants. The network heals, nodes detect peers from a
// different bootstrap or restore, and the operator follows the nodes' advice until one cluster serves on all
// machines.

import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension LifecycleSimulation {
    func heal() {
        trace("the network heals")
        (isHealed, network.partition, network.lossPerMillion) = (true, 0, 0)
        // Start all initial members if the cluster has no history ID (its random identity) yet, because that
        // ID is assigned only while all of them are running.
        let needsFounders = machines.contains(where: \.directory.isAnonymous)
        for machine in machines where machine.isInUse || (needsFounders && machine.index < founders.count) {
            start(machine)
        }
        after(.milliseconds(1_500)) { self.wait(until: self.serviceViolation, then: self.repair) }
    }

    /// Returns the process that is running as member `id` at the address that `process` has for that member,
    /// if there is one.
    private func member(_ id: NodeID, of process: NodeProcess) -> NodeProcess? {
        let found = id == process.id ? process : address(of: id, for: process)?.process
        return found?.id == id ? found : nil
    }

    /// Whether the node could be elected: it has the most up-to-date log among the nodes from the same
    /// bootstrap or restore, and a quorum of voters can vote for it.
    private func hasHealthyMajority(_ process: NodeProcess) -> Bool {
        let (raft, stamp) = (process.node.replica.raft, process.stamp)
        // Whether a node was restored and has no log entries beyond the restored state. Such a node votes
        // only for candidates in the same condition, because others may be left over from an earlier restore.
        func isJustRestored(_ other: NodeProcess) -> Bool {
            other.stamp.isPendingRestore
                && other.node.replica.raft.lastIndex == other.node.replica.keyspace.appliedIndex
        }
        func canVote(_ other: NodeProcess) -> Bool {
            other.stamp == stamp && other.directory.marker == nil && !other.node.isRemoved
                && !other.node.replica.raft.abstains && isJustRestored(other) == isJustRestored(process)
        }
        // Compare logs with all nodes from the same bootstrap or restore. If any of them has a newer log,
        // this node waits for a leader instead of being elected.
        let relatives = processes.filter {
            stamp.id == nil ? $0.stamp.origin == stamp.origin : $0.stamp == stamp
        }
        return canVote(process) && raft.configuration.isVoter(process.id)
            && relatives.allSatisfy {
                raft.lastPosition.isAtLeastAsUpToDate(as: $0.node.replica.raft.lastPosition)
            }
            && raft.configuration.quorum.isReached { member($0, of: process).map(canVote) ?? false }
    }

    private var leaders: [NodeProcess] {
        processes.filter { $0.isLeader && $0.node.replica.raft.isReady && $0.stamp.id != nil }
    }

    /// Checks two invariants. H5: a healthy majority has a leader and serves requests. H6: a member whose
    /// data comes from a different bootstrap or restore does not serve requests.
    private func serviceViolation() -> Violation? {
        let leaders = leaders
        for process in processes
        where hasHealthyMajority(process) && !leaders.contains(where: { $0.stamp == process.stamp }) {
            return Violation(
                invariant: "H5",
                details: "\(process.summary) belongs to a healthy majority, but that majority has no leader")
        }
        for leader in leaders {
            for id in leader.node.replica.raft.configuration.members {
                guard let other = member(id, of: leader), other.directory.marker == nil else { continue }
                if other.stamp == leader.stamp {
                    guard other.node.outOfService != nil else { continue }
                    return Violation(
                        invariant: "H5",
                        details:
                            """
                            \(other.summary) is out of service although its data belongs to the same cluster \
                            history as its leader's
                            """
                    )
                }
                let isForeign =
                    other.stamp.id != nil
                    || (other.stamp.origin ?? leader.stamp.origin) != leader.stamp.origin
                // If both clusters have a quorum, neither can know which one the operator wants.
                guard isForeign, other.isServing, !leaders.contains(where: { $0.stamp == other.stamp }) else {
                    continue
                }
                return Violation(
                    invariant: "H6",
                    details:
                        """
                        \(other.summary) is still serving, although its data comes from a different \
                        bootstrap or restore than that of the leader \(leader.summary)
                        """
                )
            }
        }
        return nil
    }

    /// Simulates the operator's repair. Keeps one bootstrapped or restored cluster that still has a quorum,
    /// and repairs the other machines. If no cluster has a quorum, starts a new one.
    private func repair() {
        let candidates = leaders.filter(hasHealthyMajority)
        if !candidates.isEmpty {
            let kept = random.pick(candidates).stamp
            trace("the operator keeps history \(kept)")
            for machine in machines where machine.isInUse && machine.directory.stamp != kept {
                // Leave a running node alone if it started from the same state and only lacks the history ID
                // (the cluster's random identity), because it must catch up by itself. Repair all others.
                let isRelated = machine.directory.stamp == HistoryStamp(origin: kept.origin)
                if !isRelated || machine.process == nil { applyRemedy(machine) }
            }
        } else {
            record(.disasterRecovery)
            for machine in machines { moveDirectoryAside(machine) }
            for machine in founders where !backups.isEmpty { restoreMember(machine, from: backups.count - 1) }
            for machine in machines where machine.isInUse || machine.index < founders.count { start(machine) }
        }
        for machine in machines { machine.replaces = nil }
        wait(until: convergenceViolation, then: corruptReplica)
    }

    /// Checks invariant H7: while the operator follows the nodes' advice, all machines become voters in one
    /// cluster, with the same history ID (random identity).
    private func convergenceViolation() -> Violation? {
        guard let leader = leaders.first else {
            return Violation(invariant: "H7", details: "there is no leader")
        }
        let list = leader.node.replica.keyspace.memberList
        var waiting: SimulatedMachine?
        for machine in machines where machine.isInUse || list.member(named: machine.name) != nil {
            guard let process = machine.process else {
                if !machine.isInUse { start(machine) }
                waiting = machine
                continue
            }
            // Act on a removed member only once the other members form a quorum without it.
            let isLeaver =
                list.hasRemoved(process.id)
                && leader.node.replica.raft.configuration.quorum.isReached {
                    $0 != process.id && member($0, of: leader)?.node.replica.raft.abstains == false
                }
            if !process.isServing || isLeaver { applyRemedy(machine) }
            let isVoter =
                process.isAlive && process.stamp == leader.stamp && !process.node.replica.raft.abstains
                && leader.node.replica.configuration.isVoter(process.id)
            if !isVoter { waiting = machine }
        }
        return waiting.map {
            Violation(
                invariant: "H7",
                details:
                    "\($0.process?.summary ?? $0.name) is not a voter in the cluster of \(leader.summary)"
            )
        }
    }

    /// In some runs, corrupts one replica's state. That replica must go out of service and then rejoin
    /// (invariant D2).
    private func corruptReplica() {
        guard processes.count > 2, random.happens(300_000) else { return verifyProgress() }
        let victim = random.pick(processes)
        record(.corruption, victim.machine)
        victim.isCorrupted = true
        victim.node.injectDivergence(1)
        func check() -> Violation? {
            victim.isServing
                ? Violation(invariant: "D2", details: "the corrupted \(victim.summary) is still serving")
                : nil
        }
        wait(until: check) { self.wait(until: self.convergenceViolation, then: self.verifyProgress) }
    }

    /// Checks that a write through each node succeeds (invariant H7).
    private func verifyProgress() {
        var pending = processes
        func check() -> Violation? {
            for process in pending {
                write(drawPut(), at: process) { outcome in
                    if case .put? = outcome { pending.removeAll { $0 === process } }
                }
            }
            return pending.first.map {
                Violation(invariant: "H7", details: "\($0.summary) cannot commit a write")
            }
        }
        wait(until: check) { self.isOver = true }
    }
}

// The liveness phase: the faults have ended for a majority, which must make progress.

import Consensus
import DiskSimulator
import Primitives
import Replication
import Store

/// The cluster's progress since the faults ended.
struct LivenessProgress {
    /// The time when fault injection ended or, if later, when the last of the nodes that must make progress
    /// (the healthy set) started.
    var healedAt: Int64 = 0
    var leaderFoundAt: Int64?
    /// The time when the clients stopped.
    var settling: Int64?
    /// The number of the probe in flight: a test write or read that checks that the recovered cluster serves
    /// requests.
    var probe: Int?
    /// The number of probes (test writes and reads on the recovered cluster) that have completed.
    var probed = 0
    /// The final check in progress.
    var check: FinalCheck?
    /// The machine fault in progress.
    var machineFault: ActiveMachineFault?
    /// The final checks that have been started.
    var startedChecks: [FinalCheck.Kind] = []
}

/// An end-of-run test: one disturbance, such as a link cut or a leadership transfer, that the recovered
/// cluster must tolerate.
struct FinalCheck {
    enum Kind { case cut, quiesce, transfer, machineFault, divergence }

    var kind: Kind
    /// `leader` is the node that is expected to be leader. `term` is set if the Raft term must not change
    /// during the check.
    var leader: Int
    var term: Term?
    /// The start time.
    var at: Int64
    /// The links that are cut.
    var links: [Int] = []
}

extension Simulation {
    private static var checkInterval: Int64 { 20_000_000 }

    /// Ends the faults and begins the liveness phase.
    func heal() {
        phase = .liveness
        progress.healedAt = time
        emit(.phase(.liveness))
        chooseHealthyNodes()
        network.plan = NetworkPlan()
        network.extraLoss = 0
        network.extraDelay = .zero
        network.duplicateDelays = []
        loadSpikes = []
        commonLevel = .newest
        for index in healthyNodes { connect(nodes[index]) }
        for link in network.links.indices {
            // Reset the link's last arrival time, so that new messages do not queue behind those that a fault
            // delayed.
            network.links[link].lastArrival = min(network.links[link].lastArrival, time)
            guard network.links[link].clogs > 0 else { continue }
            network.links[link].clogs = 0
            unclog(link)
        }
        for node in nodes where !healthyNodes.contains(node.index) {
            if keepsRemovedNode(node) { keepRemovedNode(node) } else { exclude(node) }
        }
        for index in healthyNodes { heal(nodes[index]) }
        queue.add(.checkProgress, at: time + Self.checkInterval)
    }

    /// Decides whether a removed node keeps running. A removed node that keeps running must learn of its
    /// removal and must not disrupt the cluster.
    private func keepsRemovedNode(_ node: SimulatedNode) -> Bool {
        changesMembers && node.exists && !isMember(node) && node.random.coinFlip()
    }

    private func keepRemovedNode(_ node: SimulatedNode) {
        removedNodes.append(node.index)
        connect(node)
        heal(node)
    }

    /// Restores the links between this node and the healthy set (the nodes that must make progress).
    private func connect(_ node: SimulatedNode) {
        for index in healthyNodes where index != node.index {
            network.links[network.linkIndex(index, node.index)].cuts = 0
            network.links[network.linkIndex(node.index, index)].cuts = 0
        }
    }

    /// Adds a node to the healthy set (the nodes that must make progress) after fault injection has ended,
    /// for example because it has just joined.
    func include(_ node: SimulatedNode) {
        healthyNodes.append(node.index)
        healthyNodes.sort()
        node.isExcluded = false
        connect(node)
        clearFaults(node)
    }

    func heal(_ node: SimulatedNode) {
        clearFaults(node)
        if node.state == .paused { resume(node) }
        if node.state == .running {
            setRate(of: node, node.machine.drift)
        } else if node.state != .starting {
            scheduleStart(node, after: .milliseconds(1))
        }
    }

    /// Clears all faults of the machine.
    private func clearFaults(_ node: SimulatedNode) {
        node.disk.capacity = .max
        node.disk.cancelInjections()
        node.diskSlowdowns = []
        node.disk.latency.factor = 1
        completePendingDiskWork(node)
        node.disk.die(after: 1 << 40)
        node.restartAfterDiskCrash = nil
        node.clientPartitions = 0
        network.limitBandwidth(of: node.index, to: nil)
        limitMemory(of: node, toMore: nil)
        (node.loopStallsUntil, node.diskStallsUntil) = (0, 0)
    }

    /// Permanently isolates a node that is not required to make progress, and may also cut its power.
    private func exclude(_ node: SimulatedNode) {
        // Don't isolate a machine that has not joined the cluster yet, because it may still join.
        guard !node.joinsLater || node.incarnation > 0 else { return }
        node.isExcluded = true
        for other in nodes.indices where other != node.index {
            network.links[network.linkIndex(other, node.index)].cuts += 1
            network.links[network.linkIndex(node.index, other)].cuts += 1
        }
        if node.random.coinFlip() { terminate(node, .power) }
    }

    /// Immediately completes the operations in flight on a slow disk.
    private func completePendingDiskWork(_ node: SimulatedNode) {
        let (index, incarnation) = (Int32(node.index), Int32(node.incarnation))
        switch node.log?.state {
        case .running: queue.add(.log(node: index, incarnation: incarnation), at: time)
        case .done: queue.add(.logDone(node: index, incarnation: incarnation), at: time)
        case .idle, nil: break
        }
        switch node.checkpoints?.state {
        case .running: queue.add(.checkpoint(node: index, incarnation: incarnation), at: time)
        case .done: queue.add(.checkpointDone(node: index, incarnation: incarnation), at: time)
        case .idle, nil: break
        }
    }

    /// Chooses the healthy set (the nodes that must make progress): the planned nodes that are still members,
    /// plus any others needed for a quorum.
    private func chooseHealthyNodes() {
        healthyNodes = plan.healthyNodes.filter { nodes[$0].exists && isMember(nodes[$0]) }
        while let other = nodeNeededForQuorum() { healthyNodes.append(other.index) }
        healthyNodes.sort()
    }

    /// Returns a node to heal so that the healthy nodes that can vote form a quorum. Returns nil if none is
    /// needed or available.
    private func nodeNeededForQuorum() -> SimulatedNode? {
        guard !isQuorum(healthyNodes.filter { !nodes[$0].lacksVote }) else { return nil }
        let others = nodes.filter {
            !healthyNodes.contains($0.index) && $0.exists && !$0.lacksVote && isMember($0)
        }
        // No node is left to complete the quorum. Fail, unless the run has membership changes, in which case
        // a joining node may still become a voter.
        if others.isEmpty, !changesMembers {
            fail("engine", "too many nodes are permanently lost to form a quorum; node states: \(nodeStates)")
        }
        return others.first { isVoter($0.index) } ?? others.first
    }

    /// Removes a permanently lost node from the healthy set.
    func removeFromHealthyNodes(_ node: SimulatedNode) {
        guard healthyNodes.contains(node.index) else { return }
        healthyNodes.removeAll { $0 == node.index }
        progress.healedAt = time
        restoreHealthyQuorum()
    }

    /// Heals more nodes to replace those that are lost or cannot vote.
    func restoreHealthyQuorum() {
        while let other = nodeNeededForQuorum() {
            healthyNodes.append(other.index)
            healthyNodes.sort()
            other.isExcluded = false
            connect(other)
            heal(other)
        }
    }

    func checkProgress() {
        // Update the healthy set, because a membership change since fault injection ended may have changed
        // which nodes form a quorum.
        if changesMembers {
            healthyNodes.removeAll { !isMember(nodes[$0]) }
            restoreHealthyQuorum()
        }
        healVotersForLostTail()
        if areHealthyNodesUp { findLeader() } else { progress.healedAt = time }
        if let settling = progress.settling { checkSettled(since: settling) }
        if time - Int64(plan.safety.nanoseconds) > 300_000_000_000 {
            fail("V1", "the run has not finished five minutes after the faults ended: \(nodeStates)")
        }
        if !isOver { queue.add(.checkProgress, at: time + Self.checkInterval) }
    }

    private var areHealthyNodesUp: Bool { healthyNodes.allSatisfy { nodes[$0].state == .running } }

    /// A one-line description of all nodes' states.
    var nodeStates: String {
        nodes.map { node in "n\(node.index + 1) \(node.state) \(node.core.map { "\($0.replica.raft)" } ?? "")"
        }
        .joined(separator: "; ")
    }

    private func findLeader() {
        if progress.leaderFoundAt == nil {
            if let leader, healthyNodes.contains(leader.index), leader.core?.replica.raft.isReady == true {
                progress.leaderFoundAt = time
                return
            }
            let hasLeader = leader.map { healthyNodes.contains($0.index) } ?? false
            let timeout = 10 * plan.knobs.raft.electionTimeout.upperBound.nanoseconds
            // If there is a leader, allow extra time for it to become ready. It can't commit until enough
            // followers have fetched its snapshot to form a majority.
            if time - progress.healedAt > (hasLeader ? timeout + 35_000_000_000 : timeout) {
                fail(
                    "V1", "no \(hasLeader ? "ready " : "")leader within ten election timeouts: \(nodeStates)")
            }
        } else if progress.settling == nil, let leaderFoundAt = progress.leaderFoundAt,
            time - leaderFoundAt > 2_000_000_000
        {
            // The clients have run against the recovered cluster for a while, so stop them.
            phase = .settling
            emit(.phase(.settling))
            progress.settling = time
        }
    }

    /// After the clients have stopped, waits for their pending operations. Then sends test writes and reads
    /// (probes) and runs the final checks.
    private func checkSettled(since settling: Int64) {
        // Allow 65 s, to cover two possible delays. A snapshot chunk lost before the faults ended takes 30 s
        // to time out. And if the limit on pending writes is small, the cleanup write for a disconnected
        // client can block other writes for a minute.
        let limit = settling + 65_000_000_000
        guard clients.allSatisfy({ $0.pendingOperation == nil }) else {
            if time > limit {
                fail(
                    "V2",
                    """
                    client operations are still pending long after the clients stopped sending requests: \
                    \(pendingOperations)
                    """
                )
            }
            return
        }
        guard probe(until: limit) else { return }
        if let check = progress.check { return checkProgress(at: check) }
        if let machineFault = progress.machineFault { return checkProgress(at: machineFault) }
        if let reason = pendingChange ?? whyNotSettled() {
            if time > limit { fail("V3", "\(reason): \(nodeStates)") }
            return
        }
        if !beginFinalCheck(), !beginDivergence() { isOver = true }
    }

    private var pendingOperations: String {
        clients.compactMap(\.pendingOperation).map { "\(operations[Int($0)])" }.joined(separator: "; ")
    }

    /// Sends a write and a read through each node of the healthy set, one at a time. Returns true when all
    /// have completed.
    private func probe(until limit: Int64) -> Bool {
        if let number = progress.probe {
            switch operations[number].outcome {
            case nil: return false
            case .written, .item, .items, .evaluated: progress.probed += 1
            case .refused(let reason), .unknown(let reason):
                guard time > limit else { break }
                fail(
                    "V2",
                    "after the faults ended, n\(operations[number].node + 1) could not complete "
                        + "\(operations[number].action): \(reason); \(nodeStates)")
            }
            progress.probe = nil
        }
        guard progress.probed < 2 * healthyNodes.count else { return true }
        let index = healthyNodes[progress.probed / 2]
        let key = SimulatedClient.plainKey(index % max(1, plan.keys.plain))
        let value = Array("probe.\(operations.count)".utf8)
        progress.probe = operations.count
        invoke(
            progress.probed % 2 == 0
                ? .write(.put(key: key, value: value, guard: nil, returnPrevious: false), forwards: true)
                : .range(.all, limit: 1000, isStale: false),
            client: -1 - progress.probed, at: index, arrives: .milliseconds(1), clientTimeout: .seconds(4))
        return false
    }

    /// Returns the reason why the cluster has not converged, or nil if it has.
    private func whyNotSettled() -> String? {
        guard let leader, let raft = leader.core?.replica.raft else { return "there is no leader" }
        let first = nodes[healthyNodes[0]].core?.replica.keyspace
        for index in healthyNodes {
            guard nodes[index].state == .running, let node = nodes[index].core else {
                return "n\(index + 1) is \(nodes[index].state)"
            }
            if node.replica.keyspace.appliedIndex != raft.lastIndex {
                return
                    """
                    n\(index + 1) has applied entries up to index \(node.replica.keyspace.appliedIndex), but \
                    the leader's last index is \(raft.lastIndex)
                    """
            }
            if node.replica.keyspace.agreedLevel < .newest {
                return "n\(index + 1) is still at format level \(node.replica.keyspace.agreedLevel)"
            }
            if let reason = whyNotIdle(node, index) { return reason }
        }
        if joiningNodes.contains(where: \.isRequestPending) { return "a join request is pending" }
        // A removed node must stop campaigning, but only if it contacts a remaining member. Otherwise it has
        // no way to learn of its removal.
        for index in removedNodes where nodes[index].isCampaigning(among: healthyNodes) {
            return "n\(index + 1) was removed, but is still campaigning"
        }
        for index in healthyNodes where nodes[index].core?.replica.keyspace.digest != first?.digest {
            fail(
                "I19",
                """
                n\(index + 1) and n\(healthyNodes[0] + 1) differ after applying the same entries: \
                \(nodeStates)
                """
            )
        }
        return nil
    }

    private func whyNotIdle(_ node: RaftNode, _ index: Int) -> String? {
        let name = "n\(index + 1)"
        for link in node.links
        where healthyNodes.contains(Int(link.id.rawValue) - 1) && link.outbox.count > 64 {
            return "\(name) has \(link.outbox.count) messages queued for n\(link.id)"
        }
        if nodes[index].inbox.count > 64 { return "\(name) is not draining its inbox" }
        if !nodes[index].pendingOperations.isEmpty {
            return "\(name) has \(nodes[index].pendingOperations.count) client requests pending"
        }
        return nil
    }
}

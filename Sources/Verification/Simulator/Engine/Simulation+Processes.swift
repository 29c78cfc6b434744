// Starting, ending, pausing and resuming processes.

import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import WAL

extension Simulation {
    func start(_ node: SimulatedNode) {
        node.state = .starting
        node.isPoweredOff = false
        node.incarnation += 1
        let span = node.random.duration(.zero, node.machine.start + node.machine.start)
        queue.add(
            .started(node: Int32(node.index), incarnation: Int32(node.incarnation)),
            at: time + span.nanoseconds)
    }

    /// Schedules the start of a process that is down.
    func scheduleStart(_ node: SimulatedNode, after span: Instant.TimeAmount) {
        queue.add(
            .start(node: Int32(node.index), incarnation: Int32(node.incarnation)),
            at: time + max(0, span.nanoseconds))
    }

    func finishStart(_ node: SimulatedNode) {
        let localTime = node.clock.now(time)
        do throws(RestoreError) {
            guard try hasState(node) else { return }
            // On a restart in a multi-node cluster, an empty disk may mean lost data, so the node must check
            // with its peers. Only on the first start is the cluster known to be new.
            if node.hasStartedBefore, nodes.count > 1 { node.settings.newDisk = node.random.next() }
            let restored = try restore(
                node.settings, disk: node.disk, seed: node.random.next(), now: localTime)
            node.hasStartedBefore = true
            let replica = restored.replica
            let incarnation = node.random.next()
            guard let peers = peers(of: node, replica) else { return }
            let hasDetectedLoss = restored.voterState?.hasVote == false
            node.recordRecovery(AcknowledgedState(of: replica.raft), hasDetectedLoss: hasDetectedLoss)
            if node.lostState != nil, !hasDetectedLoss, !node.hasUndetectableDamage {
                fail(
                    "I44",
                    "n\(node.index + 1) failed to notice detectable disk damage: it started in term "
                        + "\(replica.raft.term) with a log ending at \(replica.raft.lastPosition), "
                        + "although it had acknowledged \(node.acknowledged)")
                return
            }
            node.voteEligibility = VoteEligibility(
                localID: node.id, peers: peers, voterState: restored.voterState, newDisk: restored.newDisk,
                at: localTime)
            node.isCheckingEligibility = node.voteEligibility?.isSettled == false
            (node.peers, node.followedChanges, node.departed) = (peers, 0, [])
            node.core = RaftNode(
                cluster: Self.cluster, peers: peers, replica: replica, incarnation: incarnation)
            // The simulation skips the bootstrap, in which the founders learn of each other's disks.
            if !node.joinsLater, !node.hasLostData {
                for peer in node.settings.voters { node.core?.recordBootstrapPeer(peer) }
            }
            node.log = LogThread(restored.log)
            node.checkpoints = CheckpointThread(
                CheckpointManager(
                    store: restored.checkpoints, cluster: Self.cluster, storeLimits: node.settings.storeLimits
                ))
            node.directory = DirectoryHolder(restored.directory)
        } catch {
            if node.disk.isDead { return terminate(node, node.diskCrashCause) }
            node.disk.crash(using: &node.random, power: false)
            return failStart(node, error.description, permanently: false)
        }
        _ = node.disk.takeConsumed()
        node.acknowledged = node.recovered
        node.state = .running
        node.deadline = node.readDeadline()
        node.busyUntil = time
        node.startFailures = 0
        hash.add(node.index << 32 ^ node.incarnation)
        emit(.started(node: node.index))
        if node.isDiskReplaced {
            (node.isDiskReplaced, node.hasDiskDamage, node.hasUndetectableDamage) = (false, false, false)
        }
        turn(node)
        if node.isAlive { wakeLog(node) }
    }

    /// Returns the node's peers, from the member list in its replicated state if there is one. If the peers
    /// can't be determined, fails the node's start and returns nil.
    private func peers(of node: SimulatedNode, _ replica: borrowing Replica) -> [NodeID]? {
        if replica.keyspace.memberList.version > 0 {
            return replica.members.map(\.id).filter { $0 != node.id }
        }
        guard node.joinsLater else { return node.settings.voters.filter { $0 != node.id } }
        node.disk.crash(using: &node.random, power: false)
        failStart(
            node, "the node joined the cluster, but its data directory has no member list", permanently: false
        )
        return nil
    }

    /// Records a failed start. The supervisor retries a few times, because the cause may be transient.
    private func failStart(_ node: SimulatedNode, _ reason: String, permanently: Bool) {
        node.state = .refused(reason)
        node.startFailures += 1
        statistics.failedStarts += 1
        emit(.failedToStart(node: node.index, reason: reason))
        if !permanently && (node.startFailures < 5 || (phase == .safety && !node.hasDiskDamage)) {
            return scheduleStart(node, after: .milliseconds(500 * node.startFailures))
        }
        node.isLost = true
        if !node.hasDiskDamage {
            return fail("V6", "n\(node.index + 1) can't start although its disk is intact: \(reason)")
        }
        if phase != .safety { removeFromHealthyNodes(node) }
    }

    /// Ends the process.
    func terminate(_ node: SimulatedNode, _ cause: ExitCause) {
        guard node.isAlive || node.state == .starting else { return }
        interruptLog(node)
        interruptCheckpoint(node)
        node.log = nil
        node.checkpoints = nil
        node.directory = nil
        node.disk.crash(using: &node.random, power: cause == .power)
        node.isPoweredOff = cause == .power
        let wasStarting = node.state == .starting
        node.state = .down
        node.inbox = []
        node.parked = [:]
        node.deferred = []
        (node.wakeAt, node.busyUntil, node.loopStallsUntil) = (.max, 0, 0)
        node.diskCrashCause = .killed
        hash.add(node.index << 32 ^ node.incarnation << 8 ^ 1)
        emit(.died(node: node.index, cause))
        closeClientConnections(of: node)
        if !wasStarting { closeConnections(of: node) }
        // The supervisor restarts a process that exits on an error.
        if case .failed = cause { scheduleStart(node, after: .milliseconds(200 + node.random.below(2000))) }
        if let wait = node.restartAfterDiskCrash {
            node.restartAfterDiskCrash = nil
            scheduleStart(node, after: wait)
        }
        // Once fault injection has ended, restart any node that is required to make progress (the healthy
        // set).
        if phase != .safety, healthyNodes.contains(node.index) {
            scheduleStart(node, after: .milliseconds(100))
        }
    }

    func pause(_ node: SimulatedNode) -> Bool {
        guard node.state == .running else { return false }
        node.state = .paused
        emit(.paused(node: node.index))
        return true
    }

    func resume(_ node: SimulatedNode) {
        guard node.state == .paused else { return }
        node.state = .running
        emit(.resumed(node: node.index))
        let deferred = node.deferred
        node.deferred = []
        for due in deferred { queue.add(due, at: time) }
        node.wakeAt = .max
        turn(node)
        guard node.isAlive else { return }
        node.log?.wakeAt = .max
        node.checkpoints?.wakeAt = .max
        wakeLog(node)
        if node.isAlive { wakeCheckpoint(node) }
    }
}

extension AcknowledgedState {
    /// Creates the state that a node has just recovered from disk. It answers for a lost tail, too.
    init(of raft: Raft) {
        (term, vote, last) = (raft.term, raft.vote, raft.lastPosition)
        if let lostTail = raft.lostTail, !reaches(lostTail) { last = lostTail }
    }
}

extension SimulatedNode {
    /// Compares the state recovered from disk with the acknowledged state.
    fileprivate func recordRecovery(_ recovered: AcknowledgedState, hasDetectedLoss: Bool) {
        self.recovered = recovered
        self.hasDetectedLoss = hasDetectedLoss
        lossReporter = nil
        // Clear a data loss from an earlier restart only if the recovered state now includes what was lost.
        if let lostState, !lostState.isMissing(by: recovered) { self.lostState = nil }
        if hasDiskDamage, acknowledged.isMissing(by: recovered) { lostState = lostState ?? acknowledged }
        lacksVote = lostState != nil || hasDetectedLoss
    }
}

// Starting, ending, pausing and resuming processes.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

extension Simulation {
    func start(_ node: SimulatedNode) {
        node.state = .starting
        node.isDark = false
        node.life += 1
        let span = node.random.span(.zero, node.machine.start + node.machine.start)
        queue.add(.started(node: Int32(node.index), life: Int32(node.life)), at: time + span.nanoseconds)
    }

    /// Schedules the start of a process that is down.
    func planStart(_ node: SimulatedNode, after span: Instant.Span) {
        queue.add(
            .start(node: Int32(node.index), life: Int32(node.life)), at: time + max(0, span.nanoseconds))
    }

    func finishStart(_ node: SimulatedNode) {
        let own = node.clock.now(time)
        do throws(RestoreError) {
            guard try hasState(node) else { return }
            // At the first start the cluster is known to be new. At later starts the node checks with its
            // peers.
            if node.hasBegun, nodes.count > 1 { node.settings.newDisk = node.random.next() }
            let restored = try restore(node.settings, disk: node.disk, seed: node.random.next(), now: own)
            node.hasBegun = true
            let replica = restored.replica
            let incarnation = node.random.next()
            guard let peers = peers(of: node, replica) else { return }
            let knowsLoss = restored.standing?.hasVote == false
            node.note(Acknowledged(of: replica.raft), knowsLoss: knowsLoss)
            if node.forgotten != nil, !knowsLoss, !node.isSilentlyInjured {
                fail(
                    "I44",
                    "n\(node.index + 1) started with a log up to \(replica.raft.lastPosition) in term "
                        + "\(replica.raft.term) although it had acknowledged \(node.acknowledged), and "
                        + "missed detectable disk damage")
                return
            }
            node.entitlement = Entitlement(
                own: node.id, peers: peers, standing: restored.standing, newDisk: restored.newDisk, at: own)
            node.isAsking = node.entitlement?.isSettled == false
            (node.peers, node.followedChanges, node.departed) = (peers, 0, [])
            node.core = Node(
                cluster: Self.cluster, peers: peers, replica: replica, incarnation: incarnation)
            node.log = LogThread(restored.log)
            node.checkpoints = CheckpointThread(
                CheckpointKeeper(
                    store: restored.checkpoints, cluster: Self.cluster, storeLimits: node.settings.storeLimits
                ))
            node.folder = FolderHolder(restored.folder)
        } catch {
            if node.disk.isDead { return die(node, node.deathAtDisk) }
            node.disk.crash(using: &node.random, power: false)
            return refuse(node, error.description, forGood: false)
        }
        _ = node.disk.takeConsumed()
        node.acknowledged = node.found
        node.state = .running
        node.deadline = node.readDeadline()
        node.busyUntil = time
        node.startFailures = 0
        hash.add(node.index << 32 ^ node.life)
        emit(.started(node: node.index))
        if node.isEmptied { (node.isEmptied, node.isInjured, node.isSilentlyInjured) = (false, false, false) }
        turn(node)
        if node.isAlive { wakeLog(node) }
    }

    /// Returns the other members, from the replicated state if it lists them. Returns nil, and fails the
    /// start, if the node has no way to know them.
    private func peers(of node: SimulatedNode, _ replica: borrowing Replica) -> [NodeID]? {
        if replica.keyspace.memberList.version > 0 {
            return replica.members.map(\.id).filter { $0 != node.id }
        }
        guard node.isNewcomer else { return node.settings.voters.filter { $0 != node.id } }
        node.disk.crash(using: &node.random, power: false)
        refuse(node, "it joined the cluster, but its data directory has no member list", forGood: false)
        return nil
    }

    /// Records a failed start. The supervisor retries a few times, because the cause may be transient.
    private func refuse(_ node: SimulatedNode, _ reason: String, forGood: Bool) {
        node.state = .refused(reason)
        node.startFailures += 1
        statistics.refusals += 1
        emit(.refusedToStart(node: node.index, reason: reason))
        if !forGood && (node.startFailures < 5 || (phase == .safety && !node.isInjured)) {
            return planStart(node, after: .milliseconds(500 * node.startFailures))
        }
        node.isLost = true
        if !node.isInjured {
            return fail("V6", "n\(node.index + 1) can't start although its disk is intact: \(reason)")
        }
        if phase != .safety { leaveCore(node) }
    }

    /// Ends the process.
    func die(_ node: SimulatedNode, _ death: Death) {
        guard node.isAlive || node.state == .starting else { return }
        interruptLog(node)
        interruptCheckpoint(node)
        node.log = nil
        node.checkpoints = nil
        node.folder = nil
        node.disk.crash(using: &node.random, power: death == .power)
        node.isDark = death == .power
        let wasStarting = node.state == .starting
        node.state = .down
        node.inbox = []
        node.parked = [:]
        node.deferred = []
        (node.wakeAt, node.busyUntil, node.loopStallsUntil) = (.max, 0, 0)
        node.deathAtDisk = .killed
        hash.add(node.index << 32 ^ node.life << 8 ^ 1)
        emit(.died(node: node.index, death))
        closeCalls(of: node)
        if !wasStarting { closeConnections(of: node) }
        // The supervisor restarts a process that exits on an error.
        if case .failed = death { planStart(node, after: .milliseconds(200 + node.random.below(2000))) }
        if let wait = node.restartAfterDiskDeath {
            node.restartAfterDiskDeath = nil
            planStart(node, after: wait)
        }
        // After the faults have ended, a node of the healthy set must not stay down.
        if phase != .safety, core.contains(node.index) { planStart(node, after: .milliseconds(100)) }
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

extension Acknowledged {
    /// Creates the state that a node has just recovered from disk.
    init(of raft: Raft) { (term, vote, last) = (raft.term, raft.vote, raft.lastPosition) }
}

extension SimulatedNode {
    /// Compares the state recovered from disk with the acknowledged state.
    fileprivate func note(_ found: Acknowledged, knowsLoss: Bool) {
        self.found = found
        self.knowsLoss = knowsLoss
        informant = nil
        // An earlier loss still counts unless the node has recovered from it.
        if let forgotten, !forgotten.isForgotten(by: found) { self.forgotten = nil }
        if isInjured, acknowledged.isForgotten(by: found) { forgotten = forgotten ?? acknowledged }
        lacksVote = forgotten != nil || knowsLoss
    }
}

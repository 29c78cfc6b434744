// A node's event loop. Each iteration (a turn) feeds all queued items to the node, and performs the effects
// that the node returns.

import Consensus
import Primitives
import Replication
import Store

extension Simulation {
    /// Queues an item for a node's event loop, which handles it immediately if it is idle.
    func deliver(_ item: InboxItem, to node: SimulatedNode) {
        node.inbox.append(item)
        turn(node)
    }

    func wake(_ node: SimulatedNode, _ incarnation: Int32) {
        guard node.incarnation == Int(incarnation), node.wakeAt <= time else { return }
        node.wakeAt = .max
        turn(node)
    }

    func scheduleWake(_ node: SimulatedNode, at moment: Int64) {
        let moment = max(moment, time)
        guard moment < node.wakeAt else { return }
        node.wakeAt = moment
        queue.add(.wake(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: moment)
    }

    /// Runs one event loop iteration (a turn), if the node has work and is not busy.
    func turn(_ node: SimulatedNode) {
        guard node.state == .running, violation == nil else { return }
        let freeAt = max(node.busyUntil, node.loopStallsUntil)
        guard time >= freeAt else { return scheduleWake(node, at: freeAt) }
        let localTime = node.clock.now(time)
        guard !node.inbox.isEmpty || node.deadline <= localTime else { return scheduleDeadline(node) }
        let wall = node.clock.wall(time)
        checkForBusyLoop(node)
        if node.nextMemoryCheck <= time { reportFreeMemory(of: node, localTime, wall) }
        let failure = processInbox(of: node, localTime, wall)
        guard advanceVoteEligibility(of: node, localTime, wall) else { return events.removeAll() }
        if node.readDeadline() <= localTime { step(node, .timeout, localTime, wall) }
        if let write = proposeLevel(on: node, localTime, wall) { step(node, .write(write), localTime, wall) }
        node.core?.endTurn(at: localTime, wall: wall, into: &effects)
        sendRemovalNotices(from: node)
        node.deadline = node.readDeadline()
        node.busyUntil =
            time + node.machine.turn.nanoseconds + node.machine.event.nanoseconds * Int64(events.count)
        statistics.turns += 1
        hashTurn(node)
        recordRevisions(node)
        if isObserved {
            emit(
                .turn(
                    Turn(
                        node: node.index, incarnation: node.incarnation, now: localTime, wall: wall,
                        events: events,
                        effects: effects)))
        }
        events.removeAll(keepingCapacity: true)
        perform(node, localTime)
        if let failure, node.isAlive { return terminate(node, .failed(failure)) }
        guard node.state == .running else { return }
        if !node.inbox.isEmpty { return scheduleWake(node, at: node.busyUntil) }
        scheduleDeadline(node)
    }

    private func step(_ node: SimulatedNode, _ event: NodeEvent, _ localTime: Instant, _ wall: WallTime) {
        node.core?.step(event, at: localTime, wall: wall)
        events.append(event)
    }

    private func scheduleDeadline(_ node: SimulatedNode) {
        guard let moment = node.clock.time(of: node.deadline) else { return }
        scheduleWake(node, at: max(moment, node.busyUntil))
    }

    /// Feeds the queued items to the node. Returns the reason if the process must exit.
    private func processInbox(of node: SimulatedNode, _ localTime: Instant, _ wall: WallTime) -> String? {
        var failure: String?
        var items: [InboxItem] = []
        swap(&items, &node.inbox)
        for index in items.indices {
            switch items[index] {
            case .event(let event) where rejectsRemovedPeer(event, node): break
            case .event(let event):
                step(node, event, localTime, wall)
                if case .checkpoint(.part(let request, let offset, let bytes, let total)) = event {
                    sendChunk(request, offset: offset, bytes, total: total)
                }
            case .call(let operation):
                if let event = handle(call: Int(operation), node, localTime, wall) {
                    step(node, event, localTime, wall)
                }
            case .serve(let request, let position, let offset, let count):
                enqueueCheckpointCommand(node, .serve(request, position, offset: offset, count: count))
            case .clientDisconnected(let operation):
                if let event = handle(disconnected: Int(operation), node, localTime, wall) {
                    step(node, event, localTime, wall)
                }
            case .peerStateReply(let reply, let question, let peer):
                handlePeerStateReply(reply, requestNumber: question, from: peer, node, localTime, wall)
            case .backup: node.core?.requestCheckpoint(at: localTime, wall: wall)
            case .removed(let peer): handleRemoval(of: node, by: peer, localTime, wall)
            case .fatal(let reason): failure = reason
            }
        }
        // Reuse the array's storage, unless more items have arrived meanwhile.
        items.removeAll(keepingCapacity: true)
        if node.inbox.isEmpty { swap(&items, &node.inbox) }
        return failure
    }

    private func perform(_ node: SimulatedNode, _ localTime: Instant) {
        var pending: [NodeEffect] = []
        swap(&pending, &effects)
        for index in pending.indices {
            switch pending[index] {
            case .log(let command): node.log?.inbox.append(command)
            case .checkpoint(let command): node.checkpoints?.inbox.append(command)
            case .post(let envelope): post(envelope, from: node)
            case .respond(let request, let envelope): respond(request, envelope, from: node)
            case .fetch(let id, let reference, let source): fetch(id, reference, from: source, node)
            case .cancelFetch(let id): cancelFetch(id, of: node)
            case .consistency(let effect): perform(effect, node)
            case .client(let effect): perform(effect, node)
            }
        }
        pending.removeAll(keepingCapacity: true)
        swap(&pending, &effects)
        wakeLog(node)
        // The process may have crashed during a disk operation.
        if node.isAlive { wakeCheckpoint(node) }
    }

    private func perform(_ effect: ReplicaEffect, _ node: SimulatedNode) {
        switch effect {
        case .applied(let token, let id, let outcome): finish(token, id, outcome, node)
        case .settled(let id, let outcome): settle(id, outcome, node)
        case .replaced: recheckParkedRequests(node)
        case .rejected(let token, _, let rejection):
            guard token != Self.noClientToken else { break }
            respond(
                call: token, rejection.isDefinite ? .refused("\(rejection)") : .unknown("\(rejection)"), node)
        case .readable(let token): read(call: token, node)
        case .readRejected(let token, let rejection): respond(call: token, .refused("\(rejection)"), node)
        case .transition(let transition):
            if transition.to == .leader { statistics.elections += 1 }
        case .changed, .stepped, .announced, .messageEnded, .deliver, .traced, .transferEnded, .inShard: break
        // These effects are handled inside `RaftNode`.
        case .persist, .send, .readLog, .checkpoint, .fetchSnapshot, .frozen: break
        }
    }

    private func recordRevisions(_ node: SimulatedNode) {
        guard plan.coordination.writesPerThousand > 0 else { return }
        node.withCore { otherRevisions.record($0.replica.keyspace, at: time) }
    }

    private func enqueueCheckpointCommand(_ node: SimulatedNode, _ command: CheckpointCommand) {
        node.checkpoints?.inbox.append(command)
    }

    private func hashTurn(_ node: SimulatedNode) {
        node.withCore { core in
            hash.add(node.index << 48 | events.count << 24 | effects.count)
            hash.add(core.replica.raft.term.rawValue << 32 ^ core.replica.raft.commit.rawValue)
            hash.add(core.replica.keyspace.appliedIndex.rawValue << 32 ^ core.replica.raft.lastIndex.rawValue)
            hash.add(core.replica.keyspace.revision.rawValue << 32 ^ core.durable)
        }
    }

    /// Fails the run if a node's event loop keeps iterating without any input.
    private func checkForBusyLoop(_ node: SimulatedNode) {
        node.idleTurns = node.inbox.isEmpty ? node.idleTurns + 1 : 0
        if node.idleTurns > 20_000 {
            fail(
                "V5",
                """
                the event loop of n\(node.index + 1) is spinning: \
                \(node.core.map { "\($0.replica.raft)" } ?? "")
                """
            )
        }
    }
}

extension SimulatedNode {
    /// Returns the node's deadline without copying the node.
    func readDeadline() -> Instant {
        guard isCheckingEligibility, let voteEligibility else { return withCore { $0.deadline } ?? .never }
        return withCore { min($0.deadline, voteEligibility.deadline(of: $0)) } ?? .never
    }

    /// Accesses the node in place, because binding it to a variable would copy it.
    func withCore<Result>(_ body: (inout RaftNode) -> Result) -> Result? { core?.withInPlace(to: body) }
}

extension RaftNode {
    /// Runs `body` on the node in place. This method is mutating because Swift unwraps an optional without
    /// copying only for a mutating method.
    @inline(never) fileprivate mutating func withInPlace<Result>(to body: (inout RaftNode) -> Result)
        -> Result
    {
        body(&self)
    }
}

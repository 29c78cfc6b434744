import Primitives

extension Simulation {
    /// Dispatches a scheduled event.
    func handle(_ event: ScheduledEvent) {
        switch event {
        case .wake(let node, let incarnation): wake(nodes[Int(node)], incarnation)
        case .log, .logDone, .logWake, .checkpoint, .checkpointDone, .checkpointWake: handleThread(event)
        case .start(let node, let incarnation):
            let node = nodes[Int(node)]
            guard node.incarnation == Int(incarnation), !node.isExcluded, !node.isLost else { break }
            if node.state == .down || node.hasFailedToStart { start(node) }
        case .started(let node, let incarnation):
            if isRunning(node, incarnation, event, orStarting: true) { finishStart(nodes[Int(node)]) }
        case .resume(let node, let incarnation):
            if nodes[Int(node)].incarnation == Int(incarnation) { resume(nodes[Int(node)]) }
        case .peerStateRequest(let index): receivePeerStateRequest(Int(index))
        case .peerStateReply(let index): receivePeerStateReply(Int(index))
        case .request, .response, .broken, .connectionClosed, .sweep, .disconnected: handleNetwork(event)
        case .chunkRequest(let fetch, let generation): receiveChunkRequest(Int(fetch), generation)
        case .chunk(let fetch, let generation): receiveChunk(Int(fetch), generation)
        case .fetchFailed(let fetch, let generation, let attempt):
            let state = network.fetches[Int(fetch)]
            if state.isOpen, state.generation == generation, state.attempt == attempt {
                failFetch(Int(fetch))
            }
        case .client(let client): sendNextRequest(Int(client))
        case .call(let operation): receiveClientRequest(Int(operation))
        case .reply(let operation): receiveReply(Int(operation))
        case .giveUp(let operation): timeOut(Int(operation))
        case .fault(let index): beginFault(Int(index))
        case .faultEnds(let index): endFault(Int(index))
        case .flap(let index): flap(Int(index))
        case .heal: heal()
        case .membershipChange, .joinRequest, .fetchBackup, .removalNotice, .decommission:
            handleMembers(event)
        case .checkProgress: checkProgress()
        }
    }

    private func handleMembers(_ event: ScheduledEvent) {
        switch event {
        case .membershipChange(let change): self.applyPlannedChange(Int(change))
        case .joinRequest(let newcomer): requestJoin(Int(newcomer))
        case .fetchBackup(let node, let incarnation):
            if isRunning(node, incarnation, event, orStarting: true) { fetchBackup(for: nodes[Int(node)]) }
        case .removalNotice(let from, let to): receiveRemovalNotice(from: Int(from), to: nodes[Int(to)])
        case .decommission(let node): decommission(nodes[Int(node)])
        default: break
        }
    }

    private func handleThread(_ event: ScheduledEvent) {
        switch event {
        case .log(let node, let incarnation):
            if isRunning(node, incarnation, event) { runLogCommands(nodes[Int(node)]) }
        case .logDone(let node, let incarnation):
            if isRunning(node, incarnation, event) { finishLog(nodes[Int(node)]) }
        case .logWake(let node, let incarnation):
            if isRunning(node, incarnation, event) { wakeLog(nodes[Int(node)]) }
        case .checkpoint(let node, let incarnation):
            if isRunning(node, incarnation, event) { runCheckpointCommands(nodes[Int(node)]) }
        case .checkpointDone(let node, let incarnation):
            if isRunning(node, incarnation, event) { finishCheckpoint(nodes[Int(node)]) }
        case .checkpointWake(let node, let incarnation):
            if isRunning(node, incarnation, event) { wakeCheckpoint(nodes[Int(node)]) }
        default: break
        }
    }

    private func handleNetwork(_ event: ScheduledEvent) {
        switch event {
        case .request(let post, let generation, let copy):
            receiveRequest(SimulatedRequestID(slot: post, generation: generation), copy: Int(copy))
        case .response(let post, let generation):
            receiveResponse(SimulatedRequestID(slot: post, generation: generation))
        case .broken(let post, let generation):
            handleBrokenConnection(SimulatedRequestID(slot: post, generation: generation))
        case .connectionClosed(let post, let generation, let copy):
            handleClosedConnection(SimulatedRequestID(slot: post, generation: generation), copy: Int(copy))
        case .sweep(let link): expireRequests(Int(link))
        case .disconnected(let node, let incarnation, let peer):
            handleDisconnect(Int(node), Int(incarnation), of: Int(peer))
        default: break
        }
    }

    /// Returns whether the process that a scheduled event targets still exists and is running. If the process
    /// is paused, the event is deferred until the process resumes.
    private func isRunning(
        _ index: Int32, _ incarnation: Int32, _ event: ScheduledEvent, orStarting: Bool = false
    ) -> Bool {
        let node = nodes[Int(index)]
        guard node.incarnation == Int(incarnation) else { return false }
        switch node.state {
        case .running: return true
        case .starting: return orStarting
        case .paused:
            node.deferred.append(event)
            return false
        case .down, .refused: return false
        }
    }
}

extension SimulatedNode {
    var hasFailedToStart: Bool { if case .refused = state { true } else { false } }
}

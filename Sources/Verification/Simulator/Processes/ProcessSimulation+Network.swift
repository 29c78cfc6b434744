// Requests between nodes, with the checks that the server makes before a node sees them.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import Wire

/// The links between the machines.
struct MachineNetwork {
    var lossPerMillion = 0
    var maxDelay = Instant.TimeAmount.milliseconds(1)
    /// A bit mask of the machines on one side of the network partition.
    var partition = 0

    func connects(_ a: SimulatedMachine, _ b: SimulatedMachine) -> Bool {
        (partition >> a.index) & 1 == (partition >> b.index) & 1
    }
}

/// An HTTP request from one node to another.
struct PeerCall {
    /// The reason why a node rejected a request.
    enum Rejection { case foreignHistory, removed, other }

    let sender: NodeProcess
    /// The intended recipient. A different member may be running at its address.
    let peer: NodeID
    /// Reports a failure to the sender. The argument is whether the request may have arrived.
    let failed: (Bool) -> Void
}

extension ProcessSimulation {
    /// Returns the delay of a packet, or nil if it is lost.
    private func delay(from a: SimulatedMachine, to b: SimulatedMachine) -> Instant.TimeAmount? {
        guard network.connects(a, b), !random.happens(network.lossPerMillion) else { return nil }
        let isLate = random.happens(network.lossPerMillion)
        return random.logUniform(.microseconds(100), isLate ? .milliseconds(900) : network.maxDelay)
    }

    func abort(_ call: PeerCall, reached: Bool, after delay: Instant.TimeAmount = .milliseconds(1)) {
        after(delay, in: call.sender) { call.failed(reached) }
    }

    private func send(_ call: PeerCall, arrive: @escaping (NodeProcess) -> Void) {
        statistics.peerRequests += 1
        guard let target = address(of: call.peer, for: call.sender) else {
            return abort(call, reached: false)
        }
        guard let delay = delay(from: call.sender.machine, to: target) else {
            return abort(call, reached: true, after: .seconds(1))
        }
        after(delay) {
            guard let receiver = target.process else { return self.abort(call, reached: false) }
            guard receiver.id == call.peer else { return self.reject(call, .other, by: receiver) }
            arrive(receiver)
        }
    }

    private func reply(to call: PeerCall, from receiver: NodeProcess, arrive: @escaping () -> Void) {
        guard let delay = delay(from: receiver.machine, to: call.sender.machine) else {
            return abort(call, reached: true, after: .seconds(1))
        }
        after(delay, in: call.sender, arrive)
    }

    private func reject(_ call: PeerCall, _ reason: PeerCall.Rejection, by receiver: NodeProcess) {
        reply(to: call, from: receiver) {
            let sender = call.sender
            if reason == .foreignHistory { sender.node.recordForeignHistory(of: call.peer) }
            if reason == .removed, !sender.node.isRemoved {
                self.trace("\(sender.summary) learns from \(receiver.summary) that it was removed")
                sender.node.handleRemoval(
                    reportedBy: call.peer, at: self.now, wall: self.wall(sender.machine))
            }
            call.failed(true)
        }
        if reason == .foreignHistory { turn(receiver) }
    }

    private func decode(_ bytes: [UInt8]) -> Envelope? {
        statistics.bytes += bytes.count
        let envelope = try? Envelope(decoding: bytes)
        if envelope == nil {
            fail(Violation(invariant: "wire", details: "a batch of peer messages can't be decoded"))
        }
        return envelope
    }

    // MARK: Batches of peer messages

    func post(_ envelope: Envelope, from sender: NodeProcess) {
        let (bytes, peer, batch) = (envelope.encode(), envelope.to, envelope.batch)
        let call = PeerCall(sender: sender, peer: peer) { reached in
            self.deliver(.peerFailed(peer, batch: batch, reached: reached), to: sender)
        }
        send(call) { receiver in
            guard let envelope = self.decode(bytes) else { return }
            if receiver.node.rejectsHistory(of: envelope) {
                return self.reject(call, .foreignHistory, by: receiver)
            }
            guard receiver.node.linkIndex(sender.id) != nil || receiver.node.acceptPeer(sender.id) else {
                return self.reject(call, sender.id == receiver.id ? .other : .removed, by: receiver)
            }
            receiver.peerMachines[sender.id] = sender.machine.index
            self.lastToken += 1
            receiver.pendingPeerRequests[self.lastToken] = (call, batch)
            self.deliver(
                .peerRequest(PeerRequestID(self.lastToken), envelope, wantsJSON: false), to: receiver)
        }
    }

    func respond(_ request: PeerRequestID, with envelope: Envelope, from receiver: NodeProcess) {
        guard let (call, batch) = receiver.pendingPeerRequests.removeValue(forKey: request.rawValue) else {
            return
        }
        let bytes = envelope.messages.isEmpty ? nil : envelope.encode()
        reply(to: call, from: receiver) {
            self.deliver(.peerResponded(call.peer, batch: batch, bytes.flatMap(self.decode)), to: call.sender)
        }
    }

    // MARK: Peer state requests at startup

    func requestPeerState(_ peer: NodeID, _ number: UInt64, from sender: NodeProcess) {
        func receive(_ reply: PeerStateReply?) {
            let event = sender.voteEligibility.handle(
                reply, to: number, from: peer, &sender.node, at: now, wall: wall(sender.machine))
            if let event {
                trace(
                    """
                    \(sender.summary) asked member \(peer) about its own earlier state, with the result: \
                    \(event)
                    """
                )
            }
            turn(sender)
        }
        let stamp = sender.stamp
        let call = PeerCall(sender: sender, peer: peer) { _ in receive(nil) }
        send(call) { receiver in
            if receiver.node.rejects(stamp, of: sender.id) {
                return self.reject(call, .foreignHistory, by: receiver)
            }
            if receiver.node.replica.hasRemoved(sender.id) {
                return self.reject(call, .removed, by: receiver)
            }
            guard receiver.node.linkIndex(sender.id) != nil else {
                return self.reject(call, .other, by: receiver)
            }
            let bytes = receiver.voteEligibility.stateReply(of: receiver.node, for: sender.id).encode()
            self.reply(to: call, from: receiver) { receive(PeerStateReply(decoding: bytes)) }
        }
    }

    // MARK: Snapshots

    func fetch(_ id: UInt64, _ reference: SnapshotReference, from source: NodeID, for sender: NodeProcess) {
        let call = PeerCall(sender: sender, peer: source) { _ in
            self.deliver(.fetchFailed(id: id), to: sender)
        }
        send(call) { receiver in
            var reports: [CheckpointReport] = []
            // The states are small enough for one chunk.
            let command = CheckpointCommand.serve(
                PeerRequestID(0), reference.position, offset: 0, count: 1 << 20)
            _ = receiver.checkpoints.manager.handle([command], at: self.now, into: &reports)
            guard receiver.node.outOfService == nil, case .part(_, _, let bytes?, _)? = reports.first else {
                return self.reject(call, .other, by: receiver)
            }
            self.reply(to: call, from: receiver) {
                self.deliver(.fetched(id: id, offset: 0, bytes: bytes, isLast: true), to: sender)
            }
        }
    }
}

import API
import Clocks
import Consensus
import HTTP
import JSON
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import WatchProtocol
import Watches
import Wire

/// Sends the replica's messages to peers, in requests or in responses to theirs.
final class PeerSender: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let metrics: NodeMetrics
    private let peerChannel: any PeerChannel
    private let lagTracker: ReplicaLagTracker
    private let clocks: ClockService
    private let explainer: WriteExplainer
    private let injector: FaultInjector?
    /// What goes behind the path of each request to other nodes, and when one is made for that alone.
    private var statusQuery = ""
    private var nextStatusAt = Instant.zero

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport, metrics: NodeMetrics,
        peerChannel: any PeerChannel, lagTracker: ReplicaLagTracker, clocks: ClockService,
        explainer: WriteExplainer, injector: FaultInjector?
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.metrics = metrics
        self.peerChannel = peerChannel
        self.lagTracker = lagTracker
        self.clocks = clocks
        self.explainer = explainer
        self.injector = injector
    }

    /// Puts a message in line for a peer.
    func send(_ message: PeerMessage, to peer: NodeID) {
        core.node.send(message, to: peer, at: now, wall: wall)
    }

    func post(_ envelope: Envelope) {
        recordForwards(envelope)
        if let injector, !injector.allowsSending(envelope, transmit: self.transmit) { return }
        transmit(envelope)
    }

    /// Hands a batch to the transport.
    func transmit(_ envelope: Envelope) {
        var envelope = envelope
        envelope.clock = clocks.departure()
        let body = envelope.encode()
        metrics.peerBytes(body.count)
        guard let member = roster.member(envelope.to) else { return }
        let url = member.url + "/peer/messages" + (statusQuery.isEmpty ? "" : "?" + statusQuery)
        if !peerChannel.post(.send(peer: member.id, batch: envelope.batch, url: url, body: body)) {
            core.step(.peerFailed(member.id, batch: envelope.batch, reached: false))
        }
    }

    private func recordForwards(_ envelope: Envelope) {
        for case .forward(let forward) in envelope.messages {
            metrics.forwarded(forward.commands.count)
            explainer.recordForward(forward)
        }
    }

    func respond(_ request: PeerRequestID, _ envelope: Envelope, wantsJSON: Bool) {
        recordForwards(envelope)
        var envelope = envelope
        // What does not pass may yet go in a request of its own; the answer then is as if there were nothing.
        if let injector, !envelope.messages.isEmpty,
            !injector.allowsSending(envelope, transmit: self.transmit)
        {
            envelope.messages = []
        }
        if !envelope.messages.isEmpty { envelope.clock = clocks.departure() }
        var response = Response(status: 204)
        if wantsJSON {
            response = Response(
                status: 200, contentType: "application/json", body: envelope.json.serialized(pretty: true))
        } else if !envelope.messages.isEmpty {
            response = Response(
                status: 200, contentType: "application/x-parley-frames", body: envelope.encode())
        }
        transport.respond(to: RequestHandle(request), response)
    }

    /// Sends a request with nothing in it but what every request says. Each peer gets one when it comes:
    /// followers hardly ever talk to each other otherwise.
    func greet(_ peer: NodeID) { post(core.node.envelope([], 0, to: peer)) }

    /// Looks at what there is to say. Requests carry it; but what nodes have to tell each other goes in
    /// answers as well, which don't, so some requests are made for it.
    func publishStatus(clusterShortage: Shortage?, ownShortage: Shortage?) {
        let raft = core.node.replica.raft
        let isLeader = raft.role == .leader
        let copies = lagTracker.refresh()
        // The leader tells what it refuses writes for, others tell it what they are short of themselves.
        let shortage = isLeader ? clusterShortage : ownShortage
        // Each node tells what it sees itself: what it was told would never end.
        let hasVote = core.eligibility.founding == nil
        let lagging = hasVote ? copies.late : copies.late.union([roster.own])
        let previous = statusQuery
        statusQuery = [shortage?.query, lagging.isEmpty ? nil : CopyWatch.remark(on: lagging)]
            .compactMap { $0 }.joined(separator: "&")
        // That all is well again is said once.
        guard statusQuery.isEmpty ? !previous.isEmpty : previous.isEmpty || now >= nextStatusAt else {
            return
        }
        nextStatusAt = now + .milliseconds(500)
        for peer in roster.peers where isLeader || !hasVote || peer.id == raft.leader { greet(peer.id) }
    }
}

import Consensus
import HTTP
import JSON
import NodeServices
import NodeSettings
package import Primitives
package import Replication
import Transport

/// Sends the replica's messages to peers, either in HTTP requests or in the responses to the peers' own
/// requests.
package final class PeerSender: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let metrics: NodeMetrics
    private let peerChannel: any PeerChannel
    private let health: MemberHealth
    private let clocks: ClockService
    private let explainer: WriteExplainer
    private let injector: FaultInjector?
    private let validator: PeerValidator
    /// This node's status (lagging nodes and resource shortages), which is sent in the query string of each
    /// peer request.
    private var statusQuery = ""
    /// The URL of the last request to each peer, and the peer URL that it was made from.
    private var urls: [NodeID: (base: String, messages: String)] = [:]
    private var nextStatusAt = Instant.zero

    /// The components that record what is sent.
    struct Observers {
        let metrics: NodeMetrics
        let health: MemberHealth
        let explainer: WriteExplainer
    }

    init(
        core: ReplicaCore, transport: any ClientTransport, peerChannel: any PeerChannel, clocks: ClockService,
        injector: FaultInjector?, validator: PeerValidator, observers: Observers
    ) {
        environment = core.environment
        self.core = core
        self.transport = transport
        metrics = observers.metrics
        self.peerChannel = peerChannel
        health = observers.health
        self.clocks = clocks
        explainer = observers.explainer
        self.injector = injector
        self.validator = validator
    }

    /// Queues a message for a peer.
    package func send(_ message: PeerMessage, to peer: NodeID) {
        core.node.send(message, to: peer, at: now, wall: wall)
    }

    func post(_ envelope: Envelope) {
        recordForwards(envelope)
        if let injector, !injector.allowsSending(envelope, transmit: self.transmit) { return }
        transmit(envelope)
    }

    /// Passes a batch of messages for one peer to the transport.
    func transmit(_ envelope: Envelope) {
        var envelope = envelope
        envelope.clock = clocks.departure()
        let body = envelope.encode()
        metrics.recordPeerBytes(body.count)
        guard let url = messagesURL(of: envelope.to) else { return }
        if validator.withholdsMessages(from: envelope.to)
            || !peerChannel.post(.send(peer: envelope.to, batch: envelope.batch, url: url, body: body))
        {
            core.step(.peerFailed(envelope.to, batch: envelope.batch, reached: false))
        }
    }

    private func messagesURL(of peer: NodeID) -> String? {
        guard let base = memberList.peerURL(of: peer) else { return nil }
        if let last = urls[peer], last.base == base { return last.messages }
        let url: String = base + "/peer/messages" + (statusQuery.isEmpty ? "" : "?" + statusQuery)
        urls[peer] = (base, url)
        return url
    }

    private func recordForwards(_ envelope: Envelope) {
        for case .forward(let forward) in envelope.messages {
            metrics.recordForwarded(forward.commands.count)
            explainer.recordForward(forward)
        }
    }

    func respond(_ request: PeerRequestID, _ envelope: Envelope) {
        recordForwards(envelope)
        var envelope = envelope
        // If an injected fault delays the messages, this response goes out empty and they may be sent later
        // in a separate request.
        if let injector, !envelope.messages.isEmpty,
            !injector.allowsSending(envelope, transmit: self.transmit)
        {
            envelope.messages = []
        }
        if !envelope.messages.isEmpty { envelope.clock = clocks.departure() }
        var response = Response(status: 204)
        if !envelope.messages.isEmpty {
            response = Response(
                status: 200, contentType: "application/x-parley-frames", body: envelope.encode())
        }
        transport.respond(to: RequestHandle(request), response)
    }

    /// Sends an empty message batch, so that the peer receives this node's headers. Each new peer gets one,
    /// because followers rarely contact each other otherwise.
    package func greet(_ peer: NodeID) {
        if peer != memberList.localID { post(core.node.envelope([], 0, to: peer)) }
    }

    /// Updates the status (lagging nodes and resource shortages) that is sent to peers. Only requests carry
    /// it, but many peer messages travel in responses, so this also sends extra requests.
    func publishStatus(clusterShortage: ResourcePressure?, ownShortage: ResourcePressure?) {
        let isLeader = core.isLeader
        // The leader reports why it rejects writes. Other nodes report their own resource pressure.
        let shortage = isLeader ? clusterShortage : ownShortage
        let hasVote = core.eligibility.bootstrap == nil
        let previous = statusQuery
        statusQuery = ([shortage?.query].compactMap { $0 } + health.status()).joined(separator: "&")
        if statusQuery != previous || urls.count > memberList.members.count { urls = [:] }
        // When there is no longer anything to report, the empty status is sent once.
        guard statusQuery.isEmpty ? !previous.isEmpty : previous.isEmpty || now >= nextStatusAt else {
            return
        }
        nextStatusAt = now + .milliseconds(500)
        announce(to: memberList.peers.map(\.id).filter { isLeader || !hasVote || $0 == core.raft.leader })
    }

    /// Greets those of the peers that depend on this node.
    package func announce(to peers: [NodeID]) {
        guard !peers.isEmpty else { return }
        let skipped: Set<NodeID> = core.otherHosts
        for peer in peers where !skipped.contains(peer) { greet(peer) }
    }
}

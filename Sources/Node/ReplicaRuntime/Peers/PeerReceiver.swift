import API
import Consensus
package import HTTP
package import NodeServices
import NodeSettings
package import Primitives
import Replication
import Store
import Transport

/// Passes the messages in peer requests and responses to the replica.
package final class PeerReceiver: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let metrics: NodeMetrics
    private let gate: ConnectionGate
    private let health: MemberHealth
    private let clocks: ClockService
    private let responder: Responder
    private let validator: PeerValidator
    private let injector: FaultInjector?
    private let peerSender: PeerSender
    private let formatLevels: FormatLevelManager
    private let resources: ResourceLimitEnforcer
    private let peerConnections: PeerConnections
    private let membership: MembershipManager
    /// Called for each batch of messages, before its cluster is checked.
    package var onCaller: (Request, ClusterID, RequestHandle) -> Void = { _, _, _ in }

    /// The components that learn from each batch.
    struct Observers {
        let metrics: NodeMetrics
        let health: MemberHealth
        let clocks: ClockService
        let resources: ResourceLimitEnforcer
    }

    /// The components that may reject a batch.
    struct Guards {
        let gate: ConnectionGate
        let validator: PeerValidator
        let injector: FaultInjector?
    }

    /// The components that track the peers.
    struct Members {
        let formatLevels: FormatLevelManager
        let peerConnections: PeerConnections
        let membership: MembershipManager
    }

    init(
        core: ReplicaCore, responder: Responder, peerSender: PeerSender, observers: Observers, guards: Guards,
        members: Members
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        metrics = observers.metrics
        gate = guards.gate
        health = observers.health
        clocks = observers.clocks
        self.responder = responder
        validator = guards.validator
        injector = guards.injector
        self.peerSender = peerSender
        formatLevels = members.formatLevels
        resources = observers.resources
        peerConnections = members.peerConnections
        membership = members.membership
    }

    func receiveMessages(_ request: Request, on handle: RequestHandle) {
        let envelope: Envelope
        do throws(WireError) {
            envelope = try Envelope(decoding: request.body)
        } catch {
            return responder.rejectPeer(handle, .badRequest, error.description)
        }
        if gate.hasOnlyRestoreProof(request, from: transport.connectionInfo(of: handle)) {
            guard envelope.cluster == memberList.cluster || mayReplaceThisCluster(envelope),
                envelope.to == memberList.localID,
                envelope.history == gate.keyring.restoredHistory(of: request),
                core.node.rejectsHistory(of: envelope)
            else { return responder.rejectUnprovenPeer(on: handle) }
            return validator.rejectForeignHistory(request, from: envelope.from, on: handle)
        }
        onCaller(request, envelope.cluster, handle)
        guard envelope.cluster == memberList.cluster else {
            if mayReplaceThisCluster(envelope), core.node.rejectsHistory(of: envelope) {
                return validator.rejectForeignHistory(request, from: envelope.from, on: handle)
            }
            let detail =
                """
                this node belongs to cluster \(memberList.cluster), but the message is for cluster \
                \(envelope.cluster)
                """
            return responder.rejectPeer(handle, .misdirectedHost, detail)
        }
        // Check the history ID (the cluster's random identity) first. Node IDs from another bootstrap or
        // restore mean nothing here, so the checks of the sender below would be wrong.
        if envelope.to == memberList.localID, core.node.rejectsHistory(of: envelope) {
            return validator.rejectForeignHistory(request, from: envelope.from, on: handle)
        }
        if validator.rejectsRelease(of: request, from: envelope.from, on: handle) { return }
        // Search the links directly, because calling the node's lookup method would copy the node.
        var index = core.node.links.firstIndex { $0.id == envelope.from }
        if index == nil, envelope.to == memberList.localID {
            guard !core.node.replica.hasRemoved(envelope.from) else {
                return validator.rejectRemoved(envelope.from, request, on: handle)
            }
            if membership.addUnknownPeer(envelope.from, at: request.fieldText("parley-peer-url")) {
                index = core.node.links.firstIndex { $0.id == envelope.from }
            }
        }
        guard envelope.to == memberList.localID, let index else {
            let detail =
                """
                the message is from node \(envelope.from) to node \(envelope.to), but this is node \
                \(memberList.localID)
                """
            return responder.rejectPeer(handle, .misdirectedHost, detail)
        }
        guard envelope.group == .first else {
            return responder.rejectPeer(handle, .badRequest, "there is no Raft group \(envelope.group)")
        }
        if request.query.elementsEqual(PeerValidator.removalQuery.utf8) {
            validator.recordRemoval(by: envelope.from)
        }
        let isNew = !peerConnections.isConnected(link: index)
        if peerConnections.insert(handle, link: index) {
            // A peer sends the same headers in every request until it restarts, so read them only once per
            // connection.
            recordAdvertisedURL(request.field("parley-advertise"), by: envelope.from)
            formatLevels.recordPeer(
                level: request.peerLevel,
                version: request.fieldText("parley-version").flatMap { Self.isVersion($0) ? $0 : nil },
                at: index)
            resources.recordMemoryLimit(request.fieldText("parley-memory-limit"), of: envelope.from)
            environment.memberList.announce(request.fieldText("parley-peer-url"), for: envelope.from)
            if isNew, peerConnections.needsGreeting(link: index, incarnation: envelope.incarnation) {
                peerSender.greet(envelope.from)
            }
        }
        resources.recordPeerStatus(request.query, from: envelope.from)
        health.recordStatus(request.query, from: envelope.from)
        if let injector, injector.isLost(envelope) {
            return transport.respond(to: handle, Response(status: 204))
        }
        clocks.observeClock(of: envelope)
        core.step(.peerRequest(PeerRequestID(handle), envelope))
    }

    /// Whether this node is a sole voter that a restored cluster, possibly with another name, addresses as a
    /// member. Being its own quorum, the node would otherwise keep serving beside its replacement.
    private func mayReplaceThisCluster(_ envelope: Envelope) -> Bool {
        envelope.history.origin != nil && envelope.to == memberList.localID
            && core.raft.configuration.voters == [memberList.localID]
    }

    /// Whether a peer's version string is short and printable, and so safe to show to clients.
    private static func isVersion(_ text: String) -> Bool {
        text.utf8.count <= 32 && text.utf8.allSatisfy { (33...126).contains($0) }
    }

    private func recordAdvertisedURL(_ url: ArraySlice<UInt8>?, by peer: NodeID) {
        let url = url.flatMap { MemberList.isValidClientURL($0) ? String(decoding: $0, as: UTF8.self) : nil }
        guard memberList.advertisedURL(of: peer) != url else { return }
        if isPlanted(.ignoresAdvertised) { return }
        environment.memberList.advertise(url, for: peer)
    }

    /// Handles a transport report that no injected fault has intercepted.
    func receive(_ event: PeerReport) {
        switch event {
        case .responded(let peer, let batch, let status, let body):
            if batch == 0 { membership.finishNotice(to: peer, hasResponse: true) }
            guard status == 200 || status == 204 else {
                metrics.recordPeerRejection()
                let isRemoval = validator.indicatesRemoval(status, body)
                if isRemoval {
                    validator.recordRemoval(by: peer, response: body)
                } else if status == 421 || status == 403 {
                    // Try the peer's alternative URL, which may lead to the right node or use the right
                    // scheme (HTTP or HTTPS).
                    membership.relocate(peer)
                }
                // A namespace's replicas are opened, moved and deleted at slightly different times.
                let isExpected = status == 403 || policy.isMovable && (status == 503 || isRemoval)
                if !isExpected, !validator.isHistoryRejected(status, body, by: peer) {
                    let advice =
                        ": a different node or cluster responds at its URL; compare --cluster and "
                        + "--cluster-name, and run parley doctor"
                    let isMisdirected = status == 421 && !isRemoval
                    validator.warn(
                        of: peer, "rejected messages with status \(status)\(isMisdirected ? advice : "")")
                }
                // The peer rejected this batch of messages without processing any. Still report it as
                // possibly delivered, because the transport may have sent an earlier copy that was accepted.
                return core.step(.peerFailed(peer, batch: batch, reached: true))
            }
            let envelope = status == 200 ? try? Envelope(decoding: body) : nil
            // A proxy may serve a page of its own with this status.
            if status == 200, envelope == nil {
                return core.step(.peerFailed(peer, batch: batch, reached: true))
            }
            if let envelope { clocks.observeClock(of: envelope) }
            core.step(.peerResponded(peer, batch: batch, envelope))
        case .failed(let peer, let batch, let reason, let reached):
            if batch == 0 { membership.finishNotice(to: peer, hasResponse: false) }
            // Log only a proxy's responses, and TLS errors, which libcurl always marks with "SSL". Other
            // failures are already visible in the members' status.
            if reason.contains("SSL") || reason.hasPrefix(CallReport.proxyReason) && !policy.isMovable {
                validator.warn(of: peer, "can't be reached: \(reason)")
            }
            peerConnections.recordFailure(of: peer)
            membership.relocate(peer)
            core.step(.peerFailed(peer, batch: batch, reached: reached))
        case .fetched(let id, let offset, let bytes, let isLast):
            core.step(.fetched(id: id, offset: offset, bytes: bytes, isLast: isLast))
        case .fetchFailed(let id, let reason):
            report(.warning("cannot fetch a snapshot: \(reason)"))
            core.step(.fetchFailed(id: id))
        }
    }
}

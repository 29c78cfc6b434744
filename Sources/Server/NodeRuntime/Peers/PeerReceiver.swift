import API
import Clocks
import Consensus
import HTTP
import HTTPServer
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

/// Passes the messages in peer requests and responses to the replica.
final class PeerReceiver: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let metrics: NodeMetrics
    private let gate: ConnectionAdmission
    private let lagTracker: ReplicaLagTracker
    private let clocks: ClockService
    private let responder: Responder
    private let validator: PeerValidator
    private let injector: FaultInjector?
    private let peerSender: PeerSender
    private let formatLevels: FormatLevelManager
    private let resources: ResourceLimitEnforcer
    private let peerConnections: PeerConnections
    private let membership: MembershipManager
    private let discovery: DiscoveryHandler

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport, metrics: NodeMetrics,
        gate: ConnectionAdmission, lagTracker: ReplicaLagTracker, clocks: ClockService, responder: Responder,
        validator: PeerValidator, injector: FaultInjector?, peerSender: PeerSender,
        formatLevels: FormatLevelManager, resources: ResourceLimitEnforcer, peerConnections: PeerConnections,
        membership: MembershipManager, discovery: DiscoveryHandler
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.metrics = metrics
        self.gate = gate
        self.lagTracker = lagTracker
        self.clocks = clocks
        self.responder = responder
        self.validator = validator
        self.injector = injector
        self.peerSender = peerSender
        self.formatLevels = formatLevels
        self.resources = resources
        self.peerConnections = peerConnections
        self.membership = membership
        self.discovery = discovery
    }

    func receiveMessages(_ request: Request, on handle: RequestHandle) {
        let isJSON = request.field("content-type")?.starts(with: "application/json".utf8) ?? false
        var envelope: Envelope
        do throws(WireError) {
            envelope = isJSON ? try Envelope(json: request.body) : try Envelope(decoding: request.body)
        } catch {
            return responder.rejectPeer(handle, isJSON ? .badJSON : .badRequest, error.description)
        }
        if gate.hasOnlyRestoreProof(request, from: transport.connectionInfo(of: handle)) {
            guard !isJSON, envelope.cluster == memberList.cluster || mayReplaceThisCluster(envelope),
                envelope.to == memberList.localID,
                envelope.history == gate.keyring.restoredHistory(of: request),
                core.node.rejectsHistory(of: envelope)
            else { return responder.rejectUnprovenPeer(on: handle) }
            return validator.rejectForeignHistory(request, from: envelope.from, on: handle)
        }
        discovery.recordCaller(request, of: envelope.cluster, on: handle)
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
        // The JSON encoding is for hand-written requests and has no field for the cluster's history ID, so
        // assume this node's.
        if isJSON { envelope.history = core.node.replica.keyspace.history }
        // The history ID is checked first, because node IDs from another bootstrap or restore are meaningless
        // here, even for detecting a removed sender.
        if envelope.to == memberList.localID, core.node.rejectsHistory(of: envelope) {
            return validator.rejectForeignHistory(request, from: envelope.from, on: handle)
        }
        // Searched here, because calling the node's lookup method would copy the node.
        var index = core.node.links.firstIndex { $0.id == envelope.from }
        if index == nil, envelope.to == memberList.localID {
            guard !core.node.replica.hasRemoved(envelope.from) else {
                return responder.rejectPeer(
                    handle, .misdirectedHost, "node \(envelope.from) \(PeerValidator.removalMessage)")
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
            // These headers are the same in every request of a process, so only the first on a connection is
            // read.
            recordAdvertisedURL(request.field("parley-advertise"), by: envelope.from)
            formatLevels.recordPeer(
                level:
                    request.fieldText("parley-level"),
                version: request.fieldText("parley-version").flatMap { Self.isVersion($0) ? $0 : nil },
                at: index)
            resources.recordMemoryLimit(request.fieldText("parley-memory-limit"), of: envelope.from)
            environment.memberList.announce(request.fieldText("parley-peer-url"), for: envelope.from)
            if isNew { peerSender.greet(envelope.from) }
        }
        resources.recordPeerStatus(request.query, from: envelope.from)
        lagTracker.recordStatus(request.query, from: envelope.from)
        if let injector, injector.isLost(envelope) {
            return transport.respond(to: handle, Response(status: 204))
        }
        clocks.observeClock(of: envelope)
        core.step(.peerRequest(PeerRequestID(handle), envelope, wantsJSON: isJSON))
    }

    /// Whether a restored cluster lists this sole voter as a member. A restore may change the cluster's name,
    /// and a sole voter is its own quorum, so it would otherwise keep serving beside its replacement.
    private func mayReplaceThisCluster(_ envelope: Envelope) -> Bool {
        envelope.history.origin != nil && envelope.to == memberList.localID
            && core.node.replica.raft.configuration.voters == [memberList.localID]
    }

    /// The version is shown to clients, so it must be short and printable.
    private static func isVersion(_ text: String) -> Bool {
        text.utf8.count <= 32 && text.utf8.allSatisfy { (33...126).contains($0) }
    }

    private func recordAdvertisedURL(_ url: ArraySlice<UInt8>?, by peer: NodeID) {
        let url = url.flatMap { MemberList.isValidClientURL($0) ? String(decoding: $0, as: UTF8.self) : nil }
        guard let known = memberList.member(peer), known.advertisedURL != url else { return }
        if isPlanted(.ignoresAdvertised) { return }
        environment.memberList.advertise(url, for: peer)
        if core.leaderHint?.name == known.name { core.leaderHint?.url = url ?? known.url }
    }

    /// Handles a transport report that no injected fault has intercepted.
    func receive(_ event: PeerReport) {
        switch event {
        case .responded(let peer, let batch, let status, let body):
            guard status == 200 || status == 204 else {
                metrics.recordPeerRejection()
                if validator.indicatesRemoval(status, body) {
                    validator.recordRemoval(by: peer)
                } else if status == 421 || status == 403 {
                    // The peer's other URL may lead to the right node, or use another scheme.
                    membership.relocate(peer)
                }
                if status != 403, !validator.isHistoryRejected(status, body, by: peer) {
                    validator.warn(of: peer, "rejected messages with status \(status)")
                }
                // A peer rejects a whole batch before it processes any message. But the transport may have
                // sent this batch twice, and the first copy may have been accepted.
                return core.step(.peerFailed(peer, batch: batch, reached: true))
            }
            let envelope = status == 200 ? try? Envelope(decoding: body) : nil
            if let envelope { clocks.observeClock(of: envelope) }
            core.step(.peerResponded(peer, batch: batch, envelope))
        case .failed(let peer, let batch, let reason, let reached):
            // All of libcurl's TLS errors contain "SSL". Other failures show in the members' states.
            if reason.contains("SSL") { validator.warn(of: peer, "can't be reached: \(reason)") }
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

import API
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Passes a peer's request to the replica of its Raft group, and unwraps the requests that a peer relays.
final class PeerRequestRouter: EnvironmentAccess {
    private static let peerPaths = ["/peer/messages", "/peer/snapshots/", VoteEligibilityCheck.path]

    let environment: NodeEnvironment
    private let root: RootReplica
    private let transport: HTTPTransport
    private let responder: Responder
    private let gate: ConnectionGate
    private let host: NamespaceHost
    private let clients: NamespaceRouter

    init(
        root: RootReplica, responder: Responder, transport: HTTPTransport, gate: ConnectionGate,
        host: NamespaceHost, clients: NamespaceRouter
    ) {
        self.transport = transport
        self.responder = responder
        self.gate = gate
        environment = root.environment
        self.root = root
        self.host = host
        self.clients = clients
    }

    func route(_ request: Request, on handle: RequestHandle) {
        guard SplitRequests.isLastPart(request) else { return routeWhole(request, on: handle) }
        guard let whole = transport.splitRequests.complete(request) else {
            return responder.rejectPeer(handle, .overloaded, "it lacks a part of the request")
        }
        routeWhole(whole, on: handle)
    }

    private func routeWhole(_ request: Request, on handle: RequestHandle) {
        if let group = request.fieldText("parley-group"), !SplitRequests.isEarlierPart(request) {
            return route(request, group: UInt64(group).map { GroupID($0) }, on: handle)
        }
        if request.path.elementsEqual(RelayMessage.path.utf8) { return routeRelayed(request, on: handle) }
        if request.isCommandFrame { return routeFrame(request, on: handle) }
        root.route(request, on: handle)
    }

    func route(_ request: Request, group: GroupID?, on handle: RequestHandle) {
        let connection: ConnectionInfo = transport.connectionInfo(of: handle)
        guard Self.peerPaths.contains(where: { request.path.starts(with: $0.utf8) }),
            !gate.hasOnlyRestoreProof(request, from: connection)
        else { return responder.rejectUnprovenPeer(on: handle) }
        if let replica = group.flatMap({ host.loops[$0] }) {
            guard replica.loop.hasRoom(forPeer: true, bytes: request.body.count) else {
                return responder.rejectPeer(handle, .overloaded, "the replica's event loop is behind")
            }
            return clients.pass(request, to: replica, on: handle, nil)
        }
        guard gate.rejection(of: request, from: connection) == nil else {
            return root.route(request, on: handle)
        }
        responder.rejectPeer(
            handle, .namespaceUnavailable, "this node has no replica of the Raft group")
    }

    /// A relayed request names its client's certificate or user, so it must come from a node.
    private func admitsRelay(_ request: Request, on handle: RequestHandle) -> Bool {
        let connection: ConnectionInfo = transport.connectionInfo(of: handle)
        guard
            transport.isLocal(handle)
                || gate.rejection(of: request, from: connection) == nil
                    && gate.admitsRelay(request, from: connection)
        else {
            responder.rejectUnprovenPeer(on: handle)
            return false
        }
        guard let level = request.peerLevel, OlderPeers.includes(level) else { return true }
        responder.rejectPeer(handle, .upgradeUnfinished, OlderPeers.upgradeStep)
        return false
    }

    private func routeFrame(_ request: Request, on handle: RequestHandle) {
        guard admitsRelay(request, on: handle) else { return }
        guard request.method == .post, let header = CommandFrame.header(of: request.body) else {
            return responder.rejectPeer(handle, .badRequest, "the body is not a frame of commands")
        }
        guard header.cluster == memberList.cluster, header.recipient == memberList.localID else {
            return responder.rejectPeer(handle, .misdirectedHost, "the request is for another node")
        }
        guard let replica = host.loops[header.group], replica.status.servesRequests,
            !replica.status.isLeftBehind, clients.nodeProblem == nil, root.freshness.isUsable
        else { return responder.rejectPeer(handle, .namespaceUnavailable, "it has no replica that serves") }
        // The replica may not know yet of a revocation that this node has applied.
        guard header.accessVersion == root.accessVersion,
            replica.loop.hasRoom(forPeer: false, bytes: request.body.count)
        else { return transport.respond(to: handle, CommandFrame.refusal) }
        clients.pass(request, to: replica, on: handle, nil)
    }

    private func routeRelayed(_ request: Request, on handle: RequestHandle) {
        guard admitsRelay(request, on: handle) else { return }
        guard request.method == .post, let message = try? RelayMessage(decoding: request.body) else {
            return responder.rejectPeer(
                handle, .badRequest, "the body is not a relayed request")
        }
        guard message.cluster == memberList.cluster, message.recipient == memberList.localID else {
            return responder.rejectPeer(
                handle, .misdirectedHost, "the request is for another node")
        }
        transport.recordRelayMessage(message.id)
        guard let content = message.content else {
            transport.closeRelayed(message.id, clientClosed: !message.isMonitored)
            guard message.isMonitored, message.id.number == RelayMessage.heartbeatNumber else {
                return transport.respond(to: handle, Response(status: 204))
            }
            let report: [UInt8] = transport.report(to: message.id.process).encode()
            return transport.respond(
                to: handle, Response(status: 200, contentType: "application/octet-stream", body: report))
        }
        let origin: RelayOrigin = RelayOrigin(
            id: message.id, handle: handle, client: content.client, hold: content.hold, write: content.write,
            isMonitored: message.isMonitored && !transport.isOnChannel(handle))
        if NamespacePath(content.request.path).map({ RestorePlan.isRoute($0.rest) }) == true {
            transport.setOrigin(origin)
            return root.route(content.request, on: handle)
        }
        guard let replica = host.loops[content.group], replica.status.servesRequests,
            clients.nodeProblem == nil,
            RouteScope(content.request.method, content.request.path[...]) == .namespace
        else {
            let failure = host.groups[content.group].flatMap(clients.failure(of:))
            let detail = failure.map { "its replica does not work: \($0)" } ?? clients.nodeProblem?.detail
            return responder.rejectPeer(
                handle, .namespaceUnavailable, detail ?? "it has no replica")
        }
        // Another replica can serve the request sooner.
        guard clients.canServe(content.request, replica) else {
            return responder.rejectPeer(
                handle, .namespaceUnavailable, "its replica reaches no leader, or waits for its disk")
        }
        guard root.freshness.isUsable else {
            return responder.rejectPeer(
                handle, .namespaceUnavailable, "it has not caught up after its start")
        }
        transport.setOrigin(origin)
        let name: String? = content.shard.map { host.shardNames[$0] } ?? replica.name
        let pending = NamespaceRequest(content.request, on: handle, name: name ?? "", scope: .namespace)
        guard name != nil, content.shard != nil || !replica.namespace.isCarrier else {
            return clients.responder.rejectAsMoved(pending)
        }
        (pending.relayedTo, pending.hasShard) = (content.group, true)
        pending.request.reservation = request.reservation
        pending.accessVersion = max(content.accessVersion, root.accessVersion)
        clients.serveOrPark(pending)
    }
}

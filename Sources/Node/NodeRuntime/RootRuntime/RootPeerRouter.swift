import API
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Transport

/// Routes the peer requests that concern the node as a whole, and the replies to them.
final class RootPeerRouter: PeerDelegate {
    private let environment: NodeEnvironment
    private let transport: HTTPTransport
    private let responder: Responder
    private let gate: ConnectionGate
    private let endpoint: DiagnosticsEndpoint
    private let clusterMetrics: ClusterMetricsEndpoint
    private let faultEndpoint: FaultEndpoint
    private let auditEndpoint: AuditEndpoint
    private let discovery: DiscoveryHandler
    unowned var next: (any PeerDelegate)?

    /// The components that answer the requests.
    struct Endpoints {
        let endpoint: DiagnosticsEndpoint
        let clusterMetrics: ClusterMetricsEndpoint
        let faultEndpoint: FaultEndpoint
        let auditEndpoint: AuditEndpoint
        let discovery: DiscoveryHandler
    }

    init(
        environment: NodeEnvironment, responder: Responder, gate: ConnectionGate, http: HTTPTransport,
        endpoints: Endpoints
    ) {
        endpoint = endpoints.endpoint
        clusterMetrics = endpoints.clusterMetrics
        self.environment = environment
        transport = http
        self.responder = responder
        self.gate = gate
        faultEndpoint = endpoints.faultEndpoint
        auditEndpoint = endpoints.auditEndpoint
        discovery = endpoints.discovery
    }

    func route(_ request: Request, on handle: RequestHandle) -> Bool {
        switch (request.method, String(decoding: request.path, as: UTF8.self)) {
        case (.post, "/peer/faults"): faultEndpoint.applyPeerOrder(request, on: handle)
        case (.post, DiagnosticsEndpoint.peerPath): endpoint.respondToPeer(request, on: handle)
        case (.post, ClusterMetricsEndpoint.peerPath): clusterMetrics.respondToPeer(request, on: handle)
        case (.post, AuditEndpoint.peerPath): auditEndpoint.respondToPeer(request, on: handle)
        case (_, PeerKeyring.path): transport.respond(to: handle, gate.keyring.respond(to: request))
        case (.get, ChannelUpgrade.pingPath): transport.respond(to: handle, Response(status: 204))
        case (.post, RequestPart.path):
            if transport.splitRequests.append(request, at: environment.now) {
                transport.respond(to: handle, Response(status: 204))
            } else {
                responder.rejectPeer(handle, .overloaded, "it can't store this part of a request")
            }
        case (.get, ClusterView.path): discovery.describeCluster(request, on: handle)
        case (.get, ChannelUpgrade.path): openChannel(request, on: handle)
        default: return next?.route(request, on: handle) == true
        }
        return true
    }

    /// Each request on the channel has its own credentials, which are checked as on any other connection.
    private func openChannel(_ request: Request, on handle: RequestHandle) {
        guard request.fieldText("upgrade") == ChannelUpgrade.protocolName,
            let upgrade = ChannelUpgrade(query: request.query)
        else {
            return responder.rejectPeer(handle, .badRequest, "the request is not an upgrade to a channel")
        }
        guard upgrade.cluster == environment.memberList.cluster,
            upgrade.recipient == environment.memberList.localID
        else { return responder.rejectPeer(handle, .misdirectedHost, "the request is for another node") }
        guard !transport.accept(upgrade, on: handle) else { return }
        responder.rejectPeer(handle, .shuttingDown, "this connection can't become a channel")
    }

    func handleReport(_ event: PeerReport) -> Bool {
        endpoint.handleReport(event) || clusterMetrics.handleReport(event)
            || faultEndpoint.handleReport(event) || auditEndpoint.handleReport(event)
            || next?.handleReport(event) == true
    }
}

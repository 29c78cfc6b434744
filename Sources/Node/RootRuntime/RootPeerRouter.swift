import ClusterDiscovery
package import HTTP
package import NodeServices
import PeerAuthentication
package import PeerTransport
package import ReplicaRuntime

/// Routes the peer requests that concern the node as a whole, and the replies to them.
package final class RootPeerRouter: PeerDelegate {
    private let transport: any ClientTransport
    private let gate: ConnectionAdmission
    private let diagnostics: DiagnosticsComponents
    private let faultEndpoint: FaultEndpoint
    private let discovery: DiscoveryHandler
    package unowned var next: (any PeerDelegate)?

    init(
        services: RequestServices, diagnostics: DiagnosticsComponents, faultEndpoint: FaultEndpoint,
        discovery: DiscoveryHandler
    ) {
        transport = services.transport
        gate = services.gate
        self.diagnostics = diagnostics
        self.faultEndpoint = faultEndpoint
        self.discovery = discovery
    }

    package func route(_ request: Request, on handle: RequestHandle) -> Bool {
        switch (request.method, String(decoding: request.path, as: UTF8.self)) {
        case (.post, "/peer/faults"): faultEndpoint.applyPeerOrder(request, on: handle)
        case (.post, DiagnosticsEndpoint.peerPath): diagnostics.endpoint.respondToPeer(request, on: handle)
        case (.post, ClusterMetricsEndpoint.peerPath): diagnostics.metrics.respondToPeer(request, on: handle)
        case (_, PeerKeyring.path): transport.respond(to: handle, gate.keyring.respond(to: request))
        case (.get, ClusterView.path): discovery.describeCluster(request, on: handle)
        default: return next?.route(request, on: handle) == true
        }
        return true
    }

    package func handleReport(_ event: PeerReport) -> Bool {
        diagnostics.endpoint.handleReport(event) || diagnostics.metrics.handleReport(event)
            || faultEndpoint.handleReport(event) || next?.handleReport(event) == true
    }
}

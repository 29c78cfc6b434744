import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// Routes the peer requests that concern the node as a whole, and the replies to them.
final class RootPeerRouter: PeerDelegate {
    private let transport: any ClientTransport
    private let gate: ConnectionAdmission
    private let diagnostics: DiagnosticsEndpoint
    private let faultEndpoint: FaultEndpoint
    private let discovery: DiscoveryHandler
    unowned var next: (any PeerDelegate)?

    init(
        services: RequestServices, diagnostics: DiagnosticsEndpoint, faultEndpoint: FaultEndpoint,
        discovery: DiscoveryHandler
    ) {
        transport = services.transport
        gate = services.gate
        self.diagnostics = diagnostics
        self.faultEndpoint = faultEndpoint
        self.discovery = discovery
    }

    func route(_ request: Request, on handle: RequestHandle) -> Bool {
        switch (request.method, String(decoding: request.path, as: UTF8.self)) {
        case (.post, "/peer/faults"): faultEndpoint.applyPeerOrder(request, on: handle)
        case (.post, DiagnosticsEndpoint.peerPath): diagnostics.respondToPeer(request, on: handle)
        case (_, PeerKeyring.path): transport.respond(to: handle, gate.keyring.respond(to: request))
        case (.get, ClusterView.path): discovery.describeCluster(request, on: handle)
        default: return next?.route(request, on: handle) == true
        }
        return true
    }

    func handleReport(_ event: PeerReport) -> Bool {
        diagnostics.handleReport(event) || faultEndpoint.handleReport(event)
            || next?.handleReport(event) == true
    }
}

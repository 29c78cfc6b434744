import API
import Clocks
import Consensus
import HTTP
import PeerTransport
import Platform
import Primitives
import Store
import Watches

/// Routes requests under `/peer/`, and the replies to this node's own peer requests.
final class PeerRouter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let transport: any ClientTransport
    private let gate: ConnectionAdmission
    private let responder: Responder
    private let injector: FaultInjector?
    private let voteCheck: VoteEligibilityCheck
    private let diagnostics: DiagnosticsEndpoint
    private let faultEndpoint: FaultEndpoint
    private let peerAuth: PeerAuthenticator
    private let snapshots: SnapshotTransfer
    private let discovery: DiscoveryHandler
    private let peerReceiver: PeerReceiver
    /// Set only in the root replica.
    unowned var survey: ReplicaSurvey?

    init(
        environment: NodeEnvironment, transport: any ClientTransport, gate: ConnectionAdmission,
        responder: Responder,
        injector: FaultInjector?, voteCheck: VoteEligibilityCheck, diagnostics: DiagnosticsEndpoint,
        faultEndpoint: FaultEndpoint, peerAuth: PeerAuthenticator, snapshots: SnapshotTransfer,
        discovery: DiscoveryHandler, peerReceiver: PeerReceiver
    ) {
        self.environment = environment
        self.transport = transport
        self.gate = gate
        self.responder = responder
        self.injector = injector
        self.voteCheck = voteCheck
        self.diagnostics = diagnostics
        self.faultEndpoint = faultEndpoint
        self.peerAuth = peerAuth
        self.snapshots = snapshots
        self.discovery = discovery
        self.peerReceiver = peerReceiver
    }

    /// Routes a request under `/peer/`.
    func route(_ request: Request, on handle: RequestHandle) {
        let path = request.path
        if path.elementsEqual("/peer/messages".utf8) {
            guard request.method == .post else {
                return responder.rejectPeer(handle, .methodNotAllowed, "use POST")
            }
            return peerReceiver.receiveMessages(request, on: handle)
        }
        let prefix = "/peer/snapshots/"
        if path.starts(with: prefix.utf8), request.method == .get {
            let name = String(decoding: path.dropFirst(prefix.utf8.count), as: UTF8.self)
            return snapshots.servePart(request, name: name, handle)
        }
        if path.elementsEqual("/peer/faults".utf8), request.method == .post {
            return faultEndpoint.applyPeerOrder(request, on: handle)
        }
        if path.elementsEqual(VoteEligibilityCheck.path.utf8), request.method == .post {
            return voteCheck.respondToQuery(request, on: handle)
        }
        if path.elementsEqual(DiagnosticsEndpoint.peerPath.utf8), request.method == .post {
            return diagnostics.respondToPeer(request, on: handle)
        }
        if path.starts(with: ReplicaSurvey.path.utf8), request.method == .post, let survey {
            return survey.respond(to: request, on: handle)
        }
        if path.elementsEqual(PeerKeyring.path.utf8) {
            return transport.respond(to: handle, gate.keyring.respond(to: request))
        }
        if path.elementsEqual(ClusterView.path.utf8), request.method == .get {
            return discovery.describeCluster(request, on: handle)
        }
        responder.rejectPeer(
            handle, .noSuchRoute, "peers use /peer/messages and /peer/snapshots/{index}-{term}")
    }

    /// Whether a response comes from an earlier release that lacks the route. Any server may return 404.
    static func isUnknownRoute(_ status: Int, _ body: [UInt8]) -> Bool {
        status == 404 && String(decoding: body, as: UTF8.self).contains("peers use ")
    }

    /// Handles a report from the peer transport.
    func route(_ event: PeerReport) {
        if case .responded(let peer, _, 403, _) = event { peerAuth.recordRejection(by: peer) }
        guard !diagnostics.handleReport(event), !faultEndpoint.handleReport(event),
            survey?.handleReport(event) != true,
            injector?.allowsReceiving(event) ?? true, !voteCheck.handleReport(event)
        else { return }
        peerReceiver.receive(event)
    }
}

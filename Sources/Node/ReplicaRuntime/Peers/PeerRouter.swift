import API
import HTTP
import NodeServices
import Primitives
import Transport

/// Routes requests under `/peer/`, and the replies to this node's own peer requests.
package final class PeerRouter {
    private let delegates: ReplicaDelegates
    private let validator: PeerValidator
    private let responder: Responder
    private let injector: FaultInjector?
    private let voteCheck: VoteEligibilityCheck
    private let snapshots: SnapshotTransfer
    private let peerReceiver: PeerReceiver

    init(
        delegates: ReplicaDelegates, responder: Responder, validator: PeerValidator, injector: FaultInjector?,
        voteCheck: VoteEligibilityCheck, snapshots: SnapshotTransfer, peerReceiver: PeerReceiver
    ) {
        self.delegates = delegates
        self.validator = validator
        self.responder = responder
        self.injector = injector
        self.voteCheck = voteCheck
        self.snapshots = snapshots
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
        if path.elementsEqual(VoteEligibilityCheck.path.utf8), request.method == .post {
            return voteCheck.respondToQuery(request, on: handle)
        }
        guard delegates.peers?.route(request, on: handle) != true else { return }
        responder.rejectPeer(
            handle, .noSuchRoute, "peers use /peer/messages and /peer/snapshots/{index}-{term}")
    }

    /// Handles a report from the peer transport.
    func route(_ event: PeerReport) {
        if case .responded(let peer, _, 403, _) = event { validator.recordRejection(by: peer) }
        guard delegates.peers?.handleReport(event) != true,
            injector?.allowsReceiving(event) ?? true, !voteCheck.handleReport(event)
        else { return }
        peerReceiver.receive(event)
    }
}

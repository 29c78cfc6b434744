import API
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store
import Transport
import WAL

/// Polls the peers at startup to learn whether the cluster is new, and whether this node's data directory is
/// older than the peers remember. `VoteEligibility` decides whether the node may vote; this class performs
/// the I/O.
package final class VoteEligibilityCheck: EnvironmentAccess {
    /// The route at which a node that has just started polls its peers.
    package static let path = "/peer/standing"
    /// Asks for the end of the log, and carries the sender's history. Release 0.5.0 ignores it.
    private static let logEndParameter: String = "log"
    /// Peer requests numbered from this value on are startup polls. Lower numbers are used for other
    /// requests, such as batches of Raft messages.
    private static let firstQueryNumber: UInt64 = 1 << 62

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let peerChannel: any PeerChannel
    private let responder: Responder
    private let validator: PeerValidator
    private let peerSender: PeerSender
    private let pool: WorkerPool
    private var pendingWrite: BackgroundTask<Result<VoterState, DiskError>>?
    /// When to next log why the node has no vote.
    private var nextWarning = Instant.never

    init(
        core: ReplicaCore, peerChannel: any PeerChannel, responder: Responder, logWorkers: WorkerPool,
        validator: PeerValidator, peerSender: PeerSender
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.peerChannel = peerChannel
        self.responder = responder
        pool = logWorkers
        self.validator = validator
        self.peerSender = peerSender
    }

    var deadline: Instant { core.eligibility.isSettled ? .never : core.eligibility.deadline(of: core.node) }

    func advance() {
        guard !core.eligibility.isSettled else { return }
        let queries: [(node: NodeID, number: UInt64)] = core.eligibility.dueQueries(at: now)
        let skipped: Set<NodeID> = queries.isEmpty ? [] : core.otherHosts
        for (peer, number) in queries {
            guard !skipped.contains(peer) else {
                recordReply(nil, to: Self.firstQueryNumber | number, from: peer)
                continue
            }
            guard let member = memberList.member(peer) else { continue }
            let query: String =
                VoteEligibility.asksForLogEnd(number)
                ? "?\(Self.logEndParameter)=\(core.keyspace.history)" : validator.historyQuery
            let url = member.url + Self.path + query
            _ = peerChannel.post(
                .send(
                    peer: peer, batch: Self.firstQueryNumber | number, url: url,
                    body: validator.queryBody(from: memberList.localID, to: peer)))
        }
        log(core.eligibility.progress(&core.node, at: now, wall: logTime, write: persist))
        guard !environment.isJoining, let missingVote = core.missingVote ?? core.lostTail else { return }
        if nextWarning == .never { nextWarning = now + .seconds(3) }
        if now >= nextWarning {
            nextWarning = now + .seconds(30)
            report(.warning("this node has no vote yet: \(missingVote)"))
        }
    }

    /// Returns whether the state is durable, and has a worker write it otherwise.
    private func persist(_ state: VoterState) throws(DiskError) -> Bool {
        guard let write = pendingWrite else {
            pendingWrite = BackgroundTask(on: pool) { [directory = configuration.dataDirectory] _ in
                Result { () throws(DiskError) in
                    try state.write(to: directory, on: PosixDisk())
                    return state
                }
            }
            return false
        }
        guard let result = write.result else { return false }
        pendingWrite = nil
        return try result.get() == state
    }

    private func log(_ event: VoteEligibility.Change?) {
        switch event {
        case .rejoins(isOldCopy: true):
            report(
                .warning(
                    "the data directory is an older copy: peers remember a later state of this node, "
                        + "which has no vote until it has caught up"))
        case .rejoins(isOldCopy: false):
            report(
                .warning(
                    "the data directory lacks the cluster's data: this node has no vote until it has "
                        + "caught up"))
        case .rejoined: report(policy.rejoinEvent)
        case .failed(let error): report(.warning("can't persist whether the node may vote: \(error)"))
        case nil: break
        }
    }

    /// Responds to the poll of a member that has just started.
    func respondToQuery(_ request: Request, on handle: RequestHandle) {
        let id = validator.sender(in: request)
        let asksForLogEnd: Bool = request.peerParameter(Self.logEndParameter) != nil
        let parameter: String = asksForLogEnd ? Self.logEndParameter : "history"
        if let id, validator.rejectsHistory(of: request, in: parameter, from: id, on: handle) { return }
        if let id, core.node.replica.hasRemoved(id) {
            return validator.rejectRemoved(id, request, on: handle)
        }
        guard let peer = memberList.peers.first(where: { $0.id == id }) else {
            return responder.rejectPeer(
                handle, .misdirectedHost,
                "the request is for another node; this node's ID is \(memberList.localID)")
        }
        if validator.rejectsRelease(of: request, from: peer.id, on: handle) { return }
        // The peer reports a different URL, so it may have moved. Record the new URL, to be tried if the old
        // one stops responding.
        if let url = request.fieldText("parley-peer-url"), url != memberList.member(peer.id)?.url {
            environment.memberList.announce(url, for: peer.id)
            peerSender.greet(peer.id)
        }
        let reply = core.eligibility.stateReply(of: core.node, for: peer.id, withLogEnd: asksForLogEnd)
        let response = Response(status: 200, contentType: "text/plain", body: reply.encode())
        transport.respond(to: handle, response)
    }

    /// Handles a transport report if it belongs to a startup poll, and returns whether it did.
    func handleReport(_ event: PeerReport) -> Bool {
        switch event {
        case .responded(let peer, let batch, let status, let body) where batch >= Self.firstQueryNumber:
            let reply = status == 200 ? PeerStateReply(decoding: body) : nil
            recordReply(reply, to: batch, from: peer)
            if !validator.isHistoryRejected(status, body, by: peer), validator.indicatesRemoval(status, body)
            {
                validator.recordRemoval(by: peer, response: body)
            }
        case .failed(let peer, let batch, _, _) where batch >= Self.firstQueryNumber:
            recordReply(nil, to: batch, from: peer)
        default: return false
        }
        return true
    }

    private func recordReply(_ reply: PeerStateReply?, to batch: UInt64, from peer: NodeID) {
        log(
            core.eligibility.handle(
                reply, to: batch ^ Self.firstQueryNumber, from: peer, &core.node, at: now, wall: logTime))
    }
}

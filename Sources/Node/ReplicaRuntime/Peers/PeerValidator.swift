import API
import Consensus
import Diagnostics
package import HTTP
package import NodeServices
import NodeSettings
package import Primitives
import Replication
import Store

/// Checks that a peer's request is addressed to this node and has the same history ID (the cluster's random
/// identity, which changes on restore). Also logs problems with peers.
package final class PeerValidator: EnvironmentAccess {
    /// The text in a rejection that tells the sender that the two nodes have different history IDs (come from
    /// different bootstraps or restores).
    private static let foreignHistory = "has another history"
    /// The text in a rejection that tells the sender that it was removed from the cluster.
    static let removalMessage = "was removed from the cluster"
    private static let expiryMessage: String = ", and may join again"
    private static let readmissionInterval: Instant.TimeAmount = .seconds(5)
    private static let olderPeerPause: Instant.TimeAmount = .seconds(10)
    /// The query string of a removal notice.
    static let removalQuery = "removed"

    package let environment: NodeEnvironment
    private let gate: ConnectionGate
    private let core: ReplicaCore
    private let responder: Responder
    private let submitter: CommandSubmitter
    /// When each expired host may be proposed again.
    private var readmissions: [NodeID: Instant] = [:]
    /// The last warning logged about each peer.
    private var warnings: [NodeID: (text: String, loggedAt: Instant)] = [:]
    /// For each peer that keeps responding with 403, the times of the first and the latest such response.
    private var rejections: [NodeID: (first: Instant, last: Instant)] = [:]
    /// The last non-member that contacted this node from another bootstrap or restore of the cluster.
    private var foreignCaller: (url: String, calledAt: Instant)?
    /// When each older member last sent a request, and whether that named the member's URL.
    private var olderPeers: [NodeID: (calledAt: Instant, hasMemberURL: Bool)] = [:]

    init(core: ReplicaCore, gate: ConnectionGate, responder: Responder, submitter: CommandSubmitter) {
        environment = core.environment
        self.gate = gate
        self.core = core
        self.responder = responder
        self.submitter = submitter
    }

    /// The query string that carries this node's history ID (the cluster's random identity) in a request to a
    /// peer.
    package var historyQuery: String { "?history=\(core.keyspace.history)" }

    /// Rejects a request whose sender has a different history ID (comes from another bootstrap or restore).
    /// Returns true if the request was rejected.
    package func rejectsHistory(
        of request: Request, in parameter: String = "history", from peer: NodeID, on handle: RequestHandle
    ) -> Bool {
        guard let stamp = request.peerParameter(parameter).flatMap({ HistoryStamp($0) }),
            core.node.rejects(stamp, of: peer)
        else { return false }
        rejectForeignHistory(request, from: peer, on: handle)
        return true
    }

    /// Rejects a request from a node that is too old. Returns true if the request was rejected.
    func rejectsRelease(of request: Request, from peer: NodeID, on handle: RequestHandle) -> Bool {
        guard OlderPeers.includes(request.peerLevel) else {
            if !olderPeers.isEmpty { olderPeers[peer] = nil }
            return false
        }
        if let member = memberList.member(peer) {
            warn(
                of: peer,
                "runs a release before 0.5.0, or with --max-level below 5: \(OlderPeers.upgradeStep)")
            olderPeers[peer] = (now, request.fieldText("parley-peer-url") == member.url)
        }
        responder.rejectPeer(handle, .upgradeUnfinished, OlderPeers.upgradeStep)
        return true
    }

    /// Whether the latest request with a member's ID came from an older node, and is recent.
    package func isOlder(_ peer: NodeID) -> Bool {
        !olderPeers.isEmpty && olderPeers[peer].map { now - $0.calledAt < Self.olderPeerPause } == true
    }

    /// Whether a peer must get no messages, because release 0.5.0 accepts them whatever its `--max-level` is.
    /// A stray node elsewhere must not cut off the member whose ID it has.
    func withholdsMessages(from peer: NodeID) -> Bool {
        isOlder(peer) && olderPeers[peer]?.hasMemberURL == true
    }

    func rejectForeignHistory(_ request: Request, from peer: NodeID, on handle: RequestHandle) {
        warnOfForeignHistory(of: peer)
        if memberList.member(peer) == nil,
            let url = request.fieldText("parley-peer-url").flatMap({ ClusterMember.normalised(url: $0) })
        {
            if foreignCallerStats.isEmpty {
                report(
                    .warning(
                        """
                        \(url) counts this node as a member of a cluster with another history (another \
                        bootstrap or restore)
                        """
                    ))
            }
            foreignCaller = (url, now)
        }
        let detail =
            "node \(memberList.localID) \(Self.foreignHistory): \(core.keyspace.history)"
        responder.rejectPeer(handle, .misdirectedHost, detail)
    }

    /// Whether a peer rejected a request because this node comes from another bootstrap or restore. If so,
    /// the rejection is recorded.
    package func isHistoryRejected(_ status: Int, _ body: [UInt8], by peer: NodeID) -> Bool {
        guard status == 421, String(decoding: body, as: UTF8.self).contains(Self.foreignHistory) else {
            return false
        }
        core.node.recordForeignHistory(of: peer)
        warnOfForeignHistory(of: peer)
        return true
    }

    /// The `parley doctor` check that reports a non-member with a different history ID (from another
    /// bootstrap or restore) while it keeps contacting this node.
    var foreignCallerStats: [any DiagnosticCheck] {
        guard let caller = foreignCaller, now - caller.calledAt < .seconds(10) else { return [] }
        return [ForeignCallerStats(url: caller.url)]
    }

    private func warnOfForeignHistory(of peer: NodeID) {
        // Warn only about members. Any client can claim any node ID, which would let the table of warnings
        // grow without bound.
        guard memberList.member(peer) != nil else { return }
        warn(
            of: peer,
            "has data of another bootstrap or restore than this node, so the two nodes exchange no "
                + "messages; run parley doctor for advice")
    }

    /// Returns the body of a status query to a peer. The body names the recipient, so that no other node
    /// responds.
    package func queryBody(from sender: NodeID, to receiver: NodeID) -> [UInt8] {
        Array("\(memberList.cluster) \(receiver) \(sender)".utf8)
    }

    /// Returns the sender of a peer's status query, if this node is its recipient.
    package func sender(in request: Request) -> NodeID? {
        // The sender's ID is the last field.
        let number = String(decoding: request.body, as: UTF8.self).split(separator: " ").last
        let id = number.flatMap { UInt64($0) }.map { NodeID($0) } ?? .zero
        return request.body.elementsEqual(queryBody(from: id, to: memberList.localID)) ? id : nil
    }

    /// Returns the sender of a status query from a restored cluster that lists this sole voter as a member.
    /// The query's cluster ID is ignored, because a restore may rename the cluster.
    package func restoredSender(in request: Request) -> NodeID? {
        let fields = String(decoding: request.body, as: UTF8.self).split(separator: " ")
        guard fields.count == 3, fields[1] == "\(memberList.localID)",
            request.peerParameter("history").flatMap({ HistoryStamp($0) })?.origin != nil,
            core.raft.configuration.voters == [memberList.localID]
        else { return nil }
        return UInt64(fields[2]).map { NodeID($0) }
    }

    /// Names a node of this cluster and history, for a recipient whose ID the sender does not know.
    package func identity(of node: NodeID) -> String {
        "\(memberList.cluster),\(core.keyspace.history),\(node)"
    }

    package func expiredHost(withIdentity text: String) -> NodeID? {
        let node: NodeID = NodeID(text.split(separator: ",").last.flatMap { UInt64($0) } ?? 0)
        return text == identity(of: node) && core.keyspace.expiredHost(node) != nil ? node : nil
    }

    /// An expired host learns of its removal only once it has been added again. It may contact all nodes at
    /// once, so only voters and the nodes in its `--join` propose that.
    package func rejectRemoved(
        _ peer: NodeID, _ request: Request, on handle: RequestHandle, isSeed: Bool = false
    ) {
        var detail: String = "node \(peer) \(Self.removalMessage)"
        if let name = core.keyspace.expiredHost(peer),
            let url = request.fieldText("parley-peer-url").flatMap({ ClusterMember.normalised(url: $0) })
        {
            guard let member = core.keyspace.memberList.member(named: name) else {
                if isSeed || core.raft.configuration.isVoter(memberList.localID) { readmit(peer, at: url) }
                return responder.rejectPeer(handle, .noLeader, "node \(peer) has yet to be added again")
            }
            if member.url == url { detail += Self.expiryMessage }
        }
        responder.rejectPeer(handle, .misdirectedHost, detail)
    }

    private func readmit(_ peer: NodeID, at url: String) {
        readmissions = readmissions.filter { now < $0.value }
        guard readmissions[peer] == nil else { return }
        readmissions[peer] = now + Self.readmissionInterval
        var action: ReadmitHost = ReadmitHost()
        action.node = peer
        action.url = url
        action.reusesURL = core.node.links.contains { $0.isFailing && memberList.member($0.id)?.url == url }
        submitter.submitInternal(.act(AnyAction(action)))
    }

    /// Whether a response reports that this node was removed.
    package func indicatesRemoval(_ status: Int, _ body: [UInt8]) -> Bool {
        status == 421
            && String(decoding: body, as: UTF8.self).contains(
                "node \(memberList.localID) \(Self.removalMessage)")
    }

    /// Records another member's report that this node was removed. The node stops campaigning.
    func recordRemoval(by peer: NodeID, response: [UInt8] = []) {
        guard !core.isRemoved else { return }
        core.node.handleRemoval(reportedBy: peer, at: now, wall: logTime)
        guard !policy.isMovable else { return }
        if let url = memberList.member(peer)?.url, rejoinIfOffered(response, through: url) { return }
        report(
            .warning(
                "this node was removed from the cluster, according to \(name(of: peer)): stop it, and "
                    + "empty its data directory before it joins again"))
    }

    /// Restarts as a new member, if the report of this node's removal says that it has been added again.
    @discardableResult package func rejoinIfOffered(_ response: [UInt8], through url: String) -> Bool {
        guard String(decoding: response, as: UTF8.self).contains(Self.expiryMessage) else { return false }
        if !environment.isStopping { environment.restart = .rejoin(through: url) }
        return true
    }

    /// Handles a 403 response from a peer. Such responses are normal just after startup, until this node has
    /// received the peer secret.
    func recordRejection(by peer: NodeID) {
        if gate.keyring.isRemoved, !policy.isMovable { return recordRemoval(by: peer) }
        gate.keyring.compare(with: name(of: peer))
        rejections = rejections.filter { now - $0.value.last < .seconds(3) }
        let first = rejections[peer]?.first ?? now
        rejections[peer] = (first, now)
        guard now - first > .seconds(1) else { return }
        let causes =
            !configuration.clusterKeys.isEmpty || configuration.tls != nil
            ? "the cluster keys differ, this node's certificate is not that of a node, or " : ""
        warn(
            of: peer,
            "rejected messages with status 403: \(causes)the two nodes can't exchange the peer secret, "
                + "because one does not list the other as a member or is not reachable at its member URL; "
                + "if the rejected node is left over from before a restore, stop it; if it is a member, copy "
                + "the file peer-secret to it from a working node and restart it")
    }

    /// Logs a problem with a peer. The same warning is repeated at most every 30 seconds.
    func warn(of peer: NodeID, _ warning: String) {
        if let last = warnings[peer], last.text == warning, now - last.loggedAt < .seconds(30) { return }
        warnings[peer] = (warning, now)
        report(.warning("\(name(of: peer)) \(warning)"))
    }
}

extension Request {
    /// The highest format level that the sender of a peer request supports, if it reports one.
    package var peerLevel: FormatLevel? {
        fieldText("parley-level").flatMap { UInt16($0) }.map { FormatLevel($0) }
    }

    /// The value of the only query parameter of a peer request, if it has this name.
    package func peerParameter(_ name: String) -> String? {
        guard query.starts(with: "\(name)=".utf8) else { return nil }
        return String(decoding: query.dropFirst(name.utf8.count + 1), as: UTF8.self)
    }
}

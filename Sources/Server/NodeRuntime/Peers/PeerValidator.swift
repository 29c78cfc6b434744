import API
import Clocks
import Consensus
import Diagnostics
import Gossip
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL
import Watches
import Wire

/// Checks that a peer addresses this node and shares its history, and logs problems with peers.
final class PeerValidator: EnvironmentAccess {
    /// The part of a rejection by which the sender recognises it.
    private static let foreignHistory = "has another history"
    /// What a node is told that belongs to the cluster no more.
    static let removalMessage = "was removed from the cluster"
    /// What stands behind the path of such a request.
    static let removalQuery = "removed"

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let responder: Responder
    /// What was last told of the trouble with each peer.
    private var warnings: [NodeID: (text: String, loggedAt: Instant)] = [:]
    /// The last caller of another history that is no member.
    private var foreignCaller: (url: String, calledAt: Instant)?

    init(environment: NodeEnvironment, core: ReplicaCore, responder: Responder) {
        self.environment = environment
        self.core = core
        self.responder = responder
    }

    /// The query that names this node's history in a request to a peer. Earlier releases ignore it.
    var historyQuery: String { "?history=\(core.node.replica.keyspace.history)" }

    /// Rejects a question that comes from another history. Returns whether it did.
    func rejectsHistory(of request: Request, from peer: NodeID, on handle: RequestHandle) -> Bool {
        guard let stamp = request.peerParameter("history").flatMap({ HistoryStamp($0) }),
            core.node.rejects(stamp, of: peer)
        else { return false }
        rejectForeignHistory(request, from: peer, on: handle)
        return true
    }

    func rejectForeignHistory(_ request: Request, from peer: NodeID, on handle: RequestHandle) {
        warnOfForeignHistory(of: peer)
        if roster.member(peer) == nil,
            let url = request.fieldText("parley-peer-url").flatMap({ ClusterMember.normalised(url: $0) })
        {
            if foreignCallerStats.isEmpty {
                report(.warning("\(url) counts this node as a member of a cluster with another history"))
            }
            foreignCaller = (url, now)
        }
        let detail = "node \(roster.own) \(Self.foreignHistory): \(core.node.replica.keyspace.history)"
        responder.rejectPeer(handle, .misdirectedHost, detail)
    }

    /// Whether a response rejects this node's history; records that if it does.
    func isHistoryRejected(_ status: Int, _ body: [UInt8], by peer: NodeID) -> Bool {
        guard status == 421, String(decoding: body, as: UTF8.self).contains(Self.foreignHistory) else {
            return false
        }
        core.node.noteForeignHistory(of: peer)
        warnOfForeignHistory(of: peer)
        return true
    }

    /// The doctor's view of such a caller, for as long as it keeps calling.
    var foreignCallerStats: [any Judged] {
        guard let caller = foreignCaller, now - caller.calledAt < .seconds(10) else { return [] }
        return [ForeignCallerFigures(url: caller.url)]
    }

    private func warnOfForeignHistory(of peer: NodeID) {
        // Anything can claim an id, and the table of warnings must stay bounded.
        guard roster.member(peer) != nil else { return }
        warn(
            of: peer,
            "has data of another bootstrap or restore than this node, so the two exchange no messages; "
                + "parley doctor says what to do")
    }

    /// Names who is meant, lest somebody else answers.
    func queryBody(from sender: NodeID, to receiver: NodeID) -> [UInt8] {
        Array("\(roster.cluster) \(receiver) \(sender)".utf8)
    }

    /// Who asks, if this node is meant.
    func sender(in request: Request) -> NodeID? {
        // The number of who asks comes last.
        let number = String(decoding: request.body, as: UTF8.self).split(separator: " ").last
        let id = number.flatMap { UInt64($0) }.map { NodeID($0) } ?? .zero
        return request.body.elementsEqual(queryBody(from: id, to: roster.own)) ? id : nil
    }

    /// Whether an answer says that this node was removed.
    func indicatesRemoval(_ status: Int, _ body: [UInt8]) -> Bool {
        status == 421
            && String(decoding: body, as: UTF8.self).contains("node \(roster.own) \(Self.removalMessage)")
    }

    /// Another member says that this node was removed: it asks for no votes any more.
    func recordRemoval(by peer: NodeID) {
        guard !core.node.isRemoved else { return }
        core.node.leave(as: peer, at: now, wall: logTime)
        report(
            .warning(
                "this node was removed from the cluster, as \(name(of: peer)) says: stop it, and empty its "
                    + "data folder before it joins again"))
    }

    /// Tells what is wrong between this node and a peer; again only after a while.
    func warn(of peer: NodeID, _ warning: String) {
        if let last = warnings[peer], last.text == warning, now - last.loggedAt < .seconds(30) { return }
        warnings[peer] = (warning, now)
        report(.warning("\(name(of: peer)) \(warning)"))
    }
}

extension Request {
    /// The value of the only query parameter of a peer request, if it has this name.
    func peerParameter(_ name: String) -> String? {
        guard query.starts(with: "\(name)=".utf8) else { return nil }
        return String(decoding: query.dropFirst(name.utf8.count + 1), as: UTF8.self)
    }
}

// Rejects peers whose log belongs to another history. `HistoryGuard` decides; this is its HTTP side.
import API
import Diagnostics
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// The part of a rejection by which the sender recognises it.
    private static let foreignHistory = "has another history"

    /// The query that names this node's history in a request to a peer. Earlier releases ignore it.
    var historyQuery: String { "?history=\(node.replica.keyspace.history)" }

    /// Rejects a question that comes from another history. Returns whether it did.
    func rejectsHistory(of request: Request, from peer: NodeID, on connection: ConnectionID) -> Bool {
        guard let stamp = request.peerParameter("history").flatMap({ HistoryStamp($0) }),
            node.rejects(stamp, of: peer)
        else { return false }
        refuseForeignHistory(request, from: peer, on: connection)
        return true
    }

    func refuseForeignHistory(_ request: Request, from peer: NodeID, on connection: ConnectionID) {
        warnOfForeignHistory(of: peer)
        if roster.member(peer) == nil,
            let url = request.fieldText("parley-peer-url").flatMap({ ClusterMember.normalised(url: $0) })
        {
            if foreignCallerFigures.isEmpty {
                report(.warning("\(url) counts this node as a member of a cluster with another history"))
            }
            doctor.foreignCaller = (url, now)
        }
        let detail = "node \(roster.own) \(Self.foreignHistory): \(node.replica.keyspace.history)"
        refusePeer(connection, .misdirectedHost, detail)
    }

    /// Whether a response rejects this node's history; records that if it does.
    func isHistoryRejected(_ status: Int, _ body: [UInt8], by peer: NodeID) -> Bool {
        guard status == 421, String(decoding: body, as: UTF8.self).contains(Self.foreignHistory) else {
            return false
        }
        node.noteForeignHistory(of: peer)
        warnOfForeignHistory(of: peer)
        return true
    }

    /// The doctor's view of such a caller, for as long as it keeps calling.
    var foreignCallerFigures: [any Judged] {
        guard let caller = doctor.foreignCaller, now - caller.calledAt < .seconds(10) else { return [] }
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
}

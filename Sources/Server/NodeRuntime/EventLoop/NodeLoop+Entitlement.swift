import API
import Consensus
import HTTP
import HTTPServer
import NodeCore
import PeerTransport
import Primitives
import Replication
import WAL

// A node that starts asks the others whether the cluster is new, if its folder is empty, or whether they
// remember more of it than its folder holds. What is decided here is told in `Entitlement`.

extension NodeLoop {
    /// Where a node is asked by another one that has just started.
    static let standingPath = "/peer/standing"
    /// Numbers from here on are those of such questions, not of batches.
    private static let firstQuestion: UInt64 = 1 << 62

    func progressEntitlement() {
        for (node, number) in entitlement.questions(at: now) {
            guard let member = roster.member(node) else { continue }
            let url = member.url + Self.standingPath + historyQuery
            _ = peers.post(
                .send(
                    peer: node, batch: Self.firstQuestion | number, url: url,
                    body: question(from: roster.own, to: node)))
        }
        tell(
            entitlement.progress(
                &node, at: now, wall: logTime, folder: configuration.dataDirectory, on: PosixDisk()))
        guard let missingVote else { return }
        if tellsWaitAt == .never { tellsWaitAt = now + .seconds(3) }
        if now >= tellsWaitAt {
            tellsWaitAt = now + .seconds(30)
            report(.warning("no vote yet: \(missingVote)"))
        }
    }

    private func tell(_ news: Entitlement.News?) {
        switch news {
        case .rejoins(isOldCopy: true):
            report(
                .warning(
                    "the data folder is an older copy: others remember more of this node, which has no vote "
                        + "until it holds everything again"))
        case .rejoins(isOldCopy: false):
            report(
                .warning(
                    "the data folder is new, but the cluster is not: this node has no vote until it holds "
                        + "everything again"))
        case .isBack: report(.warning("this node holds everything again and has its vote back"))
        case .failed(let error): report(.warning("can't write down whether the node has its vote: \(error)"))
        case nil: break
        }
    }

    /// Names who is meant, lest somebody else answers.
    func question(from asker: NodeID, to node: NodeID) -> [UInt8] {
        Array("\(roster.cluster) \(node) \(asker)".utf8)
    }

    /// Who asks, if this node is meant.
    func asker(in request: Request) -> NodeID? {
        // The number of who asks comes last.
        let number = String(decoding: request.body, as: UTF8.self).split(separator: " ").last
        let id = number.flatMap { UInt64($0) }.map { NodeID($0) } ?? .zero
        return request.body.elementsEqual(question(from: id, to: roster.own)) ? id : nil
    }

    /// A member that has just started asks.
    func tellStanding(_ request: Request, on connection: ConnectionID) {
        let id = asker(in: request)
        if let id, rejectsHistory(of: request, from: id, on: connection) { return }
        if let id, node.replica.hasRemoved(id) {
            return refusePeer(connection, .misdirectedHost, "node \(id) \(Self.removal)")
        }
        guard let asker = roster.peers.first(where: { $0.id == id }) else {
            return refusePeer(connection, .misdirectedHost, "another node is meant; this is \(roster.own)")
        }
        // It may have moved: then the old place does not answer, and it is sought at the new one.
        if let place = request.fieldText("parley-peer-url"), place != roster.member(asker.id)?.url {
            roster.announce(place, for: asker.id)
            greet(asker.id)
        }
        let testimony = entitlement.testimony(of: node, for: asker.id)
        let response = Response(status: 200, contentType: "text/plain", body: testimony.encode())
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    /// Whether the report is about such a question.
    func hearsStanding(_ news: PeerReport) -> Bool {
        switch news {
        case .answered(let peer, let batch, let status, let body) where batch >= Self.firstQuestion:
            var testimony = status == 200 ? Testimony(decoding: body) : nil
            // This is what the release before says to what it does not know; anybody else may say 404, too.
            if status == 404, String(decoding: body, as: UTF8.self).contains("peers use ") {
                testimony = .unaware
                mayHaveUnprovenPeers = true
            }
            take(testimony, to: batch, from: peer)
            if !isHistoryRejected(status, body, by: peer), tellsRemoval(status, body) {
                noteRemoval(by: peer)
            }
        case .failed(let peer, let batch, _, _) where batch >= Self.firstQuestion:
            take(nil, to: batch, from: peer)
        default: return false
        }
        return true
    }

    private func take(_ testimony: Testimony?, to batch: UInt64, from peer: NodeID) {
        tell(
            entitlement.take(
                testimony, to: batch ^ Self.firstQuestion, from: peer, &node, at: now, wall: logTime))
    }

    /// Why the node has no vote; nil if it has one.
    var missingVote: String? { entitlement.missingVote { name(of: $0) } }
}

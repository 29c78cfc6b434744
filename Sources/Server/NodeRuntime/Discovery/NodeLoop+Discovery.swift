// The node loop's part in discovery: it describes the cluster to nodes with an empty data directory, and
// stops so that it can start again if it is such a node itself and has the wrong identity.
import API
import Consensus
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

/// A cofounder's search for a running cluster, which lasts while the node holds nothing.
struct DiscoveryWatch {
    let discovery: Discovery
    let stop: Mailbox<Void>
    /// Whether the node has to start again, as the cluster that was found requires.
    var hasFoundCluster = false
}

extension NodeLoop {
    /// Whether the node has neither a log entry nor a vote, so that it loses nothing by starting again.
    var isBlank: Bool { entitlement.standing?.hasVote == false && node.replica.raft.lastIndex == .zero }

    /// Responds to `GET /peer/cluster`.
    func describeCluster(_ request: Request, on connection: ConnectionID) {
        guard
            !gate.keyring.isEnforced || gate.isProvenPeer(request, from: server.visitor(of: connection))
                || mayAddMembers(request, on: connection)
        else { return refusePeer(connection, .unprovenPeer, "the token may not administer the cluster") }
        let replica = node.replica
        var view = ClusterView(
            node: configuration.name, cluster: roster.cluster, clusterName: configuration.clusterName)
        view.members = replica.keyspace.memberList.staying.map {
            .init(id: $0.id, name: $0.name, url: $0.url)
        }
        let current = replica.raft.isReady ? now : replica.currentAsOf
        view.isCurrent =
            current.map { now - $0 <= configuration.electionTimeout } == true && outOfService == nil
            && !isRemoved && drain == nil
        view.leaderURL = roster.peers.first { $0.id == replica.raft.leader }?.url
        view.appliedIndex = replica.keyspace.appliedIndex
        let checkpoint = replica.checkpoint.position
        (view.checkpointIndex, view.checkpointTerm) = (checkpoint.index, checkpoint.term)
        if let wanted = request.peerParameter("checkpoint").flatMap({ UInt64($0) }),
            checkpoint.index < min(LogIndex(wanted), view.appliedIndex)
        {
            node.wantCheckpoint(at: now, wall: logTime)
        }
        let response = Response(status: 200, contentType: "application/json", body: view.encode())
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    /// Whether a request comes from a user who could add the node anyway.
    private func mayAddMembers(_ request: Request, on connection: ConnectionID) -> Bool {
        guard let who = principal(inHeadOf: request, on: connection) else { return false }
        return judge(who).allows(Need(.admin, .cluster))
    }

    /// Passes the sender of a peer request on to the search, if there is one.
    func noteCaller(_ request: Request, of cluster: ClusterID, on connection: ConnectionID) {
        guard let discoveryWatch, gate.isProvenPeer(request, from: server.visitor(of: connection)) else {
            return
        }
        discoveryWatch.discovery.noteCaller(at: request.fieldText("parley-peer-url"), of: cluster)
    }

    /// Ends the search once the node holds something, or a peer has recognised it as a member.
    func checkDiscoveryWatch() {
        guard !isBlank || entitlement.founding?.isReplaced == true else { return }
        _ = discoveryWatch?.stop.post(())
        discoveryWatch = nil
    }
}

extension Request {
    /// The value of the only query parameter of a peer request, if it has this name.
    func peerParameter(_ name: String) -> String? {
        guard query.starts(with: "\(name)=".utf8) else { return nil }
        return String(decoding: query.dropFirst(name.utf8.count + 1), as: UTF8.self)
    }
}

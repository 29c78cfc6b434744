import API
import Consensus
import Gossip
import HTTPServer
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import Wire

// Members that come and go while the node runs. Consensus says who they are; here all else follows.

extension NodeLoop {
    /// Lets all that deals with peers follow the links that the node has now; one of them may be to somebody
    /// who was met just now.
    func followMembers(with met: ClusterMember? = nil) {
        followedMembers = node.memberChanges
        let before = roster.peers
        // Others have links, too: the state does not say yet who they are, or that they are gone.
        var members = node.replica.members
        let isKnown = !members.isEmpty
        let others = roster.members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) } + [met]
        members += others.compactMap(\.self).filter { other in
            let hasLink = node.linkPlace(other.id) != nil || (other.id == roster.own && !isKnown)
            return hasLink && !members.contains { $0.id == other.id }
        }
        members.sort { $0.id < $1.id }
        for member in roster.follow(members) where member.id != roster.own { look(for: member) }
        secrets?.follow(roster)
        api.follow(members: roster.members.map(\.name))
        sharePeersWithKeyring()
        let peers = roster.peers
        guard peers.map(\.id) != before.map(\.id) else { return }
        let places = peers.map { peer in before.firstIndex { $0.id == peer.id } }
        levels.move(places)
        peerConnections = places.map { $0.map { peerConnections[$0] } ?? [] }
        datagrams.follow(roster, at: now)
        for old in before where roster.member(old.id) == nil {
            addresses.forget(old.id)
            departed.append(old)
            report(.member("\(old.name) belongs to the cluster no more"))
        }
        for peer in peers where !before.contains(where: { $0.id == peer.id }) {
            report(.member("\(peer.name) at \(peer.url) belongs to the cluster now"))
            look(for: peer)
        }
    }

    // MARK: Changes

    /// When this node, as leader, writes down the members that the nodes were started with: once all of them
    /// know of such a list.
    var foundingDeadline: Instant {
        let isDue =
            node.replica.keyspace.memberList.version == 0 && node.replica.raft.role == .leader
            && node.replica.keyspace.agreedLevel >= .members
        return isDue ? foundsMembersAt : .never
    }

    func foundMembers() {
        // It may not succeed at once.
        foundsMembersAt = now + .seconds(1)
        let members = roster.members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) }
        carryOutUnattended(.act(AnyAction(FoundMembers { $0.members = members })))
    }

    /// Why a change would leave too few members to decide, as far as this node sees; nil if it would not.
    func danger(in operation: Store.Operation) -> String? {
        guard case .coordinate(.act(let action)) = operation, let change = action.value as? ChangeMembers
        else { return nil }
        var list = node.replica.keyspace.memberList
        // What can't be done is refused in the log.
        guard (try? change.change(&list)) != nil else { return nil }
        let present = node.replica.raft.configuration.voters
        let voters = list.staying.filter { $0.part == .voter }
        // Who comes has its vote only once it holds everything.
        let failing = node.links.filter(\.isFailing).map(\.id)
        let living = Set(datagrams.membership.living + [roster.own]).subtracting(failing)
        let missing = voters.filter { present.contains($0.id) && !living.contains($0.id) }
        guard Set(voters.map(\.id)) != Set(present), missing.count > (voters.count - 1) / 2 else {
            return nil
        }
        let names = missing.map(\.name).joined(separator: ", ")
        return
            "\(names) can't be reached, and of \(voters.count) that would decide \(voters.count / 2 + 1) are "
            + "needed"
    }

    // MARK: Removal

    /// What a node is told that belongs to the cluster no more.
    static let removal = "was removed from the cluster"

    /// Tells those who have gone: their clients should not wait for them to find out.
    func sayGoodbye() {
        for old in departed {
            let envelope = node.envelope([], 0, to: old.id)
            let url = old.url + "/peer/messages?" + Self.goodbye
            _ = peers.post(.send(peer: old.id, batch: 0, url: url, body: envelope.encode()))
        }
        departed = []
    }

    /// Somebody speaks for the cluster whom this node does not know: it was away while the members changed,
    /// or has lost its disk. False if that one was removed, or does not say where it is.
    func meet(_ peer: NodeID, at url: String?) -> Bool {
        guard let url = url.flatMap({ ClusterMember.normalised(url: $0) }), node.meet(peer) else {
            return false
        }
        followMembers(with: ClusterMember(id: peer, name: "\(peer)", url: url))
        return true
    }

    /// What stands behind the path of such a request.
    static let goodbye = "removed"

    /// Whether another member has said that this node was removed.
    var isRemoved: Bool { node.isRemoved }

    /// Whether an answer says that this node was removed.
    func tellsRemoval(_ status: Int, _ body: [UInt8]) -> Bool {
        status == 421 && String(decoding: body, as: UTF8.self).contains("node \(roster.own) \(Self.removal)")
    }

    /// Another member says that this node was removed: it asks for no votes any more.
    func noteRemoval(by peer: NodeID) {
        guard !isRemoved else { return }
        node.leave(as: peer, at: now, wall: logTime)
        report(
            .warning(
                "this node was removed from the cluster, as \(name(of: peer)) says: stop it, and empty its "
                    + "data folder before it joins again"))
    }
}

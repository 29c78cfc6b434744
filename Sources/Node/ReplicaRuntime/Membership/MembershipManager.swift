import NodeSettings
import Primitives
import Replication
import Store
import Transport

/// Updates all per-peer components when the committed membership changes.
final class MembershipManager: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let peerChannel: any PeerChannel
    private let responder: Responder
    private let formatLevels: FormatLevelManager
    private let peerConnections: PeerConnections
    /// Set before the first turn.
    unowned var locator: (any PeerLocator)!
    /// The number of membership changes that the per-peer state reflects.
    private var appliedChanges: UInt64 = 0
    /// Removed members that have not been notified yet.
    private var departed: [MemberList.Member] = []
    /// The removed nodes whose notice is in flight.
    private var notified: [NodeID: MemberList.Member] = [:]

    init(
        core: ReplicaCore, peerChannel: any PeerChannel, responder: Responder,
        formatLevels: FormatLevelManager, peerConnections: PeerConnections
    ) {
        environment = core.environment
        self.core = core
        self.peerChannel = peerChannel
        self.responder = responder
        self.formatLevels = formatLevels
        self.peerConnections = peerConnections
    }

    func followChanges() {
        if core.node.memberChanges != appliedChanges { update() }
        if !departed.isEmpty { notifyRemoved() }
    }

    /// Updates all per-peer state to match the node's current links. `newPeer` is a previously unknown peer
    /// that has just made contact.
    private func update(with newPeer: ClusterMember? = nil) {
        appliedChanges = core.node.memberChanges
        let before = memberList.peers
        // Start from the replicated member list, but keep any peer that this node still has a link to, even
        // if the list does not include it.
        var members = core.node.replica.members
        let isKnown = !members.isEmpty
        let others =
            memberList.members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) } + [newPeer]
        members += others.compactMap(\.self).filter { other in
            let hasLink = core.node.linkIndex(other.id) != nil || (other.id == memberList.localID && !isKnown)
            return hasLink && !members.contains { $0.id == other.id }
        }
        members.sort { $0.id < $1.id }
        let moved = environment.memberList.update(members)
        locator.membersChanged(previousPeers: before, moved: moved)
        responder.updateMemberNames()
        let peers = memberList.peers
        guard peers.map(\.id) != before.map(\.id) else { return }
        let indices = peers.map { peer in before.firstIndex { $0.id == peer.id } }
        formatLevels.reorderPeers(indices)
        peerConnections.reorder(indices)
        departed += before.filter { memberList.member($0.id) == nil }
    }

    /// Tells removed members of their removal, so that they can send their clients elsewhere without delay.
    private func notifyRemoved() {
        for old in departed where core.keyspace.expiredHost(old.id) == nil {
            let envelope = core.node.envelope([], 0, to: old.id)
            let url = old.url + "/peer/messages?" + PeerValidator.removalQuery
            let isSent: Bool = peerChannel.post(
                .send(peer: old.id, batch: 0, url: url, body: envelope.encode()))
            if isSent, !policy.isMovable { notified[old.id] = old }
        }
        departed = []
    }

    /// Records the outcome of a request without messages, which may be a removal notice.
    func finishNotice(to peer: NodeID, hasResponse: Bool) {
        guard let old = notified.removeValue(forKey: peer), !hasResponse else { return }
        core.silentLeavers.append((old.name, old.address))
    }

    /// Adds a peer of this cluster that this node does not know, because this node missed a membership change
    /// or lost its disk. Returns false if the peer was removed or sent no URL.
    func addUnknownPeer(_ peer: NodeID, at url: String?) -> Bool {
        guard let url = url.flatMap({ ClusterMember.normalised(url: $0) }), core.node.acceptPeer(peer) else {
            return false
        }
        update(with: ClusterMember(id: peer, name: "\(peer)", url: url))
        return true
    }

    func relocate(_ peer: NodeID) { locator.relocate(peer) }
}

// Notifies removed nodes of their removal, as the production event loop does.

import Consensus
import Primitives
import Replication

extension Simulation {
    /// Rejects a peer request whose sender is no longer a member. Returns whether it did.
    func rejectsRemovedPeer(_ event: NodeEvent, _ node: SimulatedNode) -> Bool {
        guard changesMembers, case .peerRequest(let request, let envelope) = event,
            node.withCore({ $0.linkIndex(envelope.from) != nil || $0.acceptPeer(envelope.from) }) == false
        else { return false }
        rejectAsRemoved(request)
        return true
    }

    /// Notifies former peers once their removal is committed.
    func sendRemovalNotices(from node: SimulatedNode) {
        guard changesMembers else { return }
        _ = node.withCore { core in
            guard core.memberChanges != node.followedChanges else { return }
            node.followedChanges = core.memberChanges
            let peers = core.links.map(\.id)
            node.departed += node.peers.filter { !peers.contains($0) }
            node.peers = peers
        }
        guard !node.departed.isEmpty else { return }
        for old in node.departed {
            let index = Int(old.rawValue) - 1
            let link = network.linkIndex(node.index, index)
            if !network.dropsMessage(on: link) {
                let notice = ScheduledEvent.removalNotice(from: Int32(node.index), to: Int32(index))
                queue.add(notice, at: network.arrivalTime(on: link, at: time))
            }
        }
        node.departed = []
    }

    func receiveRemovalNotice(from index: Int, to node: SimulatedNode) {
        let peer = nodes[index].id
        guard node.isAlive, node.withCore({ $0.linkIndex(peer) != nil }) == true else { return }
        deliver(.removed(by: peer), to: node)
    }

    /// Handles a peer's notice that this node was removed.
    func handleRemoval(of node: SimulatedNode, by peer: NodeID, _ localTime: Instant, _ wall: WallTime) {
        guard !node.isRemoved else { return }
        node.core?.handleRemoval(reportedBy: peer, at: localTime, wall: wall)
        emit(.removed(node: node.index, by: Int(peer.rawValue) - 1))
        // In half of the cases the operator shuts the machine down later.
        guard node.random.coinFlip() else { return }
        let span = node.random.duration(.zero, .seconds(20))
        queue.add(.decommission(node: Int32(node.index)), at: time + span.nanoseconds)
    }

    /// Permanently shuts down the machine of a removed node.
    func decommission(_ node: SimulatedNode) {
        guard phase == .safety, !isMember(node) else { return }
        terminate(node, .power)
        node.isLost = true
    }
}

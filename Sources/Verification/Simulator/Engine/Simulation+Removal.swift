// Notifies removed nodes of their removal, as the production event loop does.

import Consensus
import NodeCore
import Primitives
import Replication
import Wire

extension Simulation {
    /// Rejects a peer request whose sender is no longer a member. Returns whether it did.
    func refuses(_ event: NodeEvent, _ node: SimulatedNode) -> Bool {
        guard changesMembers, case .peerRequest(let request, let envelope, _) = event,
            node.look({ $0.linkPlace(envelope.from) != nil || $0.meet(envelope.from) }) == false
        else { return false }
        refuse(request)
        return true
    }

    /// Notifies former peers once their removal is committed.
    func sayGoodbye(from node: SimulatedNode) {
        guard changesMembers else { return }
        _ = node.look { core in
            guard core.memberChanges != node.followedChanges else { return }
            node.followedChanges = core.memberChanges
            let peers = core.links.map(\.id)
            node.departed += node.peers.filter { !peers.contains($0) }
            node.peers = peers
        }
        guard !node.departed.isEmpty else { return }
        for old in node.departed {
            let place = Int(old.rawValue) - 1
            let link = network.place(node.index, place)
            if !network.loses(on: link) {
                let goodbye = Due.goodbye(from: Int32(node.index), to: Int32(place))
                queue.add(goodbye, at: network.arrival(on: link, at: time))
            }
        }
        node.departed = []
    }

    func arriveGoodbye(from place: Int, to node: SimulatedNode) {
        let peer = nodes[place].id
        guard node.isAlive, node.look({ $0.linkPlace(peer) != nil }) == true else { return }
        deliver(.removed(by: peer), to: node)
    }

    /// Handles a peer's notice that this node was removed.
    func noteRemoval(of node: SimulatedNode, by peer: NodeID, _ own: Instant, _ wall: WallTime) {
        guard !node.isRemoved else { return }
        node.core?.leave(as: peer, at: own, wall: wall)
        emit(.removed(node: node.index, by: Int(peer.rawValue) - 1))
        // In half of the cases the operator shuts the machine down later.
        guard node.random.coin() else { return }
        let span = node.random.span(.zero, .seconds(20))
        queue.add(.goes(node: Int32(node.index)), at: time + span.nanoseconds)
    }

    /// Permanently shuts down the machine of a removed node.
    func takeAway(_ node: SimulatedNode) {
        guard phase == .safety, !isMember(node) else { return }
        die(node, .power)
        node.isLost = true
    }
}

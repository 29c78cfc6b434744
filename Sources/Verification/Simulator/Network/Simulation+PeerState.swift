// Peer state requests, in which a starting node asks its peers what they last knew of its Raft state, to
// detect a data loss. Each request always has exactly one scheduled event: its arrival, the arrival of the
// reply, or its failure.

import Primitives
import Replication

/// A peer state request in flight, with its reply.
struct PeerStateRequest {
    let node: Int
    let incarnation: Int
    let peer: Int
    let number: UInt64
    /// The encoded reply, once there is one.
    var response: [UInt8]?
    var isOpen = true
}

extension Simulation {
    private static var timeout: Int64 { 1_000_000_000 }

    func requestPeerState(_ peer: NodeID, _ number: UInt64, from node: SimulatedNode) {
        let request = PeerStateRequest(
            node: node.index, incarnation: node.incarnation, peer: Int(peer.rawValue) - 1, number: number)
        let slot = network.peerStateRequests.firstIndex { !$0.isOpen } ?? network.peerStateRequests.count
        if slot == network.peerStateRequests.count {
            network.peerStateRequests.append(request)
        } else {
            network.peerStateRequests[slot] = request
        }
        let target = nodes[request.peer]
        let link = network.linkIndex(node.index, target.index)
        if network.isCut(node.index, target.index) || (target.isPoweredOff && !target.isAlive) {
            return failPeerStateRequest(slot, after: Self.timeout)
        }
        guard target.isAlive else {
            return failPeerStateRequest(slot, after: network.arrivalTime(on: link, at: time) - time)
        }
        transmit(slot, on: link)
    }

    /// Fails the request after a delay.
    private func failPeerStateRequest(_ slot: Int, after span: Int64) {
        network.peerStateRequests[slot].response = nil
        queue.add(.peerStateReply(peerStateRequest: Int32(slot)), at: time + span)
    }

    private func transmit(_ slot: Int, on link: Int) {
        guard !network.dropsMessage(on: link) else { return failPeerStateRequest(slot, after: Self.timeout) }
        let hasResponse = network.peerStateRequests[slot].response != nil
        let event =
            hasResponse
            ? ScheduledEvent.peerStateReply(peerStateRequest: Int32(slot)) : .peerStateRequest(Int32(slot))
        if network.links[link].clogs > 0 {
            network.links[link].held.append(event)
        } else {
            queue.add(event, at: network.arrivalTime(on: link, at: time))
        }
    }

    func receivePeerStateRequest(_ slot: Int) {
        let request = network.peerStateRequests[slot]
        let peer = nodes[request.peer]
        if peer.withCore({ $0.replica.hasRemoved(nodes[request.node].id) }) == true, peer.state == .running {
            // An empty reply means that the requesting node was removed.
            network.peerStateRequests[slot].response = []
            return transmit(slot, on: network.linkIndex(peer.index, request.node))
        }
        guard peer.state == .running, !network.isCut(request.node, peer.index),
            let reply = peer.peerStateReply(for: nodes[request.node].id, to: request.number)
        else { return failPeerStateRequest(slot, after: Self.timeout) }
        network.peerStateRequests[slot].response = reply.encode()
        transmit(slot, on: network.linkIndex(peer.index, request.node))
    }

    func receivePeerStateReply(_ slot: Int) {
        network.peerStateRequests[slot].isOpen = false
        let request = network.peerStateRequests[slot]
        let node = nodes[request.node]
        guard node.isAlive, node.incarnation == request.incarnation else { return }
        if request.response == [] { node.inbox.append(.removed(by: nodes[request.peer].id)) }
        let reply = request.response.flatMap { PeerStateReply(decoding: $0) }
        deliver(.peerStateReply(reply, question: request.number, from: nodes[request.peer].id), to: node)
    }
}

extension SimulatedNode {
    /// Returns this node's last known state of a peer, without copying the node.
    func peerStateReply(for peer: NodeID, to query: UInt64) -> PeerStateReply? {
        let withLogEnd: Bool = VoteEligibility.asksForLogEnd(query)
        func makeReply(_ core: inout RaftNode?) -> PeerStateReply? {
            // Unknown peers get no reply.
            core == nil || core!.linkIndex(peer) == nil
                ? nil : voteEligibility?.stateReply(of: core!, for: peer, withLogEnd: withLogEnd)
        }
        return makeReply(&core)
    }
}

// How peers detect that a process has ended or that connections have broken.

import Primitives
import Replication

extension Simulation {
    /// Closes the connections of a process that has ended. Peers notice this unless the machine lost power.
    func closeConnections(of node: SimulatedNode) {
        for other in nodes.indices where other != node.index {
            let (out, back) = (network.linkIndex(node.index, other), network.linkIndex(other, node.index))
            // Close the dead node's outgoing requests on its side only. They may still arrive at the peer.
            for id in pendingRequests(on: out) {
                network.requests[id].isClosed = true
                network.requests.release(id)
            }
            network.links[out].pending = []
            network.links[out].isEstablished = false
            network.links[out].backoffUntil = 0
            if !node.isPoweredOff {
                if network.links[out].isOpenAtReceiver, network.links[out].cuts == 0, nodes[other].isAlive {
                    let arrival = network.arrivalTime(on: out, at: time)
                    queue.add(
                        .disconnected(
                            node: Int32(other), incarnation: Int32(nodes[other].incarnation),
                            peer: Int32(node.index)),
                        at: arrival)
                }
                // Fail the requests that the node has received and not responded to.
                for id in pendingRequests(on: back) where network.requests[id].receivedBy.first > 0 {
                    guard network.links[out].cuts == 0 else { continue }
                    network.requests[id].mayHaveArrived = true
                    network.requests[id].eventsInFlight += 1
                    queue.add(
                        .broken(post: id.slot, generation: id.generation),
                        at: network.arrivalTime(on: out, at: time))
                }
            }
            network.links[out].isOpenAtReceiver = false
            network.links[back].isOpenAtReceiver = false
        }
        closeFetches(of: node)
    }

    private func pendingRequests(on link: Int) -> [SimulatedRequestID] {
        network.links[link].pending.filter { network.requests.contains($0) && !network.requests[$0].isClosed }
    }

    func handleDisconnect(_ index: Int, _ incarnation: Int, of peer: Int) {
        let node = nodes[index]
        guard node.isAlive, node.incarnation == incarnation else { return }
        // Don't report a disconnection if the peer has reconnected meanwhile.
        guard !network.links[network.linkIndex(peer, index)].isOpenAtReceiver else { return }
        deliver(.event(.peerDisconnected(nodes[peer].id)), to: node)
    }

    /// Breaks all connections between two nodes. Both detect it.
    func reset(_ a: Int, _ b: Int) {
        for (from, to) in [(a, b), (b, a)] where from != to {
            let link = network.linkIndex(from, to)
            for id in pendingRequests(on: link) {
                network.requests[id].mayHaveArrived = true
                network.requests[id].eventsInFlight += 1
                queue.add(.broken(post: id.slot, generation: id.generation), at: time + 1_000)
            }
            network.links[link].isEstablished = false
            guard network.links[link].isOpenAtReceiver, nodes[to].isAlive else { continue }
            network.links[link].isOpenAtReceiver = false
            queue.add(
                .disconnected(node: Int32(to), incarnation: Int32(nodes[to].incarnation), peer: Int32(from)),
                at: time + 2_000)
        }
    }

    /// Delivers, in order, the messages that were held back while the link was clogged.
    func unclog(_ link: Int) {
        let held = network.links[link].held
        network.links[link].held = []
        for event in held { queue.add(event, at: network.arrivalTime(on: link, at: time)) }
    }
}

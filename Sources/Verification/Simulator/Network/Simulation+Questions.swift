// The state requests that a starting node sends to its peers, and their replies. Each request always has
// exactly one scheduled event: its arrival, the arrival of the reply, or its failure.

import NodeCore
import Primitives

/// A peer state request in flight, with its reply.
struct QuestionState {
    let node: Int
    let life: Int
    let peer: Int
    let number: UInt64
    /// The encoded reply, once there is one.
    var answer: [UInt8]?
    var isOpen = true
}

extension Simulation {
    private static var timeout: Int64 { 1_000_000_000 }

    func ask(_ peer: NodeID, _ number: UInt64, from node: SimulatedNode) {
        let question = QuestionState(
            node: node.index, life: node.life, peer: Int(peer.rawValue) - 1, number: number)
        let place = network.questions.firstIndex { !$0.isOpen } ?? network.questions.count
        if place == network.questions.count {
            network.questions.append(question)
        } else {
            network.questions[place] = question
        }
        let target = nodes[question.peer]
        let link = network.place(node.index, target.index)
        if network.isCut(node.index, target.index) || (target.isDark && !target.isAlive) {
            return end(place, after: Self.timeout)
        }
        guard target.isAlive else { return end(place, after: network.arrival(on: link, at: time) - time) }
        travel(place, on: link)
    }

    /// Fails the request after a delay.
    private func end(_ place: Int, after span: Int64) {
        network.questions[place].answer = nil
        queue.add(.testimony(question: Int32(place)), at: time + span)
    }

    private func travel(_ place: Int, on link: Int) {
        guard !network.loses(on: link) else { return end(place, after: Self.timeout) }
        let hasAnswer = network.questions[place].answer != nil
        let due = hasAnswer ? Due.testimony(question: Int32(place)) : .question(Int32(place))
        if network.links[link].clogs > 0 {
            network.links[link].held.append(due)
        } else {
            queue.add(due, at: network.arrival(on: link, at: time))
        }
    }

    func arriveQuestion(_ place: Int) {
        let question = network.questions[place]
        let peer = nodes[question.peer]
        if peer.look({ $0.replica.hasRemoved(nodes[question.node].id) }) == true, peer.state == .running {
            // An empty reply means that the sender was removed.
            network.questions[place].answer = []
            return travel(place, on: network.place(peer.index, question.node))
        }
        guard peer.state == .running, !network.isCut(question.node, peer.index),
            let testimony = peer.testimony(for: nodes[question.node].id)
        else { return end(place, after: Self.timeout) }
        network.questions[place].answer = testimony.encode()
        travel(place, on: network.place(peer.index, question.node))
    }

    func arriveTestimony(_ place: Int) {
        network.questions[place].isOpen = false
        let question = network.questions[place]
        let node = nodes[question.node]
        guard node.isAlive, node.life == question.life else { return }
        if question.answer == [] { node.inbox.append(.removed(by: nodes[question.peer].id)) }
        let testimony = question.answer.flatMap { Testimony(decoding: $0) }
        deliver(.testimony(testimony, question: question.number, from: nodes[question.peer].id), to: node)
    }
}

extension SimulatedNode {
    /// Returns this node's last known state of a peer, without copying the node.
    func testimony(for peer: NodeID) -> Testimony? {
        func say(_ core: inout Node?) -> Testimony? {
            // Unknown peers get no reply.
            core == nil || core!.linkPlace(peer) == nil ? nil : entitlement?.testimony(of: core!, for: peer)
        }
        return say(&core)
    }
}

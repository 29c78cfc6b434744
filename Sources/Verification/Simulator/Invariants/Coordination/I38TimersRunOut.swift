import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// Timers eventually fire. Every node tracks every timer, so that any future leader can fire it, and no
/// deadline is further away than the timer's duration. Once the cluster has healed, a timer must fire within
/// its duration, on a clock up to 5% slow, after the latest of: being armed, the last leader becoming ready
/// (it may restart timers), and the last commit stall (such as a quorum waiting for a snapshot). One more
/// second is allowed for a lost firing and another for other delays.
final class TimersRunOut: Invariant {
    static let name = "I38"
    static let promise =
        "Every node tracks every timer, and no timer is much overdue once the cluster has healed."
    let facts: FactKinds = [.grown, .committed, .phase, .tick, .ended]
    /// The last time that an entry took more than a second to commit.
    private var stuckUntil = Instant.zero
    private var armed: [UInt64: (at: Instant, milliseconds: Int64)] = [:]
    private var ready: [Int: (term: Term, at: Instant)] = [:]
    private var healed: Instant?
    private var ticks = 0

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .grown(_, let from, let upTo):
            if let made = chronicle.committed(from)?.made, chronicle.time - made > .seconds(1) {
                stuckUntil = chronicle.time
            }
            var index = from
            while index <= upTo {
                for news in chronicle.store.applied(at: index)?.coordination?.news ?? [] {
                    switch news {
                    case .armed(let number, let milliseconds): armed[number] = (chronicle.time, milliseconds)
                    case .disarmed(let number): armed[number] = nil
                    case .settled, .changed, .stepped, .announced, .messageEnded, .dated: break
                    }
                }
                index = index.next
            }
        case .committed(let place):
            let state = chronicle.nodes[place].now
            if state.role == .leader, state.isReady, ready[place]?.term != state.term {
                ready[place] = (state.term, chronicle.time)
            }
        case .phase(.liveness): healed = chronicle.time
        case .tick:
            ticks += 1
            guard ticks % 16 == 0 else { return }
            let node = chronicle.nodes[ticks / 16 % chronicle.nodes.count]
            if node.isAlive { try check(node, chronicle) }
        case .ended: try end(chronicle)
        default: break
        }
    }

    private func check(_ node: NodeGhost, _ chronicle: Chronicle) throws(Violation) {
        guard let keyspace = chronicle.source?.keyspace(of: node.index),
            let timers = chronicle.source?.timers(of: node.index)
        else { return }
        var missing: UInt64?
        var late: (number: UInt64, left: Instant.Span, duration: Int64)?
        keyspace.coordination.forEachTimer { number, duration, _ in
            guard let deadline = timers.deadline(of: number) else {
                missing = number
                return
            }
            // The node's clock is unknown before its first turn.
            let left = node.clockLife == node.life ? deadline - node.clock : .zero
            if left > .milliseconds(max(Int(duration), 1_000)) { late = (number, left, duration) }
        }
        if let missing { throw violation("\(node.name) does not track timer \(missing)") }
        if let late {
            throw violation(
                "\(node.name) has \(late.left.milliseconds) ms left on timer \(late.number), whose "
                    + "duration is \(late.duration) ms")
        }
    }

    private func end(_ chronicle: Chronicle) throws(Violation) {
        for node in chronicle.nodes where node.isAlive { try check(node, chronicle) }
        guard let healed,
            let leader = chronicle.nodes.filter({ $0.isAlive && $0.now.role == .leader && $0.now.isReady })
                .max(by: { $0.now.term < $1.now.term }),
            let since = ready[leader.index], since.term == leader.now.term
        else { return }
        for (number, timer) in armed.sorted(by: { $0.key < $1.key }) {
            let from = max(healed, since.at, timer.at, stuckUntil)
            let longest = Instant.Span.milliseconds(Int(timer.milliseconds) * 20 / 19 + 2_000)
            try demand(
                chronicle.time - from <= longest,
                "timer \(number) of \(timer.milliseconds) ms is still running "
                    + "\((chronicle.time - from).milliseconds) ms after the cluster recovered")
        }
    }
}

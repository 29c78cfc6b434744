import Consensus
import Primitives
import Replication
import Store

/// Timers eventually fire. Every node tracks every timer, so that any future leader can fire it, and no
/// deadline is further away than the timer's duration.
///
/// Once the cluster has healed, a timer must fire within its duration. The time counts from the latest of:
/// the timer being set, the last leader becoming ready, and the last commit stall. The check allows for a
/// clock that is 5% slow, plus one second for a lost timer command and one for other delays.
final class TimersFire: Invariant {
    static let name = "I38"
    static let summary =
        """
        Every node tracks every timer, and once the cluster has recovered from faults, no timer stays \
        overdue for long.
        """
    let eventKinds: SimulationEventKinds = [.firstCommitted, .committed, .phase, .tick, .ended]
    /// The last time that an entry took more than a second to commit.
    private var stuckUntil = Instant.zero
    private var armed: [UInt64: (at: Instant, milliseconds: Int64)] = [:]
    private var ready: [Int: (term: Term, at: Instant)] = [:]
    private var healed: Instant?
    private var ticks = 0

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .firstCommitted(_, let from, let upTo):
            if let made = observations.committed(from)?.createdAt, observations.time - made > .seconds(1) {
                stuckUntil = observations.time
            }
            var index = from
            while index <= upTo {
                for event in observations.store.applied(at: index)?.coordination?.notifications ?? [] {
                    switch event {
                    case .armed(let number, let milliseconds):
                        armed[number] = (observations.time, milliseconds)
                    case .disarmed(let number): armed[number] = nil
                    case .settled, .changed, .transitioned, .announced, .messageEnded, .deadline: break
                    }
                }
                index = index.next
            }
        case .committed(let position):
            let state = observations.nodes[position].now
            if state.role == .leader, state.isReady, ready[position]?.term != state.term {
                ready[position] = (state.term, observations.time)
            }
        case .phase(.liveness): healed = observations.time
        case .tick:
            ticks += 1
            guard ticks % 16 == 0 else { return }
            let node = observations.nodes[ticks / 16 % observations.nodes.count]
            if node.isAlive { try check(node, observations) }
        case .ended: try end(observations)
        default: break
        }
    }

    private func check(_ node: NodeGhost, _ observations: ClusterObservations) throws(Violation) {
        guard let keyspace = observations.source?.keyspace(of: node.index),
            let timers = observations.source?.timers(of: node.index)
        else { return }
        var missing: UInt64?
        var late: (number: UInt64, left: Instant.TimeAmount, duration: Int64)?
        keyspace.coordination.forEachTimer { number, duration, _ in
            guard let deadline = timers.deadline(of: number) else {
                missing = number
                return
            }
            // The node's clock is unknown until it has handled its first event after starting.
            let left = node.clockIncarnation == node.incarnation ? deadline - node.clock : .zero
            if left > .milliseconds(max(Int(duration), 1_000)) { late = (number, left, duration) }
        }
        if let missing { throw violation("\(node.name) does not track timer \(missing)") }
        if let late {
            throw violation(
                "\(node.name) has \(late.left.milliseconds) ms left on timer \(late.number), whose "
                    + "duration is \(late.duration) ms")
        }
    }

    private func end(_ observations: ClusterObservations) throws(Violation) {
        for node in observations.nodes where node.isAlive { try check(node, observations) }
        guard let healed,
            let leader = observations.nodes.filter({ $0.isAlive && $0.now.role == .leader && $0.now.isReady })
                .max(by: { $0.now.term < $1.now.term }),
            let since = ready[leader.index], since.term == leader.now.term
        else { return }
        for (number, timer) in armed.sorted(by: { $0.key < $1.key }) {
            let from = max(healed, since.at, timer.at, stuckUntil)
            let longest = Instant.TimeAmount.milliseconds(Int(timer.milliseconds) * 20 / 19 + 2_000)
            try require(
                observations.time - from <= longest,
                "timer \(number), whose duration is \(timer.milliseconds) ms, has still not fired "
                    + "\((observations.time - from).milliseconds) ms after the cluster recovered")
        }
    }
}

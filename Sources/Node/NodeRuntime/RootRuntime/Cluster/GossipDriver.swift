import API
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime

/// Runs the datagram timers, sends the datagrams, and logs what gossip has learned about the members.
final class GossipDriver: EnvironmentAccess {
    let environment: NodeEnvironment
    private let datagrams: DatagramTransport
    private let faultControl: FaultControl?
    private let clocks: ClockService
    private let peerSender: PeerSender
    private let transitions: TransitionRecorder
    /// Whether a timer or a datagram was handled in this iteration.
    private var mayHaveProbes: Bool = false

    init(
        environment: NodeEnvironment, datagrams: DatagramTransport, clocks: ClockService,
        faultControl: FaultControl?, peerSender: PeerSender, transitions: TransitionRecorder
    ) {
        self.environment = environment
        self.datagrams = datagrams
        self.faultControl = faultControl
        self.clocks = clocks
        self.peerSender = peerSender
        self.transitions = transitions
    }

    /// Empty unless gossip reaches the leader, because a firewall may block all datagrams.
    func departedMembers(leader: NodeID?) -> Set<NodeID> {
        guard let leader, datagrams.membership.state(of: leader) == .alive
        else { return [] }
        return Set(
            memberList.peers.map(\.id).filter { datagrams.membership.state(of: $0) ?? .alive > .suspect })
    }

    var deadline: Instant { datagrams.latestDeadline }

    func runTimers() {
        guard datagrams.deadline <= now else { return }
        datagrams.wake(at: now)
        mayHaveProbes = true
    }

    /// Clock probes and their replies must not wait for the end of the turn.
    func flushProbes() {
        if mayHaveProbes { flush() }
        mayHaveProbes = false
    }

    func receive() {
        datagrams.receive(at: now, faultControl)
        mayHaveProbes = true
    }

    /// Announces that this node is stopping.
    func leave() {
        datagrams.leave(at: now)
        flush()
    }

    func flush() { datagrams.flush(at: now, faultControl) }

    /// Reports changes in gossip membership, in peer links, and in whether this node's clock is trusted.
    func publishChanges() {
        if clocks.wallClock.hasChanges {
            for warning in clocks.wallClock.takeWarnings() { report(.warning(warning)) }
            for step in clocks.wallClock.takeTransitions(of: configuration.name) { transitions.record(step) }
        }
        for (peer, cause, incarnation) in datagrams.links.takeConnected() {
            transitions.record(
                TransitionLog.Step(
                    .link, of: memberList.name(of: peer), from: cause == .answered ? .unknown : .connected,
                    to: .connected, cause
                ).with("process", .text(String(incarnation, radix: 16))))
        }
        guard !datagrams.transitions.isEmpty else { return }
        let changes: [MemberTransition] = datagrams.takeTransitions()
        peerSender.announce(to: changes.filter { $0.to == .alive }.map(\.member))
        for transition in changes {
            let name = memberList.name(of: transition.member)
            let reason = memberList.words(for: transition)
            let process = String(transition.incarnation.process, radix: 16)
            transitions.record(
                TransitionLog.Step(
                    .membership, of: name, from: transition.from, to: transition.to, transition.cause.kind,
                    reason: reason
                ).with("incarnation", .text("\(process).\(transition.incarnation.refutation)")))
            // Members start out as alive, so the first contact with one is usually no change.
            if transition.isFirstContact, transition.from == transition.to { continue }
            report(.member("\(name): \(transition.from) -> \(transition.to), \(reason)"))
        }
    }
}

extension MemberList {

    private func names(_ nodes: [NodeID]) -> String { nodes.map(name(of:)).joined(separator: ", ") }

    fileprivate func words(for transition: MemberTransition) -> String {
        switch transition.cause {
        case .probeFailed(_, let helpers, let nacks):
            if helpers.isEmpty { return "the node did not respond to a probe" }
            return "the node responded neither to a direct probe nor to probes through \(names(helpers)); "
                + "\(nacks) of those nodes confirmed the timeout"
        case .gossip(let from, let source):
            return "reported by \(name(of: from))"
                + (source == from ? "" : ", originally by \(name(of: source))")
        case .refuted(let from):
            return "the node refuted the suspicion that it had failed, as reported by \(name(of: from))"
        case .selfReported: return "reported by the node itself"
        case .suspicionExpired(let by):
            return
                """
                the node did not refute the suspicion of failure in time; it is unreachable from \(names(by))
                """
        case .restarted(let from) where transition.isFirstContact:
            return "the node was seen for the first time, as reported by \(name(of: from))"
        case .restarted(let from):
            return "the node started a new process, as reported by \(name(of: from))"
        case .selfRefuted(let state, let source):
            return "this node refutes the claim by \(name(of: source)) that it is \(state)"
        case .leaveRequested: return "the node is shutting down"
        }
    }

}

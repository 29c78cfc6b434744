import API
import Consensus
import NodeServices
import NodeSettings
import Primitives
import Replication
import Store

/// Follows changes of leader, and serves requests to transfer leadership.
final class LeadershipHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let doctor: Doctor
    private let waiters: Waiters
    private let quorum: QuorumMonitor
    private let responder: Responder
    private let peerSender: PeerSender
    private let longPolls: LongPollManager
    private let transitions: TransitionRecorder
    /// Why a leadership transfer failed. Set while the waiting clients are notified.
    private var failedTransfer: String?

    /// The components that record changes of leader.
    struct Observers {
        let metrics: NodeMetrics
        let doctor: Doctor
        let transitions: TransitionRecorder
    }

    init(
        core: ReplicaCore, quorum: QuorumMonitor, responder: Responder, peerSender: PeerSender,
        longPolls: LongPollManager, observers: Observers
    ) {
        environment = core.environment
        self.core = core
        metrics = observers.metrics
        doctor = observers.doctor
        waiters = longPolls.waiters
        self.quorum = quorum
        self.responder = responder
        self.peerSender = peerSender
        self.longPolls = longPolls
        transitions = observers.transitions
    }

    func transfer(_ plan: TransferPlan, on handle: RequestHandle) {
        func finish(_ outcome: API.TransferOutcome) {
            responder.send(
                handle,
                responder.api.render(transfer: plan, outcome: outcome, context: core.responseContext()))
        }
        var target: NodeID?
        if let name = plan.to {
            guard let member = memberList.member(named: name) else { return finish(.unknownMember(name)) }
            target = member.id
        }
        guard let leader = core.leaderHint, quorum.failureReason == nil else {
            return responder.reject(handle, .noLeader, plan.traits)
        }
        if let name = plan.to, core.groupStore.memberList.member(named: name)?.role == .learner {
            return finish(.rejected("\(name) can't lead: it is a learner"))
        }
        if plan.to == leader.name {
            return finish(.transferred(from: leader.name, to: leader.name, term: core.raft.term))
        }
        if core.isLeader {
            guard memberList.members.count > 1 else {
                return finish(.rejected("there is no other member to transfer leadership to"))
            }
            core.step(.transferLeadership(to: target))
        } else {
            switch plan.routing {
            case .redirect:
                return responder.send(
                    handle,
                    responder.api.redirect(
                        target: plan.target, traits: plan.traits, context: core.responseContext()))
            case .never: return responder.reject(handle, .notLeader, plan.traits)
            case .forward:
                guard let member = memberList.member(named: leader.name) else { return finish(.timedOut) }
                peerSender.send(.transfer(to: target), to: member.id)
            }
        }
        longPolls.park(
            handle, .transfer(plan, from: leader.name, term: core.raft.term),
            until: now + plan.wait,
            plan.traits)
    }

    func resumeTransfer(
        _ plan: TransferPlan, from: String, term: Term, _ waiter: Waiter, isOver: Bool
    ) {
        let outcome: API.TransferOutcome
        if let leader = core.leaderHint, leader.name != from, core.groupStore.appliedTerm > term {
            outcome =
                plan.to ?? leader.name == leader.name
                ? .transferred(from: from, to: leader.name, term: core.raft.term)
                : .rejected("\(leader.name) was elected instead")
        } else if let reason = failedTransfer, core.raft.term == term {
            outcome = .rejected(reason)
        } else if isOver {
            outcome = .timedOut
        } else {
            return waiters.insert(waiter)
        }
        responder.send(
            waiter.handle,
            responder.api.render(transfer: plan, outcome: outcome, context: core.responseContext()))
    }

    func endTransfer(to target: NodeID?, _ outcome: Consensus.TransferOutcome) {
        let name = target.flatMap { memberList.member($0)?.name } ?? "no member"
        switch outcome {
        case .newTerm, .alreadyLeader, .superseded, .steppedDown: return
        case .notLeader: failedTransfer = "this node is not the leader"
        case .noSuchVoter: failedTransfer = "\(name) can't lead"
        case .timedOut: failedTransfer = "\(name) did not take over within an election timeout"
        }
        waiters.needsRecheck = true
        longPolls.resumeDue()
        failedTransfer = nil
    }

    /// Handles a change of the role, the term or the leader.
    func recordTransition(_ transition: Consensus.Transition) {
        let leader = transition.leader.flatMap { memberList.member($0) }
        if leader?.name != core.leaderHint?.name || transition.to == .leader {
            core.leaderSince = leader == nil ? nil : wall
        }
        core.leaderID = transition.leader
        var reason = transition.reason.description
        for member in memberList.members {
            for word in ["leader", "from", "by"] where reason.hasSuffix("\(word) \(member.id)") {
                reason = reason.dropLast("\(member.id)".count) + member.name
            }
        }
        var step = TransitionLog.Step(
            .raft, of: configuration.name, from: transition.from, to: transition.to, transition.reason.cause,
            reason: reason
        ).with("term", .number(transition.term.rawValue))
        if let leader { step = step.with("leader", .text(leader.name)) }
        transitions.record(step)
        waiters.wake(.transition)
        waiters.needsRecheck = true
        metrics.recordTransition(transition)
        if leader != nil { doctor.recordLeader(in: transition.term, at: now) }
        if transition.from != transition.to {
            report(
                .transition(
                    "\(transition.from) -> \(transition.to), term \(transition.term): \(reason)"))
        }
        report(.leader(name: leader?.name, term: transition.term.rawValue))
    }
}

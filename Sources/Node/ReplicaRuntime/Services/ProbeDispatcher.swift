import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store

/// Runs the leader's rounds of probes, on this node and on its peers. On a follower, it runs the probes that
/// the leader requests.
final class ProbeDispatcher: EnvironmentAccess {
    /// The time that a peer has to respond, beyond the check's timeout.
    private static let peerTimeout: Instant.TimeAmount = .seconds(2)
    private static let warningInterval: Instant.TimeAmount = .seconds(60)
    /// Probes may use this fraction of the process's descriptors.
    private static let descriptorDivisor: Int = 16

    /// A round that waits for a node's result.
    private struct Attempt {
        let round: ProbeRound
        let node: NodeID
        let deadline: Instant
    }

    let environment: NodeEnvironment
    let maxProbes: Int
    /// Receives the version of a check, the result of its round, and the node that was asked last.
    var onResult: (UInt64, ProbeResult, NodeID?) -> Void = { _, _, _ in }
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let mailbox: Mailbox<ReplicaInput>
    private let service: ProbeService
    private var session: ProbeSession?
    private var attempts: [UInt64: Attempt] = [:]
    /// The probes that run on this node, with the node that requested each.
    private var running: [UInt64: NodeID] = [:]
    /// IDs are random, so that a late result matches no probe of another leader or process.
    private var random: SeededRandom = SeededRandom(seed: Entropy.seed())
    private var startedAt: Instant = .zero
    private var nextWarning: Instant = .zero

    init(core: ReplicaCore, metrics: NodeMetrics, mailbox: Mailbox<ReplicaInput>, service: ProbeService) {
        environment = core.environment
        self.core = core
        self.metrics = metrics
        self.mailbox = mailbox
        self.service = service
        let descriptors: Int = ProcessLimits.raiseDescriptorLimit(0) / Self.descriptorDivisor
        maxProbes = max(2, min(ProbeSession.maxProbes, descriptors) / core.environment.policy.probeDivisor)
    }

    func cancelAll() {
        session = nil
        attempts = [:]
        running = [:]
        startedAt = now
    }

    // MARK: Rounds

    func start(_ probes: [DueProbe]) {
        guard !probes.isEmpty else { return }
        let leader: Prober = prober(memberList.localMember, isVoter: true, lastContact: now)
        let peers: [Prober] = core.raft.peers.compactMap { view in
            memberList.member(view.id).map {
                prober($0, isVoter: !view.isLearner, lastContact: view.lastContact ?? startedAt)
            }
        }
        for due in probes { advance(ProbeRound(due, leader: leader, peers: peers, rotation: random.next())) }
    }

    /// Gives up on the peers that have not responded in time.
    func expire() {
        for (id, attempt) in attempts.filter({ $0.value.deadline <= now }).sorted(by: { $0.key < $1.key }) {
            deliver(ProbeMessage(id: id, result: .aborted), from: attempt.node)
        }
    }

    private func prober(_ member: MemberList.Member, isVoter: Bool, lastContact: Instant) -> Prober {
        Prober(
            id: member.id, name: member.name, hosts: member.hosts, isVoter: isVoter,
            silence: now - lastContact)
    }

    private func advance(_ round: ProbeRound, after result: ProbeResult? = nil, from sender: NodeID? = nil) {
        var round: ProbeRound = round
        let check: HealthCheck = round.check
        switch round.advance(after: result) {
        case .ask(let node):
            let id: UInt64 = random.next()
            let deadline: Instant = now + .milliseconds(Int(check.definition.timeout)) + Self.peerTimeout
            attempts[id] = Attempt(
                round: round, node: node, deadline: node == memberList.localID ? .never : deadline)
            send(ProbeMessage(id: id, request: check.definition), to: node)
        case .finish(let outcome):
            if outcome.kind == .passing, let failed = round.failedNode {
                recordDispute(of: check, by: failed)
            }
            onResult(check.version, outcome, sender)
        }
    }

    private func recordDispute(of check: HealthCheck, by node: NodeID) {
        metrics.recordProbe("disputed")
        guard nextWarning <= now else { return }
        nextWarning = now + Self.warningInterval
        report(.warning("the check '\(check.id)' failed on \(name(of: node)), but passed on another node"))
    }

    // MARK: Messages

    func receiveMessages() {
        for (message, sender) in core.node.takeProbeMessages() { deliver(message, from: sender) }
    }

    private func send(_ message: ProbeMessage, to node: NodeID) {
        if node == memberList.localID { return deliver(message, from: node) }
        core.node.sendProbeMessage(message, to: node, at: now, wall: logTime)
    }

    private func deliver(_ message: ProbeMessage, from sender: NodeID) {
        if let check = message.request { return probe(check, id: message.id, for: sender) }
        guard let attempt = attempts[message.id], attempt.node == sender else { return }
        attempts[message.id] = nil
        advance(attempt.round, after: message.result, from: sender)
    }

    // MARK: This node's probes

    private func probe(_ check: CheckDefinition, id: UInt64, for requester: NodeID) {
        guard running[id] == nil else { return }
        // Without networks, not even a name is looked up.
        guard !configuration.checkNetworks.isEmpty else {
            return send(ProbeMessage(id: id, result: .blocked), to: requester)
        }
        if session == nil { session = try? service.openSession { [mailbox] in mailbox.post(.probes($0)) } }
        guard let session, running.count < maxProbes, !environment.isStopping else {
            return send(ProbeMessage(id: id, result: .aborted), to: requester)
        }
        running[id] = requester
        session.start(check, id: id)
    }

    func finish(_ reports: [ProbeReport]) {
        for report in reports {
            guard let requester = running.removeValue(forKey: report.id) else { continue }
            send(ProbeMessage(id: report.id, result: report.result), to: requester)
        }
    }
}

import Consensus
import Diagnostics
import NodeCore
import NodeServices
import NodeSettings
import Platform
import Primitives
import Store

/// Runs the health checks while this replica leads, and commits changes of status.
///
/// A leader that is cut off or paused sees healthy instances fail. So it confirms its quorum before it
/// proposes verdicts, and starts all periods again after any doubt.
package final class HealthMonitor: LoopComponent {
    /// Timers fire in batches, at least this far apart.
    private static let resolution = Instant.TimeAmount.milliseconds(50)
    /// The longest time between turns while there are checks, and the gap that counts as a pause.
    private static let maxSleep = Instant.TimeAmount.milliseconds(500), maxGap = maxSleep * 3
    /// The number of instances that one turn loads, and of verdicts in one log entry.
    private static let batchSize = 256

    private enum Phase {
        case following
        /// The instances after this one have not been read yet.
        case loading(after: InstanceKey?)
        case leading
    }

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let metrics: NodeMetrics
    private let doctor: Doctor
    private let mailbox: Mailbox<ReplicaInput>
    private let probes: ProbeService
    private var phase = Phase.following
    private var checks = CheckScheduler(maxProbes: 0)
    private var prober: ProbeSession?
    /// Counts restarts, so that late results of earlier work are ignored.
    private var epoch: UInt64 = 0
    private var isCommitting = false
    private var lastTurn = Instant.zero, nextTick = Instant.zero
    private var blockedUntil = Instant.zero
    /// Whether this replica leads and may have checks.
    package private(set) var isActive = false

    init(
        core: ReplicaCore, submitter: CommandSubmitter, metrics: NodeMetrics, doctor: Doctor,
        mailbox: Mailbox<ReplicaInput>, probes: ProbeService
    ) {
        self.probes = probes
        (environment, self.core, self.submitter) = (core.environment, core, submitter)
        (self.metrics, self.doctor, self.mailbox) = (metrics, doctor, mailbox)
        restart()
    }

    package func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in isActive ? deadline : .never }
        scheduler.on(.timers) { [self] in if isActive { takeTurn() } }
    }

    /// Forgets all measurements. Called when the role changes or a snapshot replaces the state.
    func restart() {
        epoch += 1
        isActive = core.isLeader
        phase = isActive ? .loading(after: nil) : .following
        (prober, isCommitting, lastTurn, doctor.healthChecks) = (nil, false, now, nil)
        let limit = min(ProbeSession.maxProbes, ProcessLimits.raiseDescriptorLimit(0) / 16)
        checks = CheckScheduler(maxProbes: limit / policy.probeDivisor)
    }

    func instanceChanged(_ key: InstanceKey) {
        if case .following = phase { return }
        guard hasCaughtUp else { return }
        if !isActive { (isActive, lastTurn) = (true, now) }
        checks.track(core.keyspace.instance(key)?.checks ?? [], of: key, at: now)
    }

    func finishProbes(_ reports: [ProbeReport], epoch: UInt64) {
        guard epoch == self.epoch else { return }
        for probe in reports {
            metrics.recordProbe(probe.isBlocked ? "blocked" : probe.status?.word ?? "aborted")
            guard probe.isBlocked else {
                checks.recordProbe(probe.version, probe.status, output: probe.output)
                continue
            }
            checks.recordBlockedProbe(probe.version, output: probe.output)
            if blockedUntil <= now { report(.warning("a health check can't run: \(probe.output)")) }
            blockedUntil = now + .seconds(60)
        }
    }

    private var hasCaughtUp: Bool { core.keyspace.appliedTerm == core.raft.term }

    private var deadline: Instant {
        if case .loading = phase { return hasCaughtUp ? .zero : .never }
        let due = checks.hasVerdicts && !isCommitting ? .zero : checks.deadline
        return min(max(due, nextTick), lastTurn + Self.maxSleep)
    }

    private func takeTurn() {
        if now - lastTurn > Self.maxGap { restart() }
        lastTurn = now
        if case .loading(let cursor) = phase { return load(after: cursor) }
        recordHeartbeats()
        guard !checks.isEmpty, !environment.isStopping else {
            restart()
            if isActive { (phase, isActive) = (.leading, false) }
            return
        }
        guard nextTick <= now else { return }
        nextTick = now + Self.resolution
        for check in checks.advance(to: now) { probe(check) }
        doctor.healthChecks = HealthCheckStats(
            isBlocked: now < blockedUntil, delay: now - min(now, checks.oldestProbe))
        if checks.hasVerdicts, !isCommitting { confirmQuorum() }
    }

    private func load(after cursor: InstanceKey?) {
        guard hasCaughtUp else { return }
        let page = core.keyspace.allInstances(after: cursor, limit: Self.batchSize)
        for instance in page { checks.track(instance.checks, of: instance.key, at: now, isInherited: true) }
        phase = page.last.map { .loading(after: $0.key) } ?? .leading
    }

    private func recordHeartbeats() {
        for version in core.node.takeCheckHeartbeats() { checks.recordHeartbeat(version, at: now) }
    }

    private func probe(_ check: HealthCheck) {
        let networks = configuration.checkNetworks
        // Without networks, not even a name is looked up.
        guard !networks.isEmpty else { return finishProbes([.blocked(check.version)], epoch: epoch) }
        if prober == nil {
            prober = try? probes.openSession { [mailbox, epoch] in
                mailbox.post(.probes($0, epoch: epoch))
            }
        }
        guard let prober else { return finishProbes([ProbeReport(version: check.version)], epoch: epoch) }
        prober.start(check)
    }

    private func confirmQuorum() {
        isCommitting = true
        let (term, deadline) = (core.raft.term, now + Self.maxGap)
        let token = core.pending.insert(
            .continuation { [weak self, epoch] failure in
                guard let self, epoch == self.epoch else { return }
                if failure == nil, now < deadline { commitVerdicts(in: term) } else { restart() }
            })
        core.step(.read(token: token, deadline: deadline))
    }

    private func commitVerdicts(in term: Term) {
        recordHeartbeats()
        let verdicts = checks.takeVerdicts(limit: Self.batchSize)
        isCommitting = !verdicts.isEmpty
        guard isCommitting else { return }
        let action = RecordVerdicts { ($0.term, $0.verdicts) = (term, verdicts) }
        submitter.submit(.act(action), by: nil, deadline: now + .seconds(10)) { [weak self, epoch] result in
            guard let self, epoch == self.epoch else { return }
            guard case .success(.coordinated) = result else { return restart() }
            (isCommitting, nextTick) = (false, now)
            for key in verdicts.filter({ $0.status == nil }).map(\.instance)
            where core.keyspace.instance(key) == nil {
                report(
                    .notice("deregistered '\(key.id)' of the service \(key.service): a check stayed critical")
                )
            }
        }
    }
}

import Consensus
import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store

/// Runs the health checks while this replica leads, and commits changes of status.
///
/// A leader that is cut off or paused sees healthy instances fail. So it confirms its quorum before it
/// proposes verdicts, and starts all periods again after any doubt. An ordinary leader change is none.
package final class ServiceCheckMonitor: EnvironmentAccess {
    /// Timers fire in batches, at least this far apart.
    private static let resolution = Instant.TimeAmount.milliseconds(50)
    /// The longest time between turns while there are checks, and the gap that counts as a pause.
    private static let maxSleep = Instant.TimeAmount.milliseconds(500), maxGap = maxSleep * 3
    /// The number of instances that one turn loads, and of verdicts in one log entry.
    private static let batchSize = 256
    /// How soon after a change of the registry the commit index is written to disk.
    private static let persistDelay: Instant.TimeAmount = .seconds(1)
    /// How often the other voters get all checks, and not only the changes.
    private static let roundInterval: Instant.TimeAmount = .seconds(10)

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
    let probes: ProbeDispatcher
    private var phase = Phase.following
    private var checks = CheckScheduler(maxProbes: 0)
    private var history: CheckHistory
    private var lastSequence: UInt64 = 0
    private var nextReport: Instant = .zero
    private var nextRound: Instant = .zero
    /// Counts restarts, so that late results of earlier work are ignored.
    private var epoch: UInt64 = 0
    private var isCommitting = false
    private var lastTurn = Instant.zero, nextTick = Instant.zero
    private var blockedUntil = Instant.zero
    private var nextPersist: Instant = .never
    /// Whether this replica leads and may have checks.
    package private(set) var isActive = false

    init(
        core: ReplicaCore, submitter: CommandSubmitter, metrics: NodeMetrics, doctor: Doctor,
        mailbox: Mailbox<ReplicaInput>, probes: ProbeService
    ) {
        self.probes = ProbeDispatcher(core: core, metrics: metrics, mailbox: mailbox, service: probes)
        (environment, self.core, self.submitter) = (core.environment, core, submitter)
        self.metrics = metrics
        self.doctor = doctor
        history = CheckHistory(maxGap: core.configuration.electionTimeout * 4 + Self.maxSleep * 2)
        self.probes.onResult = { [weak self] in self?.finishProbe($0, $1, by: $2) }
        restart()
    }

    var deadline: Instant {
        core.node.hasCheckMessages() ? .zero : isActive ? min(nextWork, nextPersist) : nextPersist
    }

    func advance() {
        if history.expiry <= now { history.clear() }
        if core.node.hasCheckMessages() { receiveMessages() }
        if isActive { takeTurn() }
        if nextPersist <= now { persistCommit() }
    }

    /// The commit index normally reaches the disk only with the next entry. A node that restarts without a
    /// quorum would then serve the registry without its last change.
    private func persistCommit() {
        nextPersist = .never
        core.node.persistCommit()
    }

    /// Loads the checks again. Called when the role changes or a snapshot replaces the state. `isInDoubt`
    /// means that heartbeats may have failed for a while, so that all periods start again.
    func restart(isInDoubt: Bool = false) {
        if isInDoubt { history.clear() }
        history.recordHeartbeats(core.node.takeCheckHeartbeats(), at: now)
        // The gap makes the other voters forget as much as this node.
        lastSequence += 1
        nextReport = .zero
        epoch += 1
        isActive = core.isLeader
        phase = isActive ? .loading(after: nil) : .following
        isCommitting = false
        lastTurn = now
        doctor.healthChecks = nil
        probes.cancelAll()
        checks = CheckScheduler(maxProbes: probes.maxProbes)
    }

    func instanceChanged(_ key: InstanceKey) {
        nextPersist = min(nextPersist, now + Self.persistDelay)
        if case .following = phase { return }
        guard hasCaughtUp else { return }
        if !isActive { (isActive, lastTurn) = (true, now) }
        guard let instance = core.keyspace.instance(key) else { return checks.track([], of: key, at: now) }
        track(instance, isInherited: false)
    }

    private func track(_ instance: ServiceInstance, isInherited: Bool) {
        let address: String = instance.nodeAddress.isEmpty ? instance.address : instance.nodeAddress
        checks.track(
            instance.checks, of: instance.key, hostAddress: address, at: now, isInherited: isInherited,
            history: history)
    }

    private func finishProbe(_ version: UInt64, _ result: ProbeResult, by node: NodeID?) {
        metrics.recordProbe(result.kind.word)
        checks.recordProbe(version, result, by: node)
        guard result.kind == .blocked else { return }
        if blockedUntil <= now { report(.warning("a health check can't run: \(result.output)")) }
        blockedUntil = now + .seconds(60)
    }

    private var hasCaughtUp: Bool { core.keyspace.appliedTerm == core.raft.term }

    private var nextWork: Instant {
        if case .loading = phase { return hasCaughtUp ? .zero : .never }
        let due = checks.hasVerdicts && !isCommitting || checks.hasUnreported ? .zero : checks.deadline
        return min(max(min(due, nextReport), nextTick), lastTurn + Self.maxSleep)
    }

    private func takeTurn() {
        if now - lastTurn > Self.maxGap { restart(isInDoubt: true) }
        lastTurn = now
        if case .loading(let cursor) = phase { return load(after: cursor) }
        recordHeartbeats()
        guard !checks.isEmpty else {
            restart()
            if isActive { (phase, isActive) = (.leading, false) }
            return
        }
        sendReports()
        guard nextTick <= now else { return }
        nextTick = now + Self.resolution
        guard !environment.isStopping else { return probes.cancelAll() }
        probes.expire()
        probes.start(checks.advance(to: now))
        doctor.healthChecks = HealthCheckStats(
            isBlocked: now < blockedUntil, delay: now - min(now, checks.oldestProbe))
        if checks.hasVerdicts, !isCommitting { confirmQuorum() }
    }

    private func load(after cursor: InstanceKey?) {
        guard hasCaughtUp else { return }
        let page = core.keyspace.allInstances(after: cursor, limit: Self.batchSize)
        for instance in page { track(instance, isInherited: true) }
        phase = page.last.map { .loading(after: $0.key) } ?? .leading
    }

    private func recordHeartbeats() {
        for version in core.node.takeCheckHeartbeats() { checks.recordHeartbeat(version, at: now) }
    }

    /// Heartbeats are passed on in the turn of their arrival. Other reports show that there is no outage.
    private func sendReports() {
        while checks.hasUnreported || nextReport <= now {
            let isDue: Bool = nextReport <= now
            if isDue { nextReport = now + Self.maxSleep }
            if isDue, nextRound <= now, !checks.isInRound {
                nextRound = now + Self.roundInterval
                checks.beginRound()
            }
            var report: CheckReport = checks.takeReport(continuesRound: isDue && checks.isInRound, at: now)
            lastSequence += 1
            report.term = core.raft.term
            report.sequence = lastSequence
            history.record(report, at: now)
            core.node.sendCheckReport(report, at: now, wall: logTime)
        }
    }

    private func receiveMessages() {
        probes.receiveMessages()
        for report in core.node.takeCheckReports() {
            guard report.sequence > 0 else {
                for age in report.ages { checks.recordHeartbeat(age.version, at: age.start(at: now)) }
                nextRound = .zero
                continue
            }
            guard let known = history.record(report, at: now) else { continue }
            for offset in stride(from: 0, through: known.count, by: CheckReport.maxAges) {
                var reply: CheckReport = CheckReport()
                reply.term = report.term
                reply.ages = Array(known.dropFirst(offset).prefix(CheckReport.maxAges))
                core.node.sendCheckReport(reply, at: now, wall: logTime)
            }
        }
    }

    private func confirmQuorum() {
        isCommitting = true
        let (term, deadline) = (core.raft.term, now + Self.maxGap)
        let token = core.pending.insert(
            .continuation { [weak self, epoch] failure in
                guard let self, epoch == self.epoch else { return }
                if failure == nil, now < deadline {
                    commitVerdicts(in: term)
                } else {
                    restart(isInDoubt: true)
                }
            })
        core.requestReadIndex(token: token, deadline: deadline)
    }

    private func commitVerdicts(in term: Term) {
        recordHeartbeats()
        let verdicts = checks.takeVerdicts(limit: Self.batchSize)
        sendReports()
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

import Admission
import NodeServices
import Platform
import Primitives
import ReplicaRuntime

/// What the node's main thread does with the input that it has read, in order.
///
/// Each call returns quickly when nothing is due.
final class NodeTurn {
    private let node: NodeComponents
    private let driver: NodeDriver
    private let replica: ReplicaTurn
    private let http: HTTPTransport
    private let calls: NodeScheduler
    private let audit: AuditPublisher
    private let access: AccessPublisher
    private let events: EventNotifier
    private let members: MemberBootstrapper
    private let administrator: AuthBootstrapper
    private let secret: SecretRotator
    private let certificate: CertificateRenewer

    init(_ node: NodeComponents, driver: NodeDriver) {
        let base: BaseComponents = node.replica.base
        self.node = node
        self.driver = driver
        replica = node.root.replica.turn
        http = node.process.http
        calls = node.process.shared.scheduler
        audit = AuditPublisher(
            environment: base.environment, auditor: base.auditor, streams: base.streams, gate: base.gate,
            auditTrail: node.process.main.auditTrail, auditFile: base.shared.auditFile)
        members = MemberBootstrapper(core: base.core, submitter: base.submitter)
        events = EventNotifier(
            environment: base.environment, streams: base.streams, clocks: base.clocks,
            datagrams: node.process.main.datagrams)
        secret = SecretRotator(core: base.core, gate: base.gate, submitter: base.submitter)
        certificate = CertificateRenewer(core: base.core, submitter: base.submitter)
        administrator = AuthBootstrapper(
            core: base.core, gate: base.gate, admission: base.admission, submitter: base.submitter,
            passwords: node.passwords)
        access = AccessPublisher(core: base.core, submitter: base.submitter, access: base.shared.access)
    }

    func run(with sources: [any EventSource], on poller: borrowing Poller) {
        replica.begin()
        node.diagnostics.endpoint.expireQuery()
        node.gossip.runTimers()
        node.auth.auditEndpoint.expireQueries()
        node.diagnostics.metrics.expireQuery()
        // By now, gossip has accounted for any pause of this process.
        node.collector.sample()
        node.gossip.flushProbes()
        node.gossip.publishChanges()

        // The requests.
        http.expire(on: poller)
        audit.recordRejections()
        node.auth.largeBodies.screen()
        for source in sources { source.dispatch(on: poller) }
        calls.runQueued()

        // The timers, which may propose entries too.
        replica.runTimers()
        node.messaging.receiver.advance()
        members.bootstrapMembers()
        node.messaging.reporter.advance()
        node.messaging.lossReporter.advance()
        node.shutdown.restartIfNeeded()
        node.auth.logins.requests.poll()
        node.readmission.advance()
        secret.advance()
        certificate.advance()
        administrator.advance()
        access.propose()

        // A login is published before its client learns of it.
        replica.replicate { access.publish() }
        node.peerAuth.update()
        node.discovery.endSearchIfSettled()
        node.shutdown.closeIfDrained()
        events.wakeReaders()
        replica.deliver()
        for source in sources { source.finishTurn(on: poller) }

        // The output, once for each destination.
        for source in sources { source.flush(on: poller) }
        node.gossip.flush()
        driver.flushPeers()
        http.flush(on: poller)

        // From here on, work delays no response of this turn.
        node.replica.network.injector?.pauseIfRequested()
        audit.publish()
        node.replica.base.rateLimits.settle()
        node.auth.logins.discovery.review()
        http.clock.endTurn()
        for source in sources { source.endTurn() }
    }

    /// When the node needs a turn even without input.
    var deadline: Instant {
        var due: Instant = min(replica.deadline, node.replica.operations.sampler.nextSample)
        due = min(due, node.diagnostics.endpoint.deadline, node.gossip.deadline)
        due = min(due, node.auth.auditEndpoint.deadline, node.diagnostics.metrics.deadline)
        due = min(due, members.deadline, node.messaging.reporter.deadline)
        due = min(due, node.messaging.lossReporter.deadline, node.auth.logins.requests.deadline)
        return min(due, administrator.deadline)
    }
}

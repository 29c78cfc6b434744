import Admission
import NodeServices
import Platform
import Primitives
import ReplicaRuntime

/// What the node's main thread does with the input that it has read, in order.
///
/// Each call returns quickly when nothing is due.
final class NodeTurn {
    private let root: RootComponents
    private let driver: RootDriver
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

    init(_ root: RootComponents, driver: RootDriver) {
        let services: RequestServices = root.replica.services
        self.root = root
        self.driver = driver
        replica = root.replica.turn
        http = root.process.http
        calls = root.process.shared.scheduler
        audit = AuditPublisher(services: services)
        members = MemberBootstrapper(services: services)
        events = EventNotifier(services: services)
        secret = SecretRotator(services: services)
        certificate = CertificateRenewer(services: services)
        administrator = AuthBootstrapper(services: services, passwords: root.passwords)
        access = AccessPublisher(services: services)
    }

    func run(with sources: [any EventSource], on poller: borrowing Poller) {
        replica.begin()
        root.diagnostics.endpoint.expireQuery()
        root.gossip.runTimers()
        root.auth.auditEndpoint.expireQueries()
        root.diagnostics.metrics.expireQuery()
        // By now, gossip has accounted for any pause of this process.
        root.collector.sample()
        root.gossip.flushProbes()
        root.gossip.publishChanges()

        // The requests.
        http.expire(on: poller)
        audit.recordRejections()
        root.auth.largeBodies.screen()
        for source in sources { source.dispatch(on: poller) }
        calls.runQueued()

        // The timers, which may propose entries too.
        replica.runTimers()
        root.messaging.receiver.advance()
        members.bootstrapMembers()
        root.messaging.reporter.advance()
        root.messaging.lossReporter.advance()
        root.shutdown.restartIfNeeded()
        root.auth.logins.requests.poll()
        root.readmission.advance()
        secret.advance()
        certificate.advance()
        administrator.advance()
        access.propose()

        // A login is published before its client learns of it.
        replica.replicate { access.publish() }
        root.peerAuth.update()
        root.discovery.endSearchIfSettled()
        root.shutdown.closeIfDrained()
        events.wakeReaders()
        replica.deliver()
        for source in sources { source.finishTurn(on: poller) }

        // The output, once for each destination.
        for source in sources { source.flush(on: poller) }
        root.gossip.flush()
        driver.flushPeers()
        http.flush(on: poller)

        // From here on, work delays no response of this turn.
        root.replica.network.injector?.pauseIfRequested()
        audit.publish()
        root.replica.services.rateLimits.settle()
        root.auth.logins.discovery.review()
        http.clock.endTurn()
        for source in sources { source.endTurn() }
    }

    /// When the node needs a turn even without input.
    var deadline: Instant {
        var due: Instant = min(replica.deadline, root.replica.operations.sampler.nextSample)
        due = min(due, root.diagnostics.endpoint.deadline, root.gossip.deadline)
        due = min(due, root.auth.auditEndpoint.deadline, root.diagnostics.metrics.deadline)
        due = min(due, members.deadline, root.messaging.reporter.deadline)
        due = min(due, root.messaging.lossReporter.deadline, root.auth.logins.requests.deadline)
        return min(due, administrator.deadline)
    }
}

import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime

/// Wires the components that host, place and relay namespaces to those of the root replica.
final class NamespaceComponents {
    let root: RootReplica
    let host: NamespaceHost
    let router: NamespaceRouter
    let peerRouter: PeerRequestRouter
    let relay: RelayService
    let ports: PortHost
    private let startup: StartupMonitor
    private let stopChecks: StopCheckHandler
    private let shardStatus: ShardStatusHandler
    private let health: MemberHealth
    private let hostFailures: HostFailureMonitor
    private let evictor: LeaderEvictor
    private let balancer: LeaderBalancer
    private let controller: PlacementController
    private let reporter: NodeReporter
    private let sizeLimits: SizeLimitController
    private let quotas: QuotaController
    private let monitor: NamespaceMonitor
    private let restores: RestoreComponents
    private let location: LocationMonitor

    init(_ components: RootComponents) {
        let replica: ReplicaComponents = components.replica
        root = RootReplica(components)
        host = NamespaceHost(root: root)
        location = LocationMonitor(root: root, host: host)
        health = MemberHealth(root: root, host: host)
        hostFailures = HostFailureMonitor(root: root, host: host)
        relay = RelayService(root: root, host: host, health: health)
        router = NamespaceRouter(root: root, rootRouter: components, host: host, relay: relay)
        peerRouter = PeerRequestRouter(root: root, rootRouter: components, host: host, clients: router)
        controller = PlacementController(root: root, host: host, health: health)
        reporter = NodeReporter(root: root, host: host)
        ports = PortHost(root: root, host: host)
        sizeLimits = SizeLimitController(root: root, host: host)
        quotas = QuotaController(root: root, host: host)
        monitor = NamespaceMonitor(
            root: root, host: host, relay: relay, ports: ports.monitor, sizeLimits: sizeLimits)
        let survey: ReplicaSurvey = ReplicaSurvey(root: root, host: host, network: replica.network)
        startup = StartupMonitor(root: root, survey: survey, connections: replica.cluster.peerConnections)
        stopChecks = StopCheckHandler(root: root, survey: survey)
        shardStatus = ShardStatusHandler(root: root, survey: survey)
        evictor = LeaderEvictor(root: root, host: host, health: health)
        balancer = LeaderBalancer(root: root, host: host, health: health)
        restores = RestoreComponents(root: root, host: host, survey: survey, relay: relay)

        components.peerRouter.next = survey
        components.queries.checkStop = { [unowned stopChecks] in stopChecks.serve($0, $1, on: $2) }
        components.queries.describeNamespaces = { [unowned shardStatus] in shardStatus.serve($0, $1, on: $2) }
        components.queries.restore = { [unowned restores] in restores.handler.serve($0, on: $1) }
        replica.operations.statusReporter.startupChecks = { [unowned startup, unowned health] in
            startup.checks + [health.readinessCheck]
        }
        startup.onReady = balancer.begin
        evictor.onRecovery = balancer.begin
        host.onCatalogueChanged = {
            [
                unowned router, unowned controller, unowned sizeLimits, unowned restores, unowned balancer,
                unowned location
            ] in
            location.catalogueChanged()
            balancer.catalogueChanged()
            router.retrySoon()
            controller.catalogueChanged()
            sizeLimits.catalogueChanged()
            restores.catalogueChanged()
        }
        host.loops.onReport = { [unowned self] in handle($0) }
        replica.network.injector?.onPause = { [unowned host] in host.loops.pause(for: $0) }
        components.stateObserver.onCatalogueChanged = { [unowned host] in host.catalogueChanged() }
        replica.drain.areDependentsDrained = { [unowned host, unowned relay] in
            host.isDrained && relay.isIdle
        }
        components.collector.namespaceChecks = { [unowned monitor, unowned health, unowned location] in
            monitor.checks() + health.checks + location.checks
        }
        components.collector.namespaceRejections = { [unowned monitor] in monitor.rejections }
        replica.operations.exporter.namespaceCounts = { [unowned monitor, unowned location] in
            var counts: NamespaceMetrics.Counts = monitor.counts
            counts.backupLag = max(counts.backupLag, location.unreportedLag)
            return counts
        }
        replica.operations.sampler.namespaceCounts = replica.operations.exporter.namespaceCounts
        replica.operations.resources.namespaceBytes = { [unowned monitor] in monitor.memoryBytes }
    }

    /// The etcd and Consul ports that the main event loop runs.
    var localPorts: any EventSource { host.loops.local.ports }

    var deadline: Instant {
        let routing: Instant = min(min(host.deadline, router.deadline), relay.deadline)
        let placement: Instant = min(min(controller.deadline, balancer.deadline), restores.deadline)
        let surveys: Instant = min(min(startup.deadline, stopChecks.deadline), shardStatus.deadline)
        return min(min(routing, placement), min(surveys, min(health.deadline, location.deadline)))
    }

    /// Runs after the root replica's turn.
    func finishTurn(on poller: borrowing Poller) {
        host.followRoot(on: poller)
        startup.advance()
        host.gateway.publish()
        stopChecks.advance()
        restores.advance()
        location.advance()
        shardStatus.advance()
        health.advance()
        hostFailures.advance()
        evictor.advance()
        balancer.advance()
        controller.advance()
        reporter.advance()
        sizeLimits.advance()
        quotas.advance()
        ports.advance()
        router.retryParked()
        host.loops.flush()
        host.loops.runLocalReplicas(on: poller)
        relay.finishTurn()
    }

    private func handle(_ report: LoopReport) {
        switch report {
        case .status(let status, let id): host.recordStatus(status, of: id.group)
        case .returned(let routed):
            guard root.transport.isWaiting(routed.handle) else { return }
            if let route = routed.route {
                router.serveOrPark(NamespaceRequest(routed, route))
            } else {
                peerRouter.route(routed.request, group: routed.group, on: routed.handle)
            }
        case .root(let request, let id): host.gateway.handle(request, from: id)
        case .port(let index, let number, let call): ports.perform(call, number: number, ofPort: index)
        case .holdDetached(let hold, let request, let namespace, let handle):
            relay.continueHold(hold, of: request, in: namespace, on: handle)
        case .failed(let directory, let reason): host.recordFailure(reason, of: directory)
        case .closed(let replica): host.recordClose(of: replica)
        case .result: break
        case .fatal(let reason): root.environment.failure = reason
        case .rejections(let count): root.process.shared.scheduler.monitor.onRejections(count)
        case .responseShortage: root.process.shared.scheduler.responses.recordShortage()
        }
    }

    func close() { host.close() }
}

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
    private let http: HTTPTransport
    private let calls: NodeScheduler
    private let startup: StartupMonitor
    private let stopChecks: StopCheckHandler
    private let shardStatus: ShardStatusHandler
    private let ranking: NodeRanking
    private let hostFailures: HostFailureMonitor
    private let evictor: LeaderEvictor
    private let balancer: LeaderBalancer
    private let loads: ShardLoadSurvey
    private let controller: PlacementController
    private let reporter: NodeReporter
    private let sizeLimits: SizeLimitController
    private let quotas: QuotaController
    private let monitor: NamespaceMonitor
    private let advisor: GrowthAdvisor
    private let backups: BackupComponents
    private let courier: ShardCourier

    init(_ components: NodeComponents) {
        let replica: ReplicaComponents = components.replica
        let base: BaseComponents = replica.base
        let process: ProcessResources = components.process
        root = components.root
        http = process.http
        calls = process.shared.scheduler
        let loops: ReplicaLoops = ReplicaLoops(
            root: root, transport: http, ioThreads: process.ioThreads, peers: process.peers,
            shared: process.shared)
        let capacity: HostingCapacity = HostingCapacity(
            environment: root.environment, http: http, sockets: process.etcdSockets + process.consulSockets)
        host = NamespaceHost(
            root: root, workers: process.shared.workers, memory: process.shared.memory, loops: loops,
            capacity: capacity)
        ranking = NodeRanking(root: root, host: host)
        hostFailures = HostFailureMonitor(root: root, host: host)
        let selector: ReplicaSelector = ReplicaSelector(
            root: root, datagrams: process.main.datagrams, peers: process.peers, host: host, ranking: ranking)
        let client: RelayClient = RelayClient(
            root: root, peers: process.peers, responder: base.responder, transport: http,
            permissions: base.permissions, gate: base.gate, selector: selector)
        relay = RelayService(client: client, scheduler: base.admission.scheduler, rateLimits: base.rateLimits)
        let responder: NamespaceResponder = NamespaceResponder(
            root: root, responder: base.responder, transport: http, gate: base.gate, relay: client,
            frontend: RelayFrontend(transport: http, rateLimits: base.rateLimits, refusals: base.refusals))
        router = NamespaceRouter(root: root, transport: http, host: host, relay: relay, responder: responder)
        peerRouter = PeerRequestRouter(
            root: root, responder: base.responder, transport: http, gate: base.gate, host: host,
            clients: router)
        loads = ShardLoadSurvey(
            root: root, host: host, peerChannel: base.peerChannel, responder: base.responder,
            validator: replica.network.validator)
        controller = PlacementController(root: root, host: host, ranking: ranking, loads: loads)
        reporter = NodeReporter(root: root, resources: replica.operations.resources, host: host)
        ports = PortHost(root: root, scheduler: calls, host: host)
        sizeLimits = SizeLimitController(root: root, host: host)
        quotas = QuotaController(root: root, host: host)
        monitor = NamespaceMonitor(
            root: root, host: host, relay: relay, ports: ports.monitor, sizeLimits: sizeLimits)
        advisor = GrowthAdvisor(
            root: root, host: host, calls: calls)
        let survey: ReplicaSurvey = ReplicaSurvey(
            root: root, peerChannel: base.peerChannel, responder: base.responder, host: host,
            validator: replica.network.validator, peerSender: replica.network.peerSender)
        startup = StartupMonitor(root: root, survey: survey, connections: replica.cluster.peerConnections)
        stopChecks = StopCheckHandler(root: root, responder: base.responder, survey: survey)
        shardStatus = ShardStatusHandler(
            root: root, responder: base.responder, permissions: base.permissions, survey: survey)
        evictor = LeaderEvictor(root: root, host: host, ranking: ranking)
        balancer = LeaderBalancer(root: root, host: host, ranking: ranking)
        backups = BackupComponents(root: root, base: base, host: host, survey: survey, relay: relay)
        courier = ShardCourier(
            root: root, selector: selector, peerChannel: base.peerChannel, responder: base.responder,
            gate: base.gate)
        connect(to: components, survey: survey)
    }

    private func connect(to components: NodeComponents, survey: ReplicaSurvey) {
        let replica: ReplicaComponents = components.replica
        components.peerRouter.next = loads
        loads.next = courier
        courier.next = survey
        host.gateway.courier = courier
        components.queries.checkStop = { [unowned stopChecks] in stopChecks.serve($0, $1, on: $2) }
        components.queries.describeNamespaces = { [unowned shardStatus] in shardStatus.serve($0, $1, on: $2) }
        components.queries.restore = { [unowned backups] in backups.handler.serve($0, on: $1) }
        replica.operations.statusReporter.startupChecks = { [unowned startup, unowned ranking] in
            startup.checks + [ranking.readinessCheck]
        }
        startup.onReady = balancer.begin
        evictor.onRecovery = balancer.begin
        host.onCatalogueChanged = {
            [
                unowned router, unowned controller, unowned sizeLimits, unowned backups, unowned balancer,
                unowned monitor
            ] in
            balancer.catalogueChanged()
            router.catalogueChanged()
            controller.catalogueChanged()
            sizeLimits.catalogueChanged()
            monitor.catalogueChanged()
            backups.catalogueChanged()
        }
        host.loops.onReport = { [unowned self] in handle($0) }
        replica.network.injector?.onPause = { [unowned host] in host.loops.pause(for: $0) }
        components.stateObserver.onCatalogueChanged = { [unowned host] in host.catalogueChanged() }
        replica.drain.areDependentsDrained = { [unowned host, unowned relay] in
            host.isDrained && relay.isIdle
        }
        components.collector.namespaceChecks = {
            [unowned monitor, unowned advisor, unowned ranking, unowned backups] in
            monitor.checks() + advisor.checks + ranking.checks + backups.location.checks
        }
        components.collector.namespaceRejections = { [unowned monitor] in monitor.rejections }
        replica.operations.exporter.namespaceCounts = { [unowned monitor, unowned backups] in
            var counts: NamespaceMetrics.Counts = monitor.counts
            counts.backupLag = max(counts.backupLag, backups.location.unreportedLag)
            return counts
        }
        replica.operations.sampler.namespaceCounts = replica.operations.exporter.namespaceCounts
        replica.operations.resources.namespaceBytes = { [unowned monitor] in monitor.memoryBytes }
    }

    /// The etcd and Consul ports that the main event loop runs.
    var localPorts: any EventSource { host.loops.local.ports }

    var deadline: Instant {
        let routing: Instant = min(min(host.deadline, router.deadline), relay.deadline)
        let placement: Instant = min(min(controller.deadline, balancer.deadline), backups.deadline)
        let surveys: Instant = min(min(startup.deadline, stopChecks.deadline), shardStatus.deadline)
        return min(min(routing, placement), min(surveys, ranking.deadline, courier.deadline))
    }

    /// Runs after the root replica's turn.
    func finishTurn(on poller: borrowing Poller) {
        host.followRoot(on: poller)
        startup.advance()
        host.gateway.publish()
        stopChecks.advance()
        backups.advance()
        shardStatus.advance()
        ranking.advance()
        hostFailures.advance()
        evictor.advance()
        balancer.advance()
        controller.advance()
        reporter.advance()
        sizeLimits.advance()
        quotas.advance()
        ports.advance()
        courier.advance()
        router.retryParked()
        host.loops.flush()
        host.loops.runLocalReplicas(on: poller)
        relay.finishTurn()
    }

    private func handle(_ report: LoopReport) {
        switch report {
        case .status(let status, let id):
            host.recordStatus(status, of: id.group)
            router.retrySoon()
        case .returned(let routed):
            guard http.isWaiting(routed.handle) else { return }
            if let route = routed.route {
                router.takeBack(routed, route)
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
        case .rejections(let count): calls.monitor.onRejections(count)
        case .responseShortage: calls.responses.recordShortage()
        }
    }

    func close() { host.close() }
}

import API
import Admission
import Consensus
import HTTP
import NodeServices
import NodeSettings
import ReplicaRuntime

/// Wires the components that exist once in a node to those of the root replica.
final class NodeComponents: EnvironmentAccess {
    let environment: NodeEnvironment
    let process: ProcessResources
    let root: RootReplica
    let replica: ReplicaComponents
    let passwords: PasswordVerifier
    let discovery: DiscoveryHandler
    let readmission: ReadmissionRequester
    let collector: DiagnosticsCollector
    let queries: NodeQueryHandler
    let stateObserver: RootStateObserver
    let peerRouter: RootPeerRouter
    let inputRouter: NodeInputRouter
    let peerAuth: PeerAuthenticator
    let gossip: GossipDriver
    let auth: AuthComponents
    let messaging: MessagingComponents
    let diagnostics: DiagnosticsComponents
    let shutdown: ShutdownCoordinator
    private let requestRouter: RootRequestRouter

    init(root hosted: HostedReplica, process: ProcessResources) {
        replica = hosted.components
        let base: BaseComponents = replica.base
        let network: NetworkComponents = replica.network
        environment = hosted.environment
        self.process = process
        peerAuth = PeerAuthenticator(
            core: base.core, gate: base.gate, admission: base.admission, datagrams: process.main.datagrams,
            peerChannel: base.peerChannel, formatLevels: network.formatLevels)
        let peerSlots: PeerSlots = PeerSlots(environment: environment, http: process.http)
        let locator: NodeLocator = NodeLocator(
            environment: base.environment, datagrams: process.main.datagrams, peerChannel: base.peerChannel,
            serverSecrets: base.shared.serverSecrets, slots: peerSlots, peerAuth: peerAuth,
            resolver: process.resolver)
        let handlers: RequestHandlers = replica.handlers
        auth = AuthComponents(
            base: base, network: network, handlers: handlers, process: process)
        messaging = MessagingComponents(
            base: base, network: network, handlers: handlers, main: process.main)
        diagnostics = DiagnosticsComponents(
            base: base, network: network, handlers: handlers, operations: replica.operations,
            main: process.main)
        let faultEndpoint: FaultEndpoint = FaultEndpoint(
            core: base.core, peerChannel: base.peerChannel, tracer: base.tracer, responder: base.responder,
            faultControl: process.main.faultControl, injector: network.injector)
        discovery = DiscoveryHandler(
            core: base.core, gate: base.gate, responder: base.responder, permissions: base.permissions,
            validator: network.validator)
        readmission = ReadmissionRequester(core: base.core, validator: network.validator)
        gossip = GossipDriver(
            environment: base.environment, datagrams: process.main.datagrams, clocks: base.clocks,
            faultControl: process.main.faultControl, peerSender: network.peerSender,
            transitions: handlers.transitions)
        passwords = auth.passwords
        root = RootReplica(
            hosted, passwords: passwords, locator: locator, gate: base.gate, node: process.main)
        collector = diagnostics.collector
        shutdown = ShutdownCoordinator(drain: replica.drain, http: process.http, gossip: gossip)
        queries = NodeQueryHandler(
            core: base.core, datagrams: process.main.datagrams, clocks: base.clocks,
            responder: base.responder, permissions: base.permissions, scheduler: base.shared.scheduler,
            reports: NodeQueryHandler.Reports(
                statusReporter: replica.operations.statusReporter, endpoint: diagnostics.endpoint,
                clusterMetrics: diagnostics.metrics))
        requestRouter = RootRequestRouter(
            responder: base.responder, messageSender: messaging.messageSender, events: messaging.events,
            faultEndpoint: faultEndpoint, queries: queries,
            auth: RootRequestRouter.Auth(
                issuer: auth.issuer, joinEndpoint: auth.joinEndpoint, auditEndpoint: auth.auditEndpoint,
                largeBodies: auth.largeBodies))
        stateObserver = RootStateObserver(
            environment: base.environment, receiver: messaging.receiver, reporter: messaging.reporter)
        peerRouter = RootPeerRouter(
            environment: base.environment, responder: base.responder, gate: base.gate, http: process.http,
            endpoints: RootPeerRouter.Endpoints(
                endpoint: diagnostics.endpoint, clusterMetrics: diagnostics.metrics,
                faultEndpoint: faultEndpoint, auditEndpoint: auth.auditEndpoint, discovery: discovery))
        inputRouter = NodeInputRouter(
            environment: base.environment, doctor: base.doctor, gate: base.gate,
            datagrams: process.main.datagrams, serverSecrets: base.shared.serverSecrets, discovery: discovery,
            peers: process.peers)
        collector.issuerChecks = { [issuers = auth.logins.discovery] in issuers.checks }
        attachToReplica()
        root.updateGate()
    }

    private func attachToReplica() {
        let base: BaseComponents = replica.base
        let operations: OperationsComponents = replica.operations
        base.delegates.requests = requestRouter
        base.delegates.state = stateObserver
        base.delegates.peers = peerRouter
        let monitor: LoadMonitor = process.shared.scheduler.monitor
        monitor.log = { [report = environment.report] in report(.notice($0)) }
        monitor.onRejections = { [doctor = base.doctor, clock = process.shared.clock] in
            doctor.recordRejection(.overloaded, count: $0, at: clock.now)
        }
        replica.cluster.peerReceiver.onCaller = discovery.recordCaller
        operations.resources.onLowMemory = environment.report
        operations.statusReporter.departedMembers = { [gossip, core = base.core] in
            gossip.departedMembers(leader: core.raft.leader)
        }
        operations.statusReporter.securityWarnings = { [unowned self] in
            root.updateGate()
            return process.shared.gate.securityWarnings
        }
    }
}

import API
import Admission
import Consensus
import HTTP
import NodeServices
import NodeSettings
import ReplicaRuntime

/// Builds the root replica, and on top of it the components that exist once in a node.
final class RootComponents: EnvironmentAccess {
    let environment: NodeEnvironment
    let process: ProcessResources
    let replica: ReplicaComponents
    let passwords: PasswordVerifier
    let locator: NodeLocator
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

    init(core: ReplicaCore, resources: ReplicaResources, process: ProcessResources) {
        let services: RequestServices = RequestServices(
            core: core, shared: process.shared, resources: resources)
        let network: NetworkComponents = NetworkComponents(services: services, resources: resources)
        environment = core.environment
        self.process = process
        peerAuth = PeerAuthenticator(services: services, formatLevels: network.formatLevels)
        let peerSlots: PeerSlots = PeerSlots(environment: environment, http: process.http)
        locator = NodeLocator(
            services: services, slots: peerSlots, peerAuth: peerAuth, resolver: process.resolver)
        replica = ReplicaComponents(
            services: services, network: network, resources: resources, locator: locator)
        let hosted: HostedReplica = replica.hostedReplica
        auth = AuthComponents(
            services: services, network: network, replica: hosted, process: process)
        messaging = MessagingComponents(
            services: services, network: network, replica: hosted)
        diagnostics = DiagnosticsComponents(
            services: services, network: network, replica: hosted, operations: replica.operations)
        let faultEndpoint: FaultEndpoint = FaultEndpoint(
            services: services, faultControl: resources.faultControl, injector: network.injector)
        discovery = DiscoveryHandler(services: services, validator: network.validator)
        readmission = ReadmissionRequester(core: services.core, validator: network.validator)
        gossip = GossipDriver(
            services: services, faultControl: resources.faultControl, peerSender: network.peerSender,
            transitions: hosted.transitions)
        passwords = auth.passwords
        collector = diagnostics.collector
        shutdown = ShutdownCoordinator(drain: replica.drain, http: process.http, gossip: gossip)
        queries = NodeQueryHandler(replica: replica, diagnostics: diagnostics)
        requestRouter = RootRequestRouter(
            replica: replica, auth: auth, messaging: messaging, faultEndpoint: faultEndpoint, queries: queries
        )
        stateObserver = RootStateObserver(services: services, messaging: messaging)
        peerRouter = RootPeerRouter(
            services: services, http: process.http, diagnostics: diagnostics, faultEndpoint: faultEndpoint,
            auditEndpoint: auth.auditEndpoint, discovery: discovery)
        inputRouter = NodeInputRouter(services: services, discovery: discovery, peers: process.peers)
        collector.issuerChecks = { [issuers = auth.logins.discovery] in issuers.checks }
        attachToReplica()
        updateGate()
    }

    private func attachToReplica() {
        let services: RequestServices = replica.services
        let operations: OperationsComponents = replica.operations
        services.delegates.requests = requestRouter
        services.delegates.state = stateObserver
        services.delegates.peers = peerRouter
        services.admissionHost.authority = passwords
        let monitor: LoadMonitor = process.shared.scheduler.monitor
        monitor.log = { [report = environment.report] in report(.notice($0)) }
        monitor.onRejections = { [doctor = services.doctor, clock = process.shared.clock] in
            doctor.recordRejection(.overloaded, count: $0, at: clock.now)
        }
        replica.cluster.peerReceiver.onCaller = discovery.recordCaller
        operations.resources.onLowMemory = environment.report
        operations.statusReporter.departedMembers = { [gossip, core = services.core] in
            gossip.departedMembers(leader: core.raft.leader)
        }
        operations.statusReporter.securityWarnings = { [unowned self] in
            updateGate()
            return process.shared.gate.securityWarnings
        }
    }

    /// Serves a request that names no other namespace than `default`.
    func route(_ request: Request, on handle: RequestHandle) {
        if process.shared.gate.requiresClientCertificate || process.shared.gate.policy.isConfined {
            updateGate()
        }
        replica.requestRouter.route(request, on: handle)
    }

    private func updateGate() {
        process.shared.gate.setAuthentication(enabled: replica.services.admission.isAuthEnabled)
    }
}

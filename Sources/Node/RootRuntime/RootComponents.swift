import API
import Admission
import Consensus
package import HTTP
package import NodeServices
import NodeSettings
package import ReplicaRuntime

/// Builds the root replica, and on top of it the components that exist once in a node.
package final class RootComponents: EnvironmentAccess {
    package let environment: NodeEnvironment
    package let process: ProcessResources
    package let replica: ReplicaComponents
    package let passwords: PasswordVerifier
    package let locator: NodeLocator
    package let discovery: DiscoveryHandler
    package let readmission: ReadmissionRequester
    package let collector: DiagnosticsCollector
    package let queries: NodeQueryHandler
    package let stateObserver: RootStateObserver
    package let peerRouter: RootPeerRouter
    package let inputRouter: NodeInputRouter
    let peerAuth: PeerAuthenticator
    let gossip: GossipDriver
    let lossReporter: LinkLossReporter
    let shutdown: ShutdownCoordinator
    private let requestRouter: RootRequestRouter

    package init(
        core: ReplicaCore, resources: ReplicaResources, process: ProcessResources, scheduler: TurnScheduler
    ) {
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
            services: services, network: network, resources: resources, locator: locator, scheduler: scheduler
        )
        let hosted: HostedReplica = replica.hostedReplica
        let auth: AuthComponents = AuthComponents(
            services: services, network: network, replica: hosted, process: process)
        let messaging: MessagingComponents = MessagingComponents(
            services: services, network: network, replica: hosted)
        let diagnostics: DiagnosticsComponents = DiagnosticsComponents(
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
        lossReporter = messaging.lossReporter
        stateObserver = RootStateObserver(services: services, messaging: messaging)
        peerRouter = RootPeerRouter(
            services: services, http: process.http, diagnostics: diagnostics, faultEndpoint: faultEndpoint,
            auditEndpoint: auth.auditEndpoint, discovery: discovery)
        inputRouter = NodeInputRouter(services: services, discovery: discovery, peers: process.peers)

        // In each phase, these hooks run after those of the replica. Diagnostics take their samples after the
        // gossip timers have run, and before gossip publishes its changes.
        let components: [any LoopComponent] = [
            diagnostics.endpoint, collector, gossip, AuditPublisher(services: services), services.rateLimits,
            auth.largeBodies, messaging.receiver, MemberBootstrapper(services: services), peerAuth,
            messaging.reporter, lossReporter, discovery, shutdown, EventNotifier(services: services),
            auth.auditEndpoint, auth.logins.requests, auth.logins.discovery,
            diagnostics.metrics, readmission, SecretRotator(services: services),
            CertificateRenewer(services: services),
            AuthBootstrapper(services: services, passwords: passwords), AccessPublisher(services: services),
        ]
        for component in components { component.register(with: scheduler) }
        scheduler.addDeadline { [sampler = replica.operations.sampler] in sampler.nextSample }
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
    package func route(_ request: Request, on handle: RequestHandle) {
        if process.shared.gate.requiresClientCertificate || process.shared.gate.policy.isConfined {
            updateGate()
        }
        replica.requestRouter.route(request, on: handle)
    }

    private func updateGate() {
        process.shared.gate.setAuthentication(enabled: replica.services.admission.isAuthEnabled)
    }
}

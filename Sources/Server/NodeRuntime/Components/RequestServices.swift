import API

/// The lowest layer of components: the tables that several of them share, and the path of a response.
///
/// Only the wiring code sees this bundle. Each component receives just the members that it uses.
struct RequestServices {
    let environment: NodeEnvironment
    let core: ReplicaCore
    let transport: any ClientTransport

    /// The requests that clients wait for.
    let inFlight = RequestsUnderWay()
    /// Who asks for what, while there are users with rights.
    let callers = Callers()
    /// Answers that are held back.
    let waiters = Waiters()
    /// Streams of whatever else there is news of.
    let streams = Streams()
    let inboxes: Inboxes
    /// What was sent to inboxes.
    let outbox = Outbox()
    let metrics = NodeMetrics()
    /// What is noted for who asks what is wrong.
    let doctor = Doctor()
    /// The steps that the node's algorithms took.
    let trail: TransitionTrail
    /// Who asked for what, in memory and in a file, if there is one.
    let auditTrail: AuditTrail

    let lagTracker: ReplicaLagTracker
    let quorum: QuorumMonitor
    let tracer: RequestTracer
    let clocks: ClockService
    let buffers: ResponseBuffers
    let auditor: AuditRecorder
    let responder: Responder
    let permissions: PermissionChecker
    let submitter: CommandSubmitter
    let explainer: WriteExplainer
    let rateLimits: RateLimitEnforcer

    init(
        core: ReplicaCore, transport: any ClientTransport, accounting: any ConnectionAccounting, gate: Gate,
        datagrams: Datagrams, auditFile: AuditFile?, processID: UInt64
    ) {
        (environment, self.core, self.transport) = (core.environment, core, transport)
        let configuration = environment.configuration
        inboxes = Inboxes(
            own: configuration.name, capacity: configuration.memory.share(of: Inboxes.byteLimit))
        trail = TransitionTrail(process: processID)
        auditTrail = AuditTrail(process: processID, isWritten: auditFile != nil)
        lagTracker = ReplicaLagTracker(environment: environment, core: core)
        quorum = QuorumMonitor(
            environment: environment, core: core, datagrams: datagrams, lagTracker: lagTracker)
        tracer = RequestTracer(environment: environment)
        clocks = ClockService(environment: environment, core: core, datagrams: datagrams)
        buffers = ResponseBuffers(environment: environment, transport: transport)
        auditor = AuditRecorder(
            environment: environment, inFlight: inFlight, streams: streams, auditTrail: auditTrail,
            gate: gate, auditFile: auditFile)
        responder = Responder(
            environment: environment, core: core, transport: transport, inFlight: inFlight, metrics: metrics,
            doctor: doctor, quorum: quorum, tracer: tracer, clocks: clocks, buffers: buffers,
            auditor: auditor, nativeAPI: NativeAPI(configuration, environment.roster))
        permissions = PermissionChecker(
            environment: environment, core: core, inFlight: inFlight, callers: callers)
        submitter = CommandSubmitter(
            environment: environment, core: core, tracer: tracer, permissions: permissions)
        explainer = WriteExplainer(environment: environment, core: core)
        rateLimits = RateLimitEnforcer(
            environment: environment, core: core, transport: transport, callers: callers,
            accounting: accounting, responder: responder)
    }
}

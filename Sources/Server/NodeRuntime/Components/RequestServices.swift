import API
import Admission

/// The lowest layer of components: the shared tables, and the components that send responses.
///
/// Only the wiring code sees this struct. Each component receives just the members that it uses.
struct RequestServices {
    let environment: NodeEnvironment
    let core: ReplicaCore
    let transport: any ClientTransport

    /// The client requests in flight.
    let inFlight = InFlightRequests()
    /// Requests that wait for an event.
    let waiters = Waiters()
    /// The open streams other than key watches: events, transitions, audit records, inboxes and locks.
    let streams = Streams()
    let inboxes: Inboxes
    /// The delivery records of the messages that this node sent.
    let outbox = Outbox()
    let metrics = NodeMetrics()
    /// Observations for `parley doctor`.
    let doctor = Doctor()
    /// The recent state transitions of the node's algorithms.
    let trail: TransitionLog
    /// The audit records in memory, and the audit file if there is one.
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
    let admissionHost: AdmissionAdapter
    let admission: AdmissionControl
    let refusals: RefusalResponder
    let rateLimits: RequestAccounts

    /// A namespace's replica shares the audit log and the rate limit counters of `root`.
    init(
        core: ReplicaCore, transport: any ClientTransport, accounting: any ConnectionAccounting,
        gate: ConnectionAdmission,
        datagrams: DatagramTransport, auditFile: AuditFile?, processID: UInt64,
        admissionHost: AdmissionAdapter, root: RequestServices? = nil
    ) {
        (environment, self.core, self.transport) = (core.environment, core, transport)
        let configuration = environment.configuration
        inboxes = Inboxes(
            localName: configuration.name, capacity: configuration.memory.share(of: Inboxes.byteLimit))
        trail = TransitionLog(process: processID)
        auditTrail = root?.auditTrail ?? AuditTrail(process: processID, hasFile: auditFile != nil)
        lagTracker = ReplicaLagTracker(environment: environment, core: core)
        quorum = QuorumMonitor(
            environment: environment, core: core, datagrams: datagrams, lagTracker: lagTracker)
        tracer = RequestTracer(environment: environment)
        clocks = ClockService(environment: environment, core: core, datagrams: datagrams)
        buffers = ResponseBuffers(environment: environment, transport: transport)
        auditor = AuditRecorder(
            environment: environment, inFlight: inFlight, streams: root?.streams ?? streams,
            auditTrail: auditTrail,
            gate: gate, auditFile: auditFile)
        responder = Responder(
            environment: environment, core: core, transport: transport, inFlight: inFlight, metrics: metrics,
            doctor: doctor, quorum: quorum, tracer: tracer, clocks: clocks, buffers: buffers,
            auditor: auditor, api: HTTPAPI(configuration, environment.memberList))
        self.admissionHost = admissionHost
        admission = AdmissionControl(
            host: admissionHost, policy: gate.policy, limiter: root?.admission.limiter ?? RateLimiter())
        if root == nil { admission.limiter.add(accounting) }
        permissions = PermissionChecker(
            environment: environment, core: core, inFlight: inFlight, admission: admission)
        submitter = CommandSubmitter(
            environment: environment, core: core, tracer: tracer, permissions: permissions)
        explainer = WriteExplainer(environment: environment, core: core)
        refusals = RefusalResponder(
            core: core, responder: responder, permissions: permissions, quorum: quorum, doctor: doctor)
        rateLimits = RequestAccounts(
            admission: admission, accounting: accounting, inFlight: inFlight, refusals: refusals)
    }
}

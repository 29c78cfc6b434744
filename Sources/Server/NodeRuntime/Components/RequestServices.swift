import API
import Admission

/// The lowest layer of a replica's components: its tables, and the components that send responses.
///
/// A component keeps only the members that it uses.
struct RequestServices {
    let environment: NodeEnvironment
    let core: ReplicaCore
    let shared: SharedServices
    let peerChannel: any PeerChannel
    let queues: ReplicaQueues
    let delegates: ReplicaDelegates = ReplicaDelegates()

    /// The client requests in flight.
    let inFlight = InFlightRequests()
    /// Requests that wait for an event.
    let waiters = Waiters()
    /// The open streams other than key watches: events, transitions, audit records, inboxes and locks.
    let streams = Streams()
    let metrics = NodeMetrics()
    /// Observations for `parley doctor`.
    let doctor = Doctor()
    /// The recent state transitions of the node's algorithms.
    let trail: TransitionLog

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

    var transport: any ClientTransport { shared.transport }
    var gate: ConnectionAdmission { shared.gate }
    var datagrams: DatagramTransport { shared.datagrams }
    var inboxes: Inboxes { shared.inboxes }
    var outbox: Outbox { shared.outbox }
    var auditTrail: AuditTrail { shared.auditTrail }

    init(core: ReplicaCore, shared: SharedServices, resources: ReplicaResources) {
        environment = core.environment
        self.core = core
        self.shared = shared
        peerChannel = resources.peerChannel
        queues = resources.queues
        trail = TransitionLog(process: shared.processID)
        lagTracker = ReplicaLagTracker(environment: environment, core: core)
        quorum = QuorumMonitor(
            environment: environment, core: core, datagrams: shared.datagrams, lagTracker: lagTracker)
        tracer = RequestTracer(environment: environment)
        clocks = ClockService(environment: environment, core: core, datagrams: shared.datagrams)
        buffers = ResponseBuffers(environment: environment, transport: shared.transport)
        auditor = AuditRecorder(
            environment: environment, inFlight: inFlight, auditTrail: shared.auditTrail, gate: shared.gate)
        responder = Responder(
            core: core, transport: shared.transport, inFlight: inFlight, quorum: quorum, clocks: clocks,
            buffers: buffers,
            observers: Responder.Observers(metrics: metrics, doctor: doctor, tracer: tracer, auditor: auditor)
        )
        admissionHost = AdmissionAdapter(core: core, recoveryToken: shared.recoveryToken)
        admission = AdmissionControl(host: admissionHost, policy: shared.gate.policy, limiter: shared.limiter)
        permissions = PermissionChecker(
            environment: environment, core: core, inFlight: inFlight, admission: admission)
        submitter = CommandSubmitter(
            environment: environment, core: core, tracer: tracer, permissions: permissions)
        explainer = WriteExplainer(environment: environment, core: core)
        refusals = RefusalResponder(
            core: core, responder: responder, permissions: permissions, quorum: quorum, doctor: doctor)
        rateLimits = RequestAccounts(
            admission: admission, accounting: shared.accounting, inFlight: inFlight, refusals: refusals)
    }
}

package import Admission
package import NodeServices
import Platform

/// Wires the lowest layer of a replica's components: its tables, and the components that send responses.
package struct BaseComponents {
    package let environment: NodeEnvironment
    package let core: ReplicaCore
    package let shared: SharedServices
    package let peerChannel: any PeerChannel
    package let queues: ReplicaQueues
    let records: ReplicaRecords
    package let delegates: ReplicaDelegates = ReplicaDelegates()

    /// The client requests in flight.
    package let inFlight: InFlightRequests
    /// Requests that wait for an event.
    package let waiters = Waiters()
    /// The open streams other than key watches: events, transitions, audit records, inboxes and locks.
    package let streams = Streams()
    /// The delivery records of the messages that were sent through this replica.
    package let outbox: Outbox
    package let metrics: NodeMetrics
    /// Observations for `parley doctor`.
    package let doctor: Doctor
    /// The recent state transitions of the node's algorithms.
    package let trail: TransitionLog

    package let health: MemberHealth
    package let quorum: QuorumMonitor
    package let tracer: RequestTracer
    package let clocks: ClockService
    package let buffers: ResponseBuffers
    package let auditor: AuditRecorder
    package let responder: Responder
    package let permissions: PermissionChecker
    package let submitter: CommandSubmitter
    let explainer: WriteExplainer
    package let admissionHost: AdmissionAdapter
    package let admission: AdmissionControl
    package let refusals: RefusalResponder
    package let rateLimits: RequestAccounts

    package var transport: any ClientTransport { shared.transport }
    package var gate: ConnectionGate { shared.gate }

    /// A carried shard shares what concerns the whole replica with `group`, the layer of the own store.
    package init(
        core: ReplicaCore, shared: SharedServices, resources: ReplicaResources,
        requests: InFlightRequests.Storage = .init(), group: BaseComponents? = nil
    ) {
        metrics = group?.metrics ?? NodeMetrics()
        doctor = group?.doctor ?? Doctor()
        inFlight = InFlightRequests(in: requests)
        environment = core.environment
        self.core = core
        self.shared = shared
        outbox = resources.outbox ?? Outbox(maxRecords: Outbox.maxRecords / 10)
        peerChannel = resources.peerChannel
        queues = resources.queues
        records =
            group?.records ?? resources.records ?? ReplicaRecords(reading: core.environment.configuration)
        trail = group?.trail ?? TransitionLog(process: UInt64(clamping: Clock.wallMicroseconds()))
        health = group?.health ?? MemberHealth(core: core, node: shared.node)
        quorum = group?.quorum ?? QuorumMonitor(core: core, health: health)
        tracer = group?.tracer ?? RequestTracer(environment: environment)
        clocks =
            group?.clocks
            ?? ClockService(
                environment: environment, core: core, node: shared.node, processID: shared.processID,
                pool: shared.workers.maintenance)
        let scheduler: CallScheduler = CallScheduler(
            namespace: environment.account.namespace, node: shared.scheduler,
            sibling: group?.admission.scheduler)
        buffers = ResponseBuffers(environment: environment, transport: shared.transport, scheduler: scheduler)
        auditor = AuditRecorder(
            environment: environment, inFlight: inFlight, auditTrail: shared.audit, gate: shared.gate)
        responder = Responder(
            core: core, transport: shared.transport, inFlight: inFlight, quorum: quorum, clocks: clocks,
            buffers: buffers,
            observers: Responder.Observers(metrics: metrics, doctor: doctor, tracer: tracer, auditor: auditor)
        )
        admissionHost = AdmissionAdapter(
            core: core, shared: shared.access, recoveryToken: shared.recoveryToken)
        admission = AdmissionControl(
            host: admissionHost, policy: shared.gate.policy, limiter: shared.limiter, scheduler: scheduler)
        if shared.gate.awaitsAuthentication {
            admission.requiresAuthentication = { [gate = shared.gate] in gate.awaitsAuthentication }
        }
        permissions = PermissionChecker(
            environment: environment, core: core, inFlight: inFlight, admission: admission)
        submitter = CommandSubmitter(
            environment: environment, core: core, tracer: tracer, permissions: permissions,
            scheduler: scheduler)
        explainer = group?.explainer ?? WriteExplainer(environment: environment, core: core)
        refusals = RefusalResponder(
            core: core, responder: responder, permissions: permissions, quorum: quorum, doctor: doctor)
        rateLimits = RequestAccounts(
            admission: admission, accounting: shared.accounting, inFlight: inFlight, refusals: refusals)
    }
}

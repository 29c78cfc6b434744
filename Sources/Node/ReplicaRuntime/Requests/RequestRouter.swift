import API
import Admission
package import HTTP
package import NodeServices
import Primitives
import Transport

/// The native API's frontend: routes each request, describes it to admission, and passes it on.
package final class RequestRouter: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let tracer: RequestTracer
    private let responder: Responder
    private let refusals: RefusalResponder
    private let admission: AdmissionControl
    private let accounting: any ConnectionAccounting
    private let gate: ConnectionGate
    private let peers: (Request, RequestHandle) -> Void
    private let dispatch: (Plan, Request, RequestHandle) -> Void

    /// The components that admit or refuse a request.
    struct Guards {
        let gate: ConnectionGate
        let admission: AdmissionControl
        let rateLimits: RequestAccounts
        let refusals: RefusalResponder
    }

    /// In a carried shard, takes the requests that concern its group.
    var groupRouter: ((Request, RequestHandle) -> Void)?

    init(
        core: ReplicaCore, tracer: RequestTracer, responder: Responder,
        peers: @escaping (Request, RequestHandle) -> Void,
        dispatch: @escaping (Plan, Request, RequestHandle) -> Void, guards: Guards
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.tracer = tracer
        self.responder = responder
        refusals = guards.refusals
        admission = guards.admission
        accounting = guards.rateLimits.accounting
        gate = guards.gate
        self.peers = peers
        self.dispatch = dispatch
    }

    package func route(_ request: Request, on handle: RequestHandle) {
        let connection: ConnectionInfo = transport.connectionInfo(of: handle)
        if let rejection = gate.rejection(of: request, from: connection) {
            let audited: AuditedRequest = AuditedRequest(request)
            inFlight.begin(
                InFlightRequest(audited: audited, connectionInfo: connection, startedAt: now), on: handle)
            return responder.send(handle, rejection)
        }
        if request.hasPathPrefix("/peer/") { return peers(request, handle) }
        let isLate: Bool =
            request.socketWait > .zero && request.socketWait >= responder.api.timeout(of: request)
        let isAdmitted: Bool =
            !isLate && request.body.count <= SizeLimits.eagerBodyBytes && admission.admitsEveryCall
        let planned: PlannedRequest? = transport.takeParsedRequest(of: handle)
        let (plan, route) =
            planned.map { (isAdmitted ? $0.bodyPlan ?? $0.plan : $0.plan, $0.route) }
            ?? responder.api.planAndRoute(for: request, defersBody: !isAdmitted)
        if let groupRouter, plan.concernsGroup { return groupRouter(request, handle) }
        let record: InFlightRequest = InFlightRequest(
            audited: .of(request, plan, on: route), connectionInfo: connection, startedAt: now)
        if responder.onMoved != nil { record.routable = request }
        inFlight.begin(record, on: handle)
        if let trace = responder.api.trace(of: request) {
            tracer.begin(trace, method: request.method, route: route, on: handle)
        }
        if !isAdmitted || connection.certificate != nil, !admission.access.isEnabled {
            record.keepHead(of: request)
        }
        if let origin = transport.origin(of: handle) {
            record.metering = .unmetered
            record.relayedWrite = origin.write
            // A hold that moves to another replica was admitted when it began.
            if origin.hold == nil { record.deferredLimit = request.deferredLimit }
        }
        if isAdmitted { return admission.scheduler.begin(record) { dispatch(plan, request, handle) } }
        admission.admit(
            NativeCall(
                request: request, plan: plan, planned: planned, route: route, handle: handle, record: record,
                api: responder.api, core: core), from: self)
    }
}

extension RequestRouter: Frontend {
    var traits: FrontendTraits {
        var traits: FrontendTraits = FrontendTraits()
        traits.screensConnections = true
        traits.challengesAtOnce = true
        return traits
    }

    /// `NamespaceRouter` passes a request on only when its replica is ready.
    func obstacle(to _: NativeCall) -> Obstacle? { nil }
    func isOpen(_ call: NativeCall) -> Bool { transport.isWaiting(call.handle) }

    func assignConnection(of call: NativeCall, to account: Int) -> Bool {
        accounting.assignConnection(of: call.handle, to: account)
    }

    func serve(_ call: NativeCall) {
        guard case .deferred = call.plan else { return dispatch(call.plan, call.request, call.handle) }
        // Only an admitted client gets the plan of its body, which may call for more permissions.
        var parsed: NativeCall = call
        parsed.plan = call.completePlan
        call.record.audited = .of(call.request, parsed.plan, on: call.route)
        if parsed.plan.addsPermissions || call.isDiagnostic { return admission.admit(parsed, from: self) }
        dispatch(parsed.plan, call.request, call.handle)
    }

    func refuse(_ call: NativeCall, _ refusal: Refusal) {
        refusals.send(refusal, of: call.record, responder.api.traits(of: call.request), on: call.handle)
    }
}

extension Plan {
    /// Whether only the components of a group's own store can serve the request.
    fileprivate var concernsGroup: Bool {
        switch self {
        case .transfer, .transitions: true
        case .local(let plan):
            switch plan.view {
            case .verify, .raftLog, .transitions, .metricsHistory: true
            default: false
            }
        default: false
        }
    }
}

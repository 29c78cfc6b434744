import API
import Admission
import HTTP
import NodeServices
import Primitives
import Store

/// Describes a routed request of the native API to admission.
struct NativeCall: CallDescription {
    let request: Request
    var plan: Plan
    var planned: PlannedRequest?
    let route: RouteIndex?
    let handle: RequestHandle
    let record: InFlightRequest
    let api: HTTPAPI
    /// Unowned, because a call waits in the replica's own table.
    unowned let core: ReplicaCore

    var ticket: Ticket { record }
    var identityRule: IdentityRule { HTTPAPI.identityRule(request.method, route) }
    var exposure: Exposure { identityRule == .never ? .nothing : plan.isNodeStatus ? .nodeStatus : .data }
    var size: Int { request.body.count }
    var declaredClass: CallClass { route == nil ? .ordinary : api.declaredClass(of: request, on: route) }
    var operation: Store.Operation? { completePlan.operation }
    var mayWrite: Bool { !request.method.isSafe }
    var hasRenewalRoute: Bool { api.hasRenewalRoute(request, on: route) }
    var queueTimeout: Instant.TimeAmount { api.timeout(of: request) }
    var socketWait: Instant.TimeAmount { request.socketWait }
    /// A relayed call, which is unmetered, shares its channel.
    var occupiesConnection: Bool { record.metering != .unmetered }
    var isDiagnostic: Bool { plan.isDiagnostic }
    var credentials: Credentials { route.map { api.credentials(of: request, on: $0) } ?? .none }
    var readinessTimeout: Instant.TimeAmount { route.map { api.timeout(of: request, on: $0) } ?? .zero }

    /// The plan with the body, which is parsed if it was deferred.
    var completePlan: Plan {
        if case .deferred = plan { planned?.bodyPlan ?? api.plan(for: request) } else { plan }
    }

    var cacheableToken: (slot: Int, text: ArraySlice<UInt8>)? {
        // The body of a login may name another user.
        if request.method == .post, route?.entry.isAuthRoute == true { return nil }
        return request.field("authorization").map { (Int(handle.slot), $0) }
    }

    var permissions: [RequiredPermission] {
        guard let route else { return [] }
        return api.requiredPermissions(of: request, plan, on: route) {
            core.keyspace.task($0)?.kind
        } ?? []
    }
}

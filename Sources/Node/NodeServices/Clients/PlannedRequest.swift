package import API
import Admission
import HTTP
import Transport

/// A request that an I/O thread has parsed.
package final class PlannedRequest: ParsedRequest {
    /// The plan for admission, which reveals nothing about the body.
    package let plan: Plan
    /// The complete plan, if ``plan`` is deferred and the body is small.
    package let bodyPlan: Plan?
    package let route: RouteIndex?

    init(_ request: Request, by api: HTTPAPI) {
        (plan, route) = api.planAndRoute(for: request, defersBody: true)
        if case .deferred = plan, request.body.count <= SizeLimits.eagerBodyBytes {
            bodyPlan = api.plan(for: request)
        } else {
            bodyPlan = nil
        }
    }
}

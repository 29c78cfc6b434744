package import Admission
package import HTTP
import Primitives
package import Store

/// Derives a route's class from its declaration.
enum RouteClassifier {
    /// These routes are renewals whatever their size, because a task's result can be large.
    private static let renewals: [String] = ["renew", "heartbeat", "extend", "sync", "hold", "pass"]
    private static let releases: [String] = [
        "release", "resign", "leave", "ack", "nack", "complete", "fail", "cancel", "assignment",
    ]
    /// Repeating one of these renews what it has registered.
    private static let registrations: Set<String> = [
        "/workers/{worker}", "/participants/{participant}", "/groups/{group}/join",
        "/services/{service}/{instance}", "/services/{service}/{instance}/warn",
    ]
    private static let probes: [String] = ["/livez", "/readyz", "/startupz", "/health"]

    static func onlyRenews(_ pattern: String) -> Bool { renewals.contains { pattern.hasSuffix("}/\($0)") } }

    static func registers(_ pattern: String) -> Bool { registrations.contains(pattern) }

    static func callClass(_ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization)
        -> CallClass
    {
        if onlyRenews(pattern) || releases.contains(where: { pattern.hasSuffix("}/\($0)") }) {
            return .renewal
        }
        if pattern == "/metrics" || probes.contains(where: { pattern.hasPrefix($0) }) { return .probe }
        guard case .permission(let permission, let kind, _) = authorization else {
            return ["/auth", "/top", "/join", "/ca"].contains(where: pattern.hasPrefix)
                ? .administration : .ordinary
        }
        if kind == .cluster || kind == .auth { return .administration }
        if method == .delete && permission == .acquire || pattern == "/jobs/{job}/parts/{part}" {
            return .renewal
        }
        return permission == .watch ? .watch : .ordinary
    }
}

extension Plan {
    /// The write that the request asks for.
    package var operation: Store.Operation? {
        guard case .write(let write) = self, case .operation(let operation) = write.change else { return nil }
        return operation
    }
}

extension HTTPAPI {
    /// Returns a request's class without parsing its body.
    package func declaredClass(of request: HTTP.Request, on route: RouteIndex?) -> CallClass {
        let declared: CallClass = route?.entry.callClass ?? .ordinary
        return declared == .ordinary && longestWait(of: request) > .zero ? .waiter : declared
    }

    /// Whether a write may be a repeated registration or an unchanged put with a TTL.
    package func hasRenewalRoute(_ request: HTTP.Request, on route: RouteIndex?) -> Bool {
        guard let entry = route?.entry else { return false }
        guard route == .putKey else { return RouteClassifier.registers(entry.pattern) }
        return !request.query.isEmpty && (try? Query(parsing: request.query))?[Parameter.ttl.rawValue] != nil
    }

    package static func identityRule(_ method: HTTP.Method, _ route: RouteIndex?) -> IdentityRule {
        guard let route, !isPublic(method, route) else { return .never }
        return route.entry.isAuthRoute ? .onceUsersExist : .whileAuthIsEnabled
    }
}

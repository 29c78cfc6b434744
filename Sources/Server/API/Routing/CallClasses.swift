// What admission needs to know about a request before it is parsed.

package import Admission
package import HTTP
import Primitives
package import Store

extension RouteAuthorization {
    /// Returns the class of a route that declares none.
    func usualClass(of method: HTTP.Method, isAuthRoute: Bool) -> CallClass {
        guard case .permission(let permission, let kind, _) = self else {
            return isAuthRoute ? .administration : .ordinary
        }
        if kind == .cluster || kind == .auth { return .administration }
        if method == .delete && permission == .acquire { return .renewal }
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
        guard route == .putKey else { return entry.properties.registers }
        return !request.query.isEmpty && (try? Query(parsing: request.query))?[Parameter.ttl.rawValue] != nil
    }

    package static func identityRule(_ method: HTTP.Method, _ route: RouteIndex?) -> IdentityRule {
        guard let route, !isPublic(method, route) else { return .never }
        return route.entry.isAuthRoute ? .onceUsersExist : .whileAuthIsEnabled
    }
}

package import HTTP
import Primitives
import Store

/// A failed request. Consul's errors are plain text, and clients match parts of it.
package struct ConsulError: Error, Equatable {
    package let status: Int
    package let message: String

    package init(_ status: Int, _ message: String) { (self.status, self.message) = (status, message) }

    /// Patroni repeats a request only after status 500.
    package static func unavailable(_ reason: String) -> ConsulError { ConsulError(500, reason) }
    static func badRequest(_ reason: String) -> ConsulError { ConsulError(400, reason) }
    static func unsupported(_ feature: String) -> ConsulError {
        badRequest("Parley does not support \(feature)")
    }

    static func invalidFilter(_ reason: String) -> ConsulError { badRequest("Invalid filter: \(reason)") }

    package static let noLeader = unavailable("No cluster leader")
    package static let unknownToken = ConsulError(
        403, "ACL not found: the token is unknown, revoked or expired")
    package static let missingToken = ConsulError(403, "Permission denied: the request has no token")
    package static let rateLimited = ConsulError(429, "rate limit exceeded, try again later")
    static let unknownDatacenter = unavailable("No path to datacenter")
    static let responseTooLarge = unavailable("the response does not fit in this node's free memory")

    init(_ rejection: Rejection) {
        switch rejection {
        case .coordination(.access(let rejection)): self.init(rejection)
        case .coordination(.service(let rejection)): self.init(rejection)
        case .coordination(.full): self.init(507, "the store has reached its limit of coordination state")
        case .coordination(.namespace(.overLimit(let maximum, _))):
            self.init(507, "the namespace would exceed its size limit of \(maximum) bytes")
        case .transaction(.readLimitExceeded):
            self.init(413, "a transaction may read at most \(RangeTransaction.maxVisitedKeys) keys")
        default: self.init(500, "the request was rejected: \(rejection)")
        }
    }

    init(_ rejection: AccessRejection) {
        switch rejection {
        case .denied(let user, let permission, let kind, let name):
            let resource = kind.word + (name.isEmpty ? "" : " \(quoted(name))")
            self.init(403, "Permission denied: user '\(user)' lacks '\(permission.word)' on \(resource)")
        case .overQuota(let prefix, let maximum, _), .overQuotaShare(let prefix, let maximum):
            self.init(507, "the keys below '\(prefix)' would exceed their quota of \(maximum) bytes")
        default: self = .unknownToken
        }
    }

    init(_ rejection: ServiceRejection) {
        switch rejection {
        case .instanceNotFound(let id): self.init(404, "Unknown service ID \(quoted(id.utf8)) on this host")
        case .checkNotFound(let id):
            self.init(
                404,
                "Unknown check ID \(quoted(id.utf8)) on this host: a check belongs to the "
                    + "machine that registered it")
        case .ambiguous(let id): self.init(409, "several checks or services have the ID \(quoted(id.utf8))")
        case .invalid(let reason): self = .badRequest(reason)
        case .tooMany: self.init(507, "the registry holds \(Store.Limits.serviceInstances) instances at most")
        }
    }

    package var response: Response {
        var response = Response(
            status: status, contentType: "text/plain; charset=utf-8", body: Array(message.utf8))
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        return response
    }
}

/// Returns a client's text for use in an error message.
func quoted(_ text: some Collection<UInt8>) -> String {
    String(decoding: text.prefix(256), as: UTF8.self).debugDescription
}

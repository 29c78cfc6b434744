// The requests of the service registry, for the async client and the command line.

package import JSON
package import Primitives

extension ParleyRequest {
    /// Returns a request about one instance. Each sets a state, so it is safe to repeat.
    package static func instance(_ method: String, _ service: String, _ id: String, _ action: String = "")
        -> ParleyRequest
    {
        var request = ParleyRequest(method, path(path("/services", service), id, action))
        request.isIdempotent = true
        return request
    }

    package static func instances(of service: String, tags: [String], includesCritical: Bool) -> ParleyRequest
    {
        var request = ParleyRequest("GET", path("/services", service))
        request.add("tag", tags.isEmpty ? nil : tags.joined(separator: ","))
        request.add("status", includesCritical ? nil : "passing,warning")
        return request
    }
}

/// The requests that add an instance, keep it registered, and remove it.
package struct RegistrationRequests: Sendable {
    package let register, heartbeat, deregister: ParleyRequest

    package init(_ instance: AsyncParley.ServiceInstance, checks: [JSONValue]) {
        var register = ParleyRequest.instance("PUT", instance.service, instance.id)
        register.headers = [("Content-Type", "application/json")]
        register.body = JSONValue.object([
            .init("address", .string(instance.address)), .init("port", .integer(Int64(instance.port))),
            .init("tags", .array(instance.tags.map(JSONValue.string))),
            .init("meta", .object(instance.meta.sorted(by: <).map { .init($0, .string($1)) })),
            .init("weights", .object([.init("passing", .integer(Int64(instance.weight)))])),
            .init("checks", .array(checks)),
        ]).serialized()
        self.register = register
        heartbeat = .instance("POST", instance.service, instance.id, "/pass")
        deregister = .instance("DELETE", instance.service, instance.id)
    }

    /// Returns the time that the TTL leaves a heartbeat. The cap limits how long a failure goes unreported.
    package static func heartbeatTimeout(ttl: Instant.TimeAmount) -> Instant.TimeAmount {
        min(max(ttl - heartbeatInterval(ttl: ttl), .seconds(1)), RenewalBudget.maxBlockingCall.span)
    }

    /// The cap limits how long an instance stays away after it was removed.
    package static func heartbeatInterval(ttl: Instant.TimeAmount) -> Instant.TimeAmount {
        min(.milliseconds(Int(ttl.milliseconds / 3)), .seconds(5))
    }
}

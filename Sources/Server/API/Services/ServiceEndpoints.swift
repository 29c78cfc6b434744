// The routes of the service registry.

import HTTP
import JSON
import Primitives
package import Store

extension RouteEntry {
    static let services: [RouteEntry] = ((serviceReads + serviceWrites).plannedOnAnyThread() + discovery)
        .scope(.namespace).sharded(.never(resources: "services"))

    private static let instancePath = "/services/{service}/{instance}"

    private static let serviceReads: [RouteEntry] = [
        list(
            "listServices", "/services", .read(.services, .some), named: \ListedService.summary.name,
            write: { $0.write(to: &$1) }
        ) { keyspace, cursor, limit in
            let state = copy keyspace
            return state.services(after: cursor, limit: limit).map { ListedService($0, in: state) }
        },
        read(
            "getService", "/services/{service}", .read(.services),
            InstanceFilter.parameters + [.after, .wait]
        ) {
            _, request throws(Problem) in try .service(request)
        }
        .parameter(.after, .init(.nonNegative)),
        read("getInstance", instancePath, .read(.services), [.node]) { api, request throws(Problem) in
            let key = try api.instanceKey(request)
            return .lookup { keyspace, _ in
                guard let instance = keyspace.instance(key) else {
                    return .rejected(.service(.instanceNotFound(key.id)))
                }
                return .json { instance.write(to: &$0) }
            }
        }
        .errors(.instanceNotFound),
        RouteEntry(
            "watchService", .get, "/watch/services/{service}", .watch(.services),
            Parameter.freshness + InstanceFilter.parameters + [.from, .max, .wait]
        ) { api, request throws(Problem) in try api.planServiceWatch(request) }
        .countedAsWatch()
        .parameter(.wait, .streamDuration).errors(.compacted, .tooManyWatchers),
    ]

    private static let discovery: [RouteEntry] = [
        read(
            "discoverTargets", "/discovery/prometheus", .read(.services, .some),
            [.service] + InstanceFilter.parameters
        ) { _, request throws(Problem) in try PrometheusTargets(request.parameters).query }
    ]

    private static let serviceWrites: [RouteEntry] = [
        change("registerInstance", .put, "", []) { key, request, api throws(Problem) in
            try api.expectJSON(request.http)
            let instance = try ServiceInstance(
                service: try request.serviceName(), id: key.id, json: request.http.body)
            return RegisterInstance { $0.instance = instance }
        }
        .registering()
        .readingBody()
        .errors(.badJSON, .invalid, .featureDisabled),
        change("deregisterInstance", .delete, "", [.node]) { key, _, _ throws(Problem) in
            DeregisterInstance { $0.selector = .key(key) }
        }
        .registering()
        .errors(.instanceNotFound),
        heartbeat("pass", .passing).renewing(),
        heartbeat("warn", .warning).registering(),
        heartbeat("fail", .critical).releasing(),
        change("beginMaintenance", .put, "/maintenance", [.node, .reason]) {
            key, request, _ throws(Problem) in
            let reason = HealthCheck.truncated(try request.parameters.text(.reason) ?? "")
            return SetMaintenance { ($0.selector, $0.reason) = (.key(key), reason) }
        }
        .errors(.instanceNotFound),
        change("endMaintenance", .delete, "/maintenance", [.node]) { key, _, _ throws(Problem) in
            SetMaintenance { $0.selector = .key(key) }
        }
        .errors(.instanceNotFound),
    ]

    private static func heartbeat(_ verb: String, _ status: HealthStatus) -> RouteEntry {
        change("\(verb)Check", .post, "/\(verb)", [.node, .check, .note]) { key, request, _ throws(Problem) in
            var update = UpdateCheck { ($0.selector, $0.status) = (.key(key), status) }
            update.check = try request.parameters.text(.check) ?? ""
            update.output = HealthCheck.truncated(try request.parameters.text(.note) ?? "")
            return update
        }
        .errors(.instanceNotFound, .checkNotFound, .invalid)
    }

    /// Defines a route that applies an action to the instance in its path.
    private static func change<A: Action>(
        _ name: String, _ method: HTTP.Method, _ suffix: String, _ parameters: [Parameter],
        _ parse: @escaping @Sendable (InstanceKey, RequestContext, HTTPAPI) throws(Problem) -> A
    ) -> RouteEntry where A.Output == InstanceChange {
        RouteEntry(name, method, instancePath + suffix, .write(.services), parameters + Parameter.routing) {
            api, request throws(Problem) in
            let action = try parse(try api.instanceKey(request), request, api)
            return .write(try plan(action, method, request, api, allowsHold: false, render: render))
        }
    }

    private static func render<A: Action>(_ reply: Reply<A>) -> ResponseBody
    where A.Output == InstanceChange {
        .json(reply.output.isNew ? 201 : 200) { json in
            json.field("service", reply.output.key.service)
            json.field("id", reply.output.key.id)
            if A.self == DeregisterInstance.self {
                json.field("deleted", true)
            } else {
                json.field("status", reply.output.status.word)
            }
        }
    }
}

extension RequestContext {
    func serviceName() throws(Problem) -> String {
        let name = String(decoding: capture, as: UTF8.self)
        guard ServiceName.isValid(name) else {
            throw Problem(
                .badRequest, "the service name '\(readable(capture))' must be \(ServiceName.rule)")
        }
        return name
    }
}

extension HTTPAPI {
    fileprivate func instanceKey(_ request: RequestContext) throws(Problem) -> InstanceKey {
        InstanceKey(
            service: try request.serviceName(), id: try resourceName("instance", request, isSecond: true),
            node: try request.parameters.text(.node) ?? "")
    }

    package static func problem(_ rejection: ServiceRejection) -> Problem {
        switch rejection {
        case .instanceNotFound(let id):
            Problem(
                .instanceNotFound,
                "there is no instance '\(readable(id.utf8))'; if it is listed with a node, give that too"
            )
        case .checkNotFound(""): Problem(.checkNotFound, "the instance has no TTL check")
        case .checkNotFound(let id): Problem(.checkNotFound, "there is no check '\(readable(id.utf8))'")
        case .ambiguous(let id): Problem(.invalid, "several instances or checks have the id '\(id)'")
        case .invalid(let reason): Problem(.invalid, reason)
        case .tooMany:
            Problem(.quotaExceeded, "the registry is limited to \(Store.Limits.serviceInstances) instances")
        }
    }
}

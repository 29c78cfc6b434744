// Worker routes.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let workers: [RouteEntry] = [
        list("listWorkers", "/workers", .read(.workers, .some), named: \.worker.name, write: write) {
            keyspace, after, limit in
            keyspace.workers(after: after, limit: limit).map {
                (worker: $0, claims: keyspace.claimCount(of: $0.name))
            }
        },
        write(
            "registerWorker", .put, "/workers/{worker}", .of(RegisterWorker.self),
            [.ttl, .capacity, .labels, .passive, .hold, .onDisconnect] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (name, parameters): (String, Parameters) = (
                try api.resourceName("worker", request), request.parameters
            )
            let maximum: UInt64 = UInt64(Store.Limits.workerCapacity)
            let action: RegisterWorker = RegisterWorker(
                worker: name, timeToLive: try api.milliseconds(.ttl, parameters, from: 1) ?? 30_000,
                capacity: Int(try parameters.number(.capacity, in: 1...maximum) ?? maximum),
                labels: try parameters.names(.labels, maximum: Store.Limits.taskLabels))
            guard try parameters.flag(.passive) else {
                return try api.applyingHoldParameter(try api.task(action, request), request)
            }
            try parameters.reject(.capacity, .labels, .hold, with: .passive)
            return try api.task(RegisterPassiveWorker(worker: name, timeToLive: action.timeToLive), request)
        }
        .registering()
        .errors(.grantEnded)
        .parameter(.ttl, .init(.duration(1...Store.Limits.queueMilliseconds), default: "30s")),
        write(
            "removeWorker", .delete, "/workers/{worker}", .of(RemoveWorker.self), [.force] + Parameter.fenced
        ) { api, request throws(Problem) in
            let name: String = try api.resourceName("worker", request)
            let isForced: Bool = try request.parameters.flag(.force)
            return try api.task(isForced ? RemoveWorker(worker: name) : RevokeWorker(worker: name), request)
        }
        .registering()
        .errors(.workerNotFound),
    ]
    .scope(.namespace)
    .sharded(.never(resources: "workers"))

    @Sendable private static func write(_ item: (worker: Worker, claims: Int), to json: inout JSONWriter) {
        item.worker.write(to: &json)
        json.field("claims", item.claims)
    }
}

extension Worker {
    func write(to json: inout JSONWriter) {
        json.field("worker", name)
        json.field("lease", lease)
        if isPassive { json.field("passive", true) } else { json.field("capacity", capacity) }
        json.field("labels", labels)
        json.field("registered_at", registeredAt.rfc3339)
    }
}

import EtcdAPI
import HTTP
import JSON
import ReplicaRuntime

/// Serves etcd's `/version`, `/health`, `/livez` and `/readyz`.
enum EtcdProbes {
    static let paths = ["/version", "/health", "/livez", "/readyz"]

    /// `replica` is nil if the node has none for the port's namespace.
    static func serve(
        _ path: String, _ request: Request, _ replica: EtcdReplicaAdapter?,
        respond: @escaping (Response) -> Void
    ) {
        switch path {
        case "/version":
            respond(json(200, ["etcdserver": EtcdServer.version, "etcdcluster": EtcdServer.clusterVersion]))
        case "/livez": respond(EtcdGateway.text(200, "ok"))
        default:
            let query = request.query.split(separator: UInt8(ascii: "&")).map {
                String(decoding: $0, as: UTF8.self)
            }
            check(
                replica, isSerializable: query.contains("serializable=true"),
                ignoresSpace: path == "/readyz" || query.contains("exclude=NOSPACE")
            ) { reason in
                let status = reason == nil ? 200 : 503
                guard path == "/health" else { return respond(EtcdGateway.text(status, reason ?? "ok")) }
                respond(json(status, ["health": "\(reason == nil)", "reason": reason ?? ""]))
            }
        }
    }

    /// Reports why the replica is unhealthy; nil if it is healthy.
    private static func check(
        _ replica: EtcdReplicaAdapter?, isSerializable: Bool, ignoresSpace: Bool,
        then report: @escaping (String?) -> Void
    ) {
        guard let replica else { return report("NO REPLICA ON THIS NODE") }
        guard !replica.environment.isStopping else { return report("SHUTTING DOWN") }
        guard replica.core.outOfService == nil else { return report("ALARM CORRUPT") }
        guard !replica.core.isRemoved else { return report("MEMBER REMOVED") }
        let status = replica.status
        if status.isOutOfSpace, !ignoresSpace { return report("ALARM NOSPACE") }
        if isSerializable { return report(nil) }
        guard status.leader != nil else { return report("RAFT NO LEADER") }
        replica.readIndex { report($0.map { "RANGE ERROR:\($0.message)" }) }
    }

    private static func json(_ status: Int, _ members: KeyValuePairs<String, String>) -> Response {
        let body = JSONValue.object(members.map { .init($0.key, .string($0.value)) }).serialized()
        return Response(status: status, contentType: "application/json", body: body)
    }
}

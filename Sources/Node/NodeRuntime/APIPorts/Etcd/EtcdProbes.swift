import Consensus
import EtcdAPI
import HTTP
import JSON
import NodeSettings
import ReplicaRuntime

/// Serves etcd's `/version`, `/health`, `/livez` and `/readyz`, and the single checks below the last two.
enum EtcdProbes {
    static let paths = ["/version", "/health"] + livenessPaths + readinessPaths
    static let livenessPaths: [String] = ["/livez", "/livez/serializable_read"]
    static let readinessPaths: [String] = [
        "/readyz", "/readyz/linearizable_read", "/readyz/serializable_read", "/readyz/data_corruption",
        "/readyz/non_learner",
    ]

    /// `replica` is nil if the node has none for the port's namespace.
    static func serve(
        _ path: String, _ request: Request, _ replica: EtcdReplicaAdapter?,
        respond: @escaping (Response) -> Void
    ) {
        switch path {
        case "/version":
            respond(json(200, ["etcdserver": EtcdServer.version, "etcdcluster": EtcdServer.clusterVersion]))
        case _ where livenessPaths.contains(path): respond(EtcdGateway.text(200, "ok"))
        case "/readyz/data_corruption" where replica?.core.outOfService == nil:
            respond(EtcdGateway.text(200, "ok"))
        case "/readyz/non_learner":
            let isVoter: Bool? = replica.map {
                $0.core.raft.configuration.voters.contains($0.environment.memberList.localID)
            }
            respond(isVoter == true ? EtcdGateway.text(200, "ok") : EtcdGateway.text(503, "NOT A VOTER"))
        default:
            let query = request.query.split(separator: UInt8(ascii: "&")).map {
                String(decoding: $0, as: UTF8.self)
            }
            check(
                replica,
                isSerializable: query.contains("serializable=true") || path == "/readyz/serializable_read",
                ignoresSpace: path != "/health" || query.contains("exclude=NOSPACE")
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

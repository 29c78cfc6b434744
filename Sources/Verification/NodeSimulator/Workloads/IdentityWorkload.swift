import JSON
import Primitives
import Simulator

/// Logs in with a JWT, and uses the token at every node until it expires or its binding is deleted.
final class IdentityWorkload: Workload {
    private static let publicKey: String = "MCowBQYDK2VwAyEAggwhLTNnPeeZL8MsqvDoQ0CAkUVIgXGTSmkQiM2UALI="
    /// Signed with Ed25519, for the subject `a`. It expires years after the simulated epoch.
    private static let jwt: String = [
        "eyJhbGciOiJFZERTQSJ9",
        "eyJpc3MiOiJodHRwczovL2lkcC50ZXN0IiwiYXVkIjoicGFybGV5Iiwic3ViIjoiYSIsImV4cCI6MTkwMDAwMDAwMH0",
        "887xO1k8KV_PvXggPpCESF7quvD8f4rC-17HS68NytTj4YKrYvYIaoE1LpWDuakFPMeBWEbgMXcnQTquOULIDA",
    ].joined(separator: ".")
    private static let shortLifetime: Instant.TimeAmount = .seconds(4)
    private static let longLifetime: Instant.TimeAmount = .seconds(3_600)
    private static let clockError: Instant.TimeAmount = .milliseconds(200)

    private var round: Int = 0

    func addIssuer() async throws {
        let keys: String = #"-----BEGIN PUBLIC KEY-----\n\#(Self.publicKey)\n-----END PUBLIC KEY-----\n"#
        try await Client(cluster, token: cluster.adminToken).require(
            "PUT /auth/issuers/idp", #"{"url":"https://idp.test","audience":"parley","keys":"\#(keys)"}"#)
    }

    override func start() {
        for expires in [true, false] {
            let admin: Client = Client(cluster, token: cluster.adminToken)
            loop(pausingUpTo: .seconds(1)) { [self] in try await logIn($0, admin: admin, expires: expires) }
        }
    }

    private func logIn(_ pod: Client, admin: Client, expires: Bool) async throws {
        round += 1
        let binding: String = "pod\(round)"
        let lifetime: Instant.TimeAmount = expires ? Self.shortLifetime : Self.longLifetime
        try await admin.require(
            "PUT /auth/bindings/\(binding)",
            #"{"issuer":"idp","claims":{"sub":"a"},"user":"app","ttl":"\#(lifetime.milliseconds)ms"}"#)
        pod.token = nil
        let login: Response = try await pod.require(
            "POST /auth/jwt", #"{"jwt":"\#(Self.jwt)","binding":"\#(binding)"}"#)
        pod.token = login.json["token"]?.string
        let validUntil: Instant = pod.sentAt + (lifetime - Self.clockError)
        let expiredAt: Instant = scheduler.now + lifetime + Self.clockError
        for node in cluster.members {
            pod.node = node
            let request: Request = scheduler.pick(cluster.accesses).put(binding, "valid")
            let response: Response = try await pod.retry(request)
            try Invariant.response.require(
                ![401, 403].contains(response.status) || validUntil <= scheduler.now,
                "with a valid login, \(request) gets \(response)")
        }
        if expires {
            try await scheduler.sleep(for: max(.zero, expiredAt - scheduler.now))
        } else {
            try await admin.retry(Request("DELETE /auth/bindings/\(binding)")) {
                $0.isSuccess || $0.status == 404
            }
        }
        try await requireRefusal(of: pod, key: binding, hasExpired: expires)
    }

    private func requireRefusal(of pod: Client, key: String, hasExpired: Bool) async throws {
        let endedAt: Instant = scheduler.now
        if !hasExpired { try await scheduler.sleep(for: Cluster.propagationDelay) }
        for node in cluster.members {
            let access: KeyAccess = scheduler.pick(cluster.accesses)
            let response: Response = try await pod.send(access.put(key, "ended"), to: node)
            // A namespace's node may have been cut off from the deletion.
            guard hasExpired || access.namespace.isEmpty || cluster.reconnectedAt <= endedAt else { continue }
            try Invariant.revocation.require(
                !response.isSuccess, "\(access) at \(node.name) still accepts the login \(key)")
        }
        scheduler.statistics.count(hasExpired ? "expiredLogin" : "revokedLogin")
    }
}

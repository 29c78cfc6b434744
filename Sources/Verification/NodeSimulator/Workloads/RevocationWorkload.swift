import JSON
import Primitives

/// Revokes a user's access while it watches, and then writes a key that the user must not see.
final class RevocationWorkload: Workload {
    private var round: Int = 0

    override func start() {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        loop(pausingUpTo: .seconds(1)) { [self] in try await revoke($0, admin: admin) }
    }

    private func revoke(_ guest: Client, admin: Client) async throws {
        round += 1
        let user: String = "guest\(round)"
        let key: String = "\(user)/secret"
        let access: KeyAccess = scheduler.pick(cluster.accessesWithPorts)
        let grantedAt: Instant = scheduler.now
        try await admin.require("PUT /auth/users/\(user)", #"{"roles":["app"]}"#)
        // An attempt without a response may still take effect, and grant the role again.
        let wasRetried: Bool = admin.sentAt > grantedAt
        let token: JSONValue = try await admin.require("POST /auth/tokens", #"{"user":"\#(user)"}"#).json
        guest.token = token["token"]?.string
        guest.node = scheduler.pick(cluster.members)
        let watch: Connection? =
            access.api == .consul ? nil : try await guest.open(access.watch(user, from: nil)).stream
        defer { watch?.close() }
        try await scheduler.sleep(upTo: .seconds(1))
        let revocation: Request = scheduler.pick([
            Request("DELETE /auth/users/\(user)"), Request("PUT /auth/users/\(user)", #"{"roles":[]}"#),
            Request("DELETE /auth/tokens/\(token["id"]?.string ?? "")"),
        ])
        try await admin.retry(revocation) { $0.isSuccess || $0.status == 404 }
        if revocation.line == "DELETE /auth/users/\(user)" {
            // The next user of the name must not revive the token or its watch.
            try await admin.require("PUT /auth/users/\(user)", #"{"roles":["app"]}"#)
        }
        // Only `default` orders the revocation before the write.
        let isOrdered: Bool = access.namespace.isEmpty
        let revokedAt: Instant = scheduler.now
        if !isOrdered { try await scheduler.sleep(for: Cluster.propagationDelay) }
        try await admin.require("PUT \(access.namespace)/kv/\(key)", "secret")
        var leaks: [String] = []
        for request in [access.get(key), access.put(key, "guest")] {
            if try await guest.send(request, to: scheduler.pick(cluster.members)).isSuccess {
                leaks.append(request.line)
            }
        }
        let deadline: Instant = scheduler.now + .seconds(1)
        while let line = try await watch?.nextLine(until: deadline) {
            if !access.events(in: line).isEmpty { leaks.append("a watch") }
        }
        guard !wasRetried, isOrdered || cluster.reconnectedAt <= revokedAt else { return }
        try Invariant.revocation.require(
            leaks.isEmpty, "after \(revocation), \(access) still allows \(leaks)")
    }
}

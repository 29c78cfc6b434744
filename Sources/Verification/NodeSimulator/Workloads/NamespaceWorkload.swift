import JSON
import Primitives

/// Creates and deletes a namespace under the same name.
final class NamespaceWorkload: Workload {
    private static let probes: Int = 20

    private var lastRevision: Int64 = 0

    override func start() {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        loop(pausingUpTo: .seconds(1)) { [self] in try await cycle($0, admin: admin) }
    }

    private func cycle(_ client: Client, admin: Client) async throws {
        try await admin.retry(Request("PUT /ns/scratch"), until: \.isSuccess)
        let first: Response = try await client.retry(Request("GET /ns/scratch/kv/key"))
        try Invariant.deletion.require(!first.isSuccess, "a new namespace has an old key")
        let write: Response = try await client.retry(
            Request("PUT /ns/scratch/kv/key", "value"), until: \.isSuccess)
        let revision: Int64 = write.json["revision"]?.integer ?? 0
        try Invariant.deletion.require(
            revision > lastRevision, "revision \(revision) follows \(lastRevision)")
        lastRevision = revision
        try await scheduler.sleep(upTo: .seconds(5))
        try await client.require("GET /ns/scratch/kv/key")
        try await admin.retry(Request("DELETE /ns/scratch?confirm=scratch")) {
            $0.isSuccess || $0.status == 404
        }
        let deletedAt: Instant = scheduler.now
        try await scheduler.sleep(for: Cluster.propagationDelay)
        for _ in 0..<Self.probes where !isStopping {
            let request: Request = scheduler.pick([
                Request("PUT /ns/scratch/kv/late", "value"),
                Request("GET /ns/scratch/kv/key?consistency=stale"),
            ])
            let response: Response = try await client.send(request, to: scheduler.pick(cluster.members))
            try Invariant.deletion.require(
                !response.isSuccess || cluster.reconnectedAt > deletedAt,
                "\(request) succeeds after the deletion")
            try await scheduler.sleep(upTo: .milliseconds(200))
        }
    }
}

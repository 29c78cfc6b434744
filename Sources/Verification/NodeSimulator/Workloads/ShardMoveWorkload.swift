import JSON
import Primitives
import Simulator

/// Pins the shards of a namespace to changing nodes, which moves them between groups, and writes to them fast
/// enough for a write to meet each step of a move.
final class ShardMoveWorkload: Workload {
    private static let namespace: String = "/ns/carts"
    private static let writers: Int = 4
    /// Longer than the planner waits between two moves.
    private static let settlingTime: Instant.TimeAmount = .seconds(5)

    /// The last acknowledged write of each key.
    private var written: [String: (value: Int64, revision: Int64)] = [:]

    override func start() {
        loop(pausingUpTo: .seconds(3)) { [self] _ in try await pinShard() }
        for writer in 0..<Self.writers {
            var count: Int64 = 0
            loop(pausingUpTo: .milliseconds(60)) { [self] client in
                count += 1
                try await write(count, to: "\(Self.namespace)/kv/moving\(writer)/\(count % 8)", with: client)
            }
        }
    }

    private func pinShard() async throws {
        let omitted: Machine = scheduler.pick(cluster.members)
        let nodes: [String] = cluster.members.filter { $0 !== omitted }.map(\.name)
        let request: Request = Request(
            "PATCH \(Self.namespace).\(scheduler.pick([0, 1]))", #"{"nodes":\#(nodes)}"#)
        let response: Response = try await Client(cluster, token: cluster.adminToken).send(request)
        if response.isSuccess { scheduler.statistics.count("pinnedShard") }
    }

    /// Each key has one writer, whose values rise. So a read finds at least the last acknowledged one.
    private func write(_ value: Int64, to key: String, with client: Client) async throws {
        try await requireLastWrite(
            to: key, in: client.send(Request("GET \(key)"), to: scheduler.pick(cluster.members)))
        let response: Response = try await client.send(
            Request("PUT \(key)", "\(value)"), to: scheduler.pick(cluster.members))
        guard response.isSuccess, let revision = response.json["revision"]?.integer else {
            // The write may still be applied after a later one.
            return written[key] = (-1, written[key]?.revision ?? 0)
        }
        try Invariant.placement.require(
            revision > written[key]?.revision ?? 0, "the revision of \(key) goes back to \(revision)")
        written[key] = (written[key]?.value == -1 ? -1 : value, revision)
    }

    private func requireLastWrite(to key: String, in response: Response) throws {
        guard let last = written[key]?.value, last > 0, !response.isTransient else { return }
        try Invariant.durable.require(
            Int64(text(response.body)) == last, "\(key) is \(response) after a write of \(last)")
    }

    /// Every move must finish or be cancelled.
    override func verify() async throws {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        let deadline: Instant = cluster.recoveryDeadline(since: scheduler.now)
        var movedAt: Instant = scheduler.now
        while scheduler.now < movedAt + Self.settlingTime {
            let moves: [JSONValue] = try await admin.require("GET /placement").json["moves"]?.elements ?? []
            if !moves.isEmpty { movedAt = scheduler.now }
            try Invariant.placement.require(movedAt < deadline, "shards keep moving: \(moves)")
            try await scheduler.sleep(for: .milliseconds(500))
        }
        for key in written.keys.sorted() {
            try await requireLastWrite(to: key, in: admin.retry(Request("GET \(key)")))
        }
    }
}

import JSON
import Primitives

/// Floods one node with writes and scans through every API, so that its queues fill while the other workloads
/// check their invariants. A write that is shed must not be applied, and a shared scan must not be outdated.
final class FloodWorkload: Workload {
    private static let clients: Int = 320
    private static let floods: Int = 2
    private static let prefix: String = "flood/"

    private var shed: [String] = []

    override func start() {
        spawn { [self] _ in
            for flood in 0..<Self.floods where !isStopping {
                try await scheduler.sleep(upTo: .seconds(8))
                let target: Machine = scheduler.pick(cluster.members)
                for number in 0..<Self.clients {
                    spawn { [self] in try await send("\(Self.prefix)\(flood)-\(number)", to: target, by: $0) }
                }
            }
        }
    }

    private func send(_ key: String, to target: Machine, by client: Client) async throws {
        client.token = cluster.adminToken
        defer { client.disconnect() }
        let writes: [Request] = [
            Request("PUT /kv/\(key)?timeout=100ms", "v"), Request("PUT /v1/kv/\(key)", "v"),
            Request("POST /v3/kv/put", #"{"key":"\#(base64(key))"}"#),
        ]
        let written: Response = try await client.send(scheduler.pick(writes), to: target)
        if text(written.body).contains("the node is overloaded") { shed.append(key) }
        guard written.isSuccess else { return }
        let listed: Response = try await client.send(Request("GET /v1/kv/\(Self.prefix)?keys"), to: target)
        try Invariant.linearizable.require(
            listed.isTransient || listed.json.elements?.contains(.string(key)) == true,
            "a list lacks \(key), which was written before: \(listed)")
    }

    override func verify() async throws {
        let listed: Response = try await Client(cluster, token: cluster.adminToken).retry(
            Request("GET /v1/kv/\(Self.prefix)?keys"))
        let applied: Set<String> = Set(listed.json.elements?.compactMap(\.string) ?? []).intersection(shed)
        try Invariant.response.require(applied.isEmpty, "shed writes were applied: \(applied.sorted())")
    }
}

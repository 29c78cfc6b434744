import Primitives

/// Writes more at once than a group's shards keep in memory for their backups.
final class BurstWorkload: Workload {
    private static let writers: Int = 16
    private static let writesEach: Int = 3
    private static let value: String = String(repeating: "v", count: 50_000)

    private let path: String

    init(_ cluster: Cluster, path: String) {
        self.path = path
        super.init(cluster)
    }

    override func start() {
        for writer in 0..<Self.writers {
            spawn { [self] client in
                for _ in 0..<Self.writesEach {
                    try await client.send(Request("PUT \(path)/kv/burst\(writer)", Self.value))
                }
            }
        }
    }
}

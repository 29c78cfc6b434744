import JSON
import Primitives

/// Writes each key once, so that no later write can hide a loss.
final class JournalWorkload: Workload {
    static let directory: String = "journal"

    /// The acknowledged keys, by namespace.
    private(set) var entries: [String: Set<String>] = [:]
    private var count: Int = 0

    override func start() {
        for access in cluster.accesses {
            // Groups become quiescent during the longest pauses.
            loop(pausingUpTo: .milliseconds(scheduler.pick([500, 2_000, 12_000]))) { [self] client in
                try await append(with: client, through: access)
            }
        }
    }

    func appendToAll() async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        for access in cluster.accesses { try await append(with: client, through: access) }
    }

    private func append(with client: Client, through access: KeyAccess) async throws {
        count += 1
        let key: String = "\(Self.directory)/\(count)"
        let request: Request = access.put(key, key)
        try await client.require(request.line, request.body)
        record(key, in: access.namespace)
    }

    /// Adds an acknowledged key of ``directory``, whose value is its name.
    func record(_ key: String, in namespace: String) { entries[namespace, default: []].insert(key) }

    override func verify() async throws { try await requireAllEntries(.durable) }

    func requireAllEntries(_ invariant: Invariant) async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        for machine in cluster.members {
            for namespace in cluster.loadedNamespaces {
                // The workloads that are still running may add further entries.
                let acknowledged: Set<String> = entries[namespace, default: []]
                let response: Response = try await client.retry(
                    Request("GET \(namespace)/kv?prefix=\(Self.directory)/&limit=10000"), to: machine)
                let lost: Set<String> = acknowledged.subtracting(response.values)
                try invariant.require(
                    lost.isEmpty, "\(namespace)/kv on \(machine.name) lacks \(lost.sorted())")
            }
        }
    }
}

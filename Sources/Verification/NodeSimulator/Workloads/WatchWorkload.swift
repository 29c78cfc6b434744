import JSON
import Primitives
import Simulator

/// Follows the journal through watches and blocking queries, and resumes at another node after a failure.
final class WatchWorkload: Workload {
    static let firstRevision: String = "1"
    /// After this long without a line, a client suspects its node.
    private static let silence: Instant.TimeAmount = .seconds(4)

    private let journal: JournalWorkload
    private let origin: String

    /// `origin` is a revision or a position.
    init(_ cluster: Cluster, journal: JournalWorkload, from origin: String = firstRevision) {
        self.origin = origin
        self.journal = journal
        super.init(cluster)
    }

    override func start() {
        for access in cluster.accesses {
            spawn { [self] in access.api == .consul ? try await poll($0) : try await watch($0, access) }
        }
    }

    /// Returns whether the workload stops and a client has seen all entries, which must not take long.
    private func isComplete(_ seen: Set<String>, in namespace: String, idleSince: Instant) throws -> Bool {
        let missing: Set<String> = journal.entries[namespace, default: []].subtracting(seen)
        try Invariant.watch.require(
            missing.isEmpty || scheduler.now < cluster.recoveryDeadline(since: idleSince),
            "a watch of \(namespace)/kv does not get \(missing.sorted())")
        return isStopping && missing.isEmpty
    }

    private func watch(_ client: Client, _ access: KeyAccess) async throws {
        var start: String = origin
        var seen: Set<String> = []
        var revisions: [Int64: Int64] = [:]
        var lastEvent: Instant = scheduler.now
        while try !isComplete(seen, in: access.namespace, idleSince: lastEvent) {
            try await scheduler.sleep(upTo: .seconds(1))
            let (head, stream) = try await client.open(access.watch(JournalWorkload.directory, from: start))
            defer { stream.close() }
            if head.code == "compacted" { return scheduler.statistics.count("compactedWatch") }
            while head.isSuccess, let line = try await stream.nextLine(until: scheduler.now + Self.silence) {
                if line["result"]?["compact_revision"] != nil {
                    return scheduler.statistics.count("compactedWatch")
                }
                for event in access.events(in: line) {
                    try Invariant.watch.require(
                        event.revision > revisions[event.shard] ?? 0, "\(access) repeats or reorders \(event)"
                    )
                    revisions[event.shard] = event.revision
                    seen.insert(event.key)
                    start = "\(event.revision + 1)"
                    lastEvent = scheduler.now
                }
                start = line["position"]?.string ?? start
                if try isComplete(seen, in: access.namespace, idleSince: lastEvent) { return }
            }
            client.failOver()
        }
    }

    private func poll(_ client: Client) async throws {
        var index: Int = 0
        while !isStopping {
            let acknowledged: Set<String> = journal.entries["", default: []]
            let response: Response = try await client.retry(
                Request("GET /v1/kv/\(JournalWorkload.directory)/?keys&index=\(index)&wait=3s"))
            let missing: Set<String> = acknowledged.subtracting(
                response.json.elements?.compactMap(\.string) ?? [])
            try Invariant.watch.require(missing.isEmpty, "a blocking query lacks \(missing.sorted())")
            index = response.headers["x-consul-index"].flatMap { Int($0) } ?? 0
            try await scheduler.sleep(upTo: .milliseconds(500))
        }
    }
}

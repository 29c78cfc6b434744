import CLISupport
import JSON
import Platform
import Primitives

/// Writes keys and leases to the target of a migration, and detects the writes of other clients.
struct KeyWriter {
    enum Method {
        /// Parley's import method, which keeps the revisions and versions.
        case importing
        case transactions
    }

    private static let batchBytes = 1 << 20
    private static let renewalInterval = Instant.TimeAmount.milliseconds(200)

    private let client: GatewayClient
    private let method: Method
    /// The target's revision after the last write.
    private(set) var revision: Int64
    /// The leases that have been created, and must last until the copy is complete.
    private var granted: [Int64: (seconds: Int64, renewAt: Instant)] = [:]
    private var nextRenewal = Instant.zero

    init(_ client: GatewayClient, _ method: Method, at revision: Int64) {
        (self.client, self.method, self.revision) = (client, method, revision)
    }

    /// The expiry of a lease would look like another client's write.
    private var detectsConflicts: Bool { granted.isEmpty }
    private var maxBatchKeys: Int { method == .importing ? 1_000 : 128 }

    mutating func deleteAll() throws {
        revision = try client.call("/kv/deleterange", ["key": .unbounded, "range_end": .unbounded])
            .headerRevision
    }

    /// Writes changes of distinct keys in their order. `leases` has the seconds to live of their leases.
    mutating func write(_ changes: [EtcdKeyValue], leases: [Int64: Int64] = [:], at sourceRevision: Int64)
        throws
    {
        var rest = changes[...]
        while let first = rest.first {
            if Clock.now() >= nextRenewal { try renewLeases(at: sourceRevision) }
            var bytes = 0
            // The waiters of a lock have different leases, and must not get the same revision.
            let count = rest.prefix(maxBatchKeys).prefix { change in
                bytes += change.byteCount
                return bytes <= Self.batchBytes && (method == .importing || change.lease == first.lease)
            }.count
            let batch = Array(rest.prefix(max(1, count)))
            rest = rest.dropFirst(batch.count)
            let needed = Set(batch.map(\.lease)).compactMap { id in leases[id].map { (id, $0) } }
            do {
                try send(batch, needed, sourceRevision)
            } catch let error as GatewayError where batch.count == 1 && !error.isTransient {
                let key = Terminal.printable(Array(first.key.prefix(200)))
                throw client.failure(error.code, "cannot write the key \(key): \(error.message)")
            }
        }
    }

    /// Creates leases without keys.
    mutating func grant(_ leases: [Int64: Int64], at sourceRevision: Int64) throws {
        for batch in batches(of: leases) {
            if Clock.now() >= nextRenewal { try renewLeases(at: sourceRevision) }
            try send([], batch, sourceRevision)
        }
    }

    /// Renews the leases that have used a quarter of their time.
    mutating func renewLeases(at sourceRevision: Int64) throws {
        let now = Clock.now()
        let due = granted.filter { $0.value.renewAt <= now }.mapValues(\.seconds)
        for batch in batches(of: due) { try send([], batch, sourceRevision) }
        nextRenewal = Clock.now() + Self.renewalInterval
    }

    private func batches(of leases: [Int64: Int64]) -> [[(id: Int64, seconds: Int64)]] {
        // etcd takes one lease in a request.
        let (all, size) = (
            leases.map { (id: $0.key, seconds: $0.value) }, method == .importing ? maxBatchKeys : 1
        )
        return stride(from: 0, to: all.count, by: size).map { Array(all[$0...].prefix(size)) }
    }

    /// Raises the target's revision above the source's, if the target can do that.
    mutating func advance(past sourceRevision: Int64) throws { try send([], [], sourceRevision) }

    func requireUnchanged() throws {
        if detectsConflicts, try client.revision() != revision { throw conflict }
    }

    private var conflict: CommandFailure {
        CommandFailure(.failure, "another client has changed keys in \(client.name) during the copy")
    }

    private mutating func send(
        _ batch: [EtcdKeyValue], _ leases: [(id: Int64, seconds: Int64)], _ sourceRevision: Int64
    ) throws {
        let startedAt = Clock.now()
        defer {
            for (id, seconds) in leases {
                granted[id] = (seconds, startedAt + .milliseconds(Int(min(seconds, 86_400)) * 250))
            }
        }
        guard method == .importing else { return try sendTransaction(batch, leases) }
        do {
            revision = try client.call(
                "/parley/import",
                [
                    "kvs": .array(batch.map(\.json)),
                    "leases": .array(
                        leases.map { .message(["ID": .int64($0.id), "TTL": .int64($0.seconds)]) }),
                    "source_revision": .int64(sourceRevision),
                    "expected_revision": .int64(detectsConflicts ? revision : 0),
                ]
            ).headerRevision
        } catch let error as GatewayError where error.code == .failedPrecondition { throw conflict }
    }

    private mutating func sendTransaction(_ batch: [EtcdKeyValue], _ leases: [(id: Int64, seconds: Int64)])
        throws
    {
        try requireUnchanged()
        for lease in leases { try grantOrRenew(lease.id, seconds: lease.seconds) }
        guard !batch.isEmpty else { return }
        let operations = batch.map { change -> JSONValue in
            let key = JSONValue.base64(change.key)
            guard !change.isDeletion else {
                return .message(["request_delete_range": .message(["key": key])])
            }
            let put = JSONValue.message([
                "key": key, "value": .string(change.encodedValue), "lease": .int64(change.lease),
            ])
            return .message(["request_put": put])
        }
        let before = revision
        revision = try client.call("/kv/txn", ["success": .array(operations)]).headerRevision
        if detectsConflicts, revision > before + Int64(client.attempts) { throw conflict }
    }

    private func grantOrRenew(_ id: Int64, seconds: Int64) throws {
        if granted[id] == nil {
            do {
                try client.call("/lease/grant", ["ID": .int64(id), "TTL": .int64(seconds)])
                return
            } catch let error as GatewayError where error.code == .failedPrecondition {
                // The lease exists, but may be about to expire.
            }
        }
        guard try client.call("/lease/keepalive", ["ID": .int64(id)]).int64("TTL") > 0 else {
            throw client.failure(.notFound, "the lease \(String(id, radix: 16)) has expired during the copy")
        }
    }
}

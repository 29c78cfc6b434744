import JSON
import Primitives
import Simulator

/// Creates and deletes a namespace under the same name.
final class NamespaceWorkload: Workload {
    /// Each deletion takes this grant out of its role.
    static let grant: Request = Request(
        "PUT /auth/roles/scratch", #"{"grants":[{"resource":"scratch/*","actions":["read","write"]}]}"#)

    private static let probes: Int = 20

    private static let maxLifetime: Instant.TimeAmount = .seconds(10)
    private static let reconnectDelay: Instant.TimeAmount = .milliseconds(10)
    private static let deletion: Request = Request("DELETE /ns/scratch?confirm=scratch")
    private var lastRevision: Int64 = 0
    /// A creation or deletion that has timed out may take effect at any later time, so the name is given up.
    private var hasUnknownOutcome: Bool = false

    override func start() {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        loop(pausingUpTo: .seconds(1)) { [self] in try await cycle($0, admin: admin) }
    }

    private func cycle(_ client: Client, admin: Client) async throws {
        let replicas: Int = scheduler.pick([1, 3])
        if !hasUnknownOutcome {
            try await change(Request("PUT /ns/scratch", #"{"replicas":\#(replicas)}"#), with: admin)
        }
        if !hasUnknownOutcome { try await use(with: client, mayBeLost: replicas == 1) }
        try await change(Self.deletion, with: admin)
        guard !hasUnknownOutcome else { return }
        let deletedAt: Instant = scheduler.now
        // Otherwise the probes would fail for lack of permission.
        try await admin.retry(Self.grant)
        // A node that starts later must not serve the namespace, even for a moment.
        for machine in cluster.members where machine.server == nil {
            while cluster.members.contains(where: { $0 === machine }),
                try await probe(machine, with: client, after: deletedAt).status == 0
            {
                try await scheduler.sleep(for: Self.reconnectDelay)
            }
        }
        try await scheduler.sleep(for: Cluster.propagationDelay)
        for _ in 0..<Self.probes where !isStopping {
            _ = try await probe(scheduler.pick(cluster.members), with: client, after: deletedAt)
            try await scheduler.sleep(upTo: .milliseconds(200))
        }
        // A node that is cut off serves stale reads until it learns of the deletion.
        for machine in cluster.members where cluster.reconnectedAt > deletedAt {
            try await admin.retry(Request("GET /ns"), to: machine) {
                $0.isSuccess || !cluster.members.contains { $0 === machine }
            }
        }
    }

    private func change(_ request: Request, with admin: Client) async throws {
        try await admin.retry(request) { response in
            if response.status == 0 && scheduler.now >= admin.sentAt + admin.timeout
                || response.code == "outcome_unknown"
            {
                hasUnknownOutcome = true
            }
            return response.isSuccess || response.status == 404
        }
    }

    override func verify() async throws {
        try await change(Self.deletion, with: Client(cluster, token: cluster.adminToken))
    }

    /// A single replica goes down with its node, and the operator then gives the namespace up.
    private func use(with client: Client, mayBeLost: Bool) async throws {
        let first: Response = try await client.retry(Request("GET /ns/scratch/kv/key")) {
            mayBeLost || !$0.isTransient
        }
        try Invariant.deletion.require(!first.isSuccess, "a new namespace has an old key")
        let write: Response = try await client.retry(Request("PUT /ns/scratch/kv/key", "value")) {
            mayBeLost || $0.isSuccess
        }
        guard write.isSuccess else { return }
        let revision: Int64 = write.json["revision"]?.integer ?? 0
        try Invariant.deletion.require(
            revision > lastRevision, "revision \(revision) follows \(lastRevision)")
        lastRevision = revision
        let end: Instant = scheduler.now + scheduler.random.duration(.zero, Self.maxLifetime)
        while scheduler.now < end, !isStopping {
            try await scheduler.sleep(upTo: .seconds(1))
            let read: Response = try await client.retry(Request("GET /ns/scratch/kv/key?timeout=300ms")) {
                mayBeLost || !$0.isTransient
            }
            if read.isTransient { return }
            try Invariant.durable.require(read.isSuccess, "a written key gets \(read)")
        }
    }

    private func probe(_ machine: Machine, with client: Client, after deletedAt: Instant) async throws
        -> Response
    {
        let isWrite: Bool = scheduler.random.coinFlip()
        let request: Request =
            isWrite
            ? Request("PUT /ns/scratch/kv/late", "value")
            : Request("GET /ns/scratch/kv/key?consistency=stale")
        let response: Response = try await client.send(request, to: machine)
        try Invariant.deletion.require(
            !response.isSuccess || !isWrite && cluster.reconnectedAt > deletedAt,
            "\(request) succeeds after the deletion")
        return response
    }
}

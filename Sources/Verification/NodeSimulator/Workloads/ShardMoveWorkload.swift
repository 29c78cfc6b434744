import JSON
import Primitives
import Simulator

/// Moves the shards of a namespace between groups, and meanwhile adds to the journal fast enough for a write
/// to meet each step of a move.
final class ShardMoveWorkload: Workload {
    /// What happens to the namespace besides the moves.
    enum Kind: String, CaseIterable {
        case pinning, division, packing
    }

    /// A key is written once, so it belongs to every state from some time between these two.
    struct Write {
        let key: String
        let sentAt: Instant
        var acknowledgedAt: Instant = .never
    }

    static let prefix: String = "\(JournalWorkload.directory)/moving"
    private static let writers: Int = 3
    /// The chance per million of a writer's step between moves. Steps cost most of a run's time.
    private static let idleRate: Int = 20_000
    private static let maxBurst: Instant.TimeAmount = .seconds(3)
    private static let pollInterval: Instant.TimeAmount = .milliseconds(60)

    private(set) var writes: [Write] = []
    private let kind: Kind
    private let path: String
    private let journal: JournalWorkload
    private let admin: Client
    private var shardCount: Int = 1
    /// The node that each pinned shard avoids.
    private var omitted: [Int: Machine] = [:]
    private var busyUntil: Instant = .zero
    private var changes: Int = 0
    private let changed: Scheduler.Signal = Scheduler.Signal()
    private var lastKey: String?
    /// The highest acknowledged revision of each shard, and token of each lock.
    private var revisions: [Int: Int64] = [:]
    private var tokens: [String: Int64] = [:]

    init(_ cluster: Cluster, _ kind: Kind, path: String, journal: JournalWorkload) {
        self.kind = kind
        self.path = path
        self.journal = journal
        admin = Client(cluster, token: cluster.adminToken)
        super.init(cluster)
    }

    override func start() {
        let earlyPins: Int = scheduler.plan.below(3)
        // A shard that is alone in its group moves only to nodes that already have a group.
        let choices: [Machine] = Array(
            scheduler.pickForPlan([cluster.members, cluster.members.reversed()]).prefix(2))
        spawn { [self] _ in
            shardCount = Int(try await admin.require("GET \(path)").json["shards"]?.integer ?? 1)
            try await scheduler.sleep(upTo: .seconds(2))
            if kind == .packing { try await pack() }
            if kind == .division {
                for _ in 0..<earlyPins where shardCount > 1 { try await pin(avoidingOneOf: choices) }
                try await divide()
            }
            while !isStopping {
                try await pin(avoidingOneOf: choices)
                try await scheduler.sleep(upTo: .seconds(4))
            }
        }
        for writer in 0..<Self.writers {
            loop(pausingUpTo: .milliseconds(40)) { [self] client in
                guard scheduler.now < busyUntil || scheduler.random.happens(Self.idleRate) else { return }
                client.timeout = .seconds(2)
                try await write(with: client)
                if scheduler.random.coinFlip() { try await readLastWrite(with: client) }
                if scheduler.random.below(8) == 0 { try await takeToken(of: "mover\(writer)", with: client) }
            }
        }
    }

    /// Returns when the next move or division has begun, or after `limit`.
    func awaitChange(within limit: Instant.TimeAmount) async throws {
        let before: Int = changes
        _ = try await scheduler.wait(on: changed, until: scheduler.now + limit) { changes > before }
    }

    // MARK: The operator

    private func recordChange(_ name: String) {
        scheduler.statistics.count(name)
        changes += 1
        changed.notify()
    }

    private func pin(avoidingOneOf choices: [Machine]) async throws {
        let shard: Int = scheduler.random.below(shardCount)
        let machine: Machine = scheduler.pick(choices.filter { $0 !== omitted[shard] })
        let nodes: [String] = cluster.members.filter { $0 !== machine }.map(\.name)
        guard try await admin.send(Request("PATCH \(path).\(shard)", #"{"nodes":\#(nodes)}"#)).isSuccess
        else { return }
        omitted[shard] = machine
        try await followMoves()
    }

    private func pack() async throws {
        try await admin.require("PATCH /placement", #"{"paused":false}"#)
        try await followMoves()
        try await admin.awaitPacking(of: path)
    }

    private func divide() async throws {
        // Each child continues the revisions of its parent.
        for shard in 0..<shardCount { revisions[shardCount + shard] = revisions[shard] }
        shardCount *= 2
        omitted = [:]
        busyUntil = scheduler.now + Self.maxBurst
        recordChange("dividedNamespace")
        try await admin.retry(Request("PATCH \(path)", #"{"shards":\#(shardCount)}"#), until: \.isSuccess)
        try await scheduler.sleep(for: Self.pollInterval)
        busyUntil = scheduler.now
    }

    /// Keeps the writers busy until shards have begun to move, and have arrived.
    private func followMoves() async throws {
        busyUntil = scheduler.now + Self.maxBurst
        var hasBegun: Bool = false
        while scheduler.now < busyUntil {
            let moves: [JSONValue] =
                try await admin.send(Request("GET /placement")).json["moves"]?.elements ?? []
            let isMoving: Bool = moves.contains { $0["destination"] != nil }
            if isMoving, !exchange(&hasBegun, with: true) { recordChange("shardMove") }
            try await scheduler.sleep(for: Self.pollInterval)
            if hasBegun, !isMoving { busyUntil = scheduler.now }
        }
    }

    // MARK: The clients

    private func write(with client: Client) async throws {
        let number: Int = writes.count
        let key: String = "\(Self.prefix)\(number)"
        let earlier: [Int: Int64] = revisions
        writes.append(Write(key: key, sentAt: scheduler.now))
        let request: Request = Request("PUT \(path)/kv/\(key)", key)
        let response: Response = try await client.send(request, to: scheduler.pick(cluster.members))
        guard !response.isTransient else { return }
        try Invariant.response.require(response.isSuccess, "\(request) gets \(response)")
        let shard: Int = response.headers["parley-shard"]?.split(separator: ".").last.flatMap { Int($0) } ?? 0
        let revision: Int64 = response.json["revision"]?.integer ?? 0
        try Invariant.monotonic.require(
            revision > earlier[shard] ?? 0, "revision \(revision) of shard \(shard) follows \(earlier)")
        revisions[shard] = max(revisions[shard] ?? 0, revision)
        writes[number].acknowledgedAt = scheduler.now
        lastKey = key
        journal.record(key, in: path)
    }

    /// If two groups served a shard, each would lack the other's writes.
    private func readLastWrite(with client: Client) async throws {
        guard let key = lastKey else { return }
        let response: Response = try await client.send(
            Request("GET \(path)/kv/\(key)"), to: scheduler.pick(cluster.members))
        try Invariant.durable.require(
            response.isSuccess || response.isTransient, "the acknowledged key \(key) gets \(response)")
    }

    private func takeToken(of lock: String, with client: Client) async throws {
        let response: Response = try await client.send(Request("POST \(path)/locks/\(lock)/acquire?ttl=2s"))
        guard response.isSuccess, let token = response.json["token"]?.integer else { return }
        let last: Int64 = tokens.updateValue(token, forKey: lock) ?? 0
        try Invariant.monotonic.require(token > last, "token \(token) of \(lock) follows \(last)")
        try await client.send(Request("POST \(path)/locks/\(lock)/release?token=\(token)"))
    }
}

extension Client {
    /// Four nodes are one replica set, so the shards of an unpinned namespace must end in one group.
    func awaitPacking(of path: String) async throws {
        try await retry(Request("GET \(path)")) { response in
            let shards: [JSONValue] = response.json["groups"]?.elements ?? []
            return response.json["state"]?.string == "ready"
                && Set(shards.map { $0["group"]?.integer }).count <= 1
        }
    }
}

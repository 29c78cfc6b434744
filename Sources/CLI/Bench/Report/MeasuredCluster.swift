import CLISupport
import JSON
import Platform
import Primitives

/// One of the clusters of a report, and the data that the report has stored in it.
final class MeasuredCluster {
    private static let keysPerTransaction: Int = 100

    let name: String
    let api: any StoreAPI
    let data: Dataset
    let timeout: Instant.TimeAmount
    /// etcd's user, if it requires authentication.
    var login: (user: String, password: String)?
    private(set) var loadedKeys = 0
    private var targets: [BenchTarget]
    /// Includes the keys of a load that did not finish.
    private var attemptedKeys = 0
    private var extraKeys = 0
    private var hasAddedTasks = false
    private lazy var objects: KubernetesObjects = KubernetesObjects(data)

    init(
        _ name: String, api: any StoreAPI, targets: [BenchTarget], data: Dataset, timeout: Instant.TimeAmount
    ) {
        (self.name, self.api, self.targets, self.data, self.timeout) = (name, api, targets, data, timeout)
        for index in targets.indices {
            self.targets[index].bodyLimit = 16 << 20
            if isEtcd { self.targets[index].grpc = GRPCSession.Settings(token: targets[index].token) }
        }
    }

    var isEtcd: Bool { api is EtcdStoreAPI }

    func metrics() -> [NodeMetrics] { targets.map { NodeMetrics(of: $0, timeout: timeout) } }

    func describe() -> Report.System {
        let node: NodeMetrics? = metrics().first { $0.version != nil }
        return Report.System(
            name: name == "etcd" && node?.isParley == true ? "etcd API of Parley" : name,
            version: node?.version,
            api: isEtcd ? "gRPC" : "HTTP/1.1",
            nodes: targets.map { $0.address + String(decoding: $0.basePath, as: UTF8.self) },
            usesTLS: targets.contains { $0.tls != nil })
    }

    /// Fails if an endpoint is known to be a native port, or a real etcd. Other errors show later.
    func requireEtcdPortsOfParley() throws(CommandFailure) {
        for (target, node) in zip(targets, metrics()) where node.version != nil {
            guard node.isParley else {
                throw .usage("\(target.address) is not a Parley node; name an etcd cluster with --etcd")
            }
            guard node.isEtcdPort else {
                throw .usage(
                    "\(target.address) is a native port; --endpoints must name the ports of --listen-etcd")
            }
        }
    }

    func unusedKey() -> String {
        extraKeys += 1
        return "\(data.prefix)x\(extraKeys)"
    }

    /// Opens a connection. Consecutive numbers are spread over the nodes.
    func connect(_ number: Int) throws -> BenchConnection {
        try BenchConnection(to: targets[number % targets.count], timeout: timeout)
    }

    func makeRun(connections: Int, _ interruption: Interruption) throws -> BenchRun {
        var run = BenchRun(
            targets: targets, connections: connections, requestTimeout: timeout, pids: [],
            poller: try Poller(batch: 1024))
        run.isCancelled = { interruption.isRequested }
        try run.connect()
        return run
    }

    /// Prepares for a measurement: the keys are on every node, and the first connection goes to the leader.
    func prepare(keys: Int, _ interruption: Interruption) throws {
        try logIn(at: 0)
        if let leader = metrics().firstIndex(where: \.isLeader), targets[0].basePath.isEmpty {
            targets.swapAt(0, leader)
        }
        guard keys > loadedKeys else { return }
        try readFromEveryNode()
        var run = try makeRun(connections: 8, interruption)
        attemptedKeys = keys
        // A transaction can't span shards.
        let size: Int = try spansShards() ? 1 : Self.keysPerTransaction
        _ = try run.complete(
            BatchScript("loading the keys", loadedKeys..<keys, size: size) { [api, data] batch in
                api.putAll(batch.map(data.key), data.values[0])
            })
        loadedKeys = keys
        try readFromEveryNode()
    }

    /// Returns the objects of a Kubernetes cluster, once those of this many nodes are stored.
    func prepare(kubernetesNodes nodes: Int, _ interruption: Interruption) throws -> KubernetesObjects {
        try readFromEveryNode()
        attemptedKeys = max(attemptedKeys, KubernetesObjects.keyNumber(.pod, nodes))
        try objects.grow(to: nodes, on: connect(0), interruption)
        try readFromEveryNode()
        return objects
    }

    /// A linearizable read proves that the node is usable, and has applied all earlier writes.
    private func readFromEveryNode() throws {
        for node in targets.indices { try connect(node).call(api.range(from: data.key(0), to: data.key(1))) }
    }

    private func spansShards() throws -> Bool {
        guard !isEtcd else { return false }
        let connection: BenchConnection = try connect(0)
        try connection.call(api.range(from: data.key(0), to: data.key(1)))
        return try JSONValue(parsing: connection.body)["position"] != nil
    }

    /// Gets a new token, because etcd's tokens expire within minutes.
    private func logIn(at node: Int) throws {
        guard let (user, password) = login else { return }
        targets[node].grpc?.token = nil
        let token = try EtcdStoreAPI().logIn(user, password: password, on: connect(node))
        for index in targets.indices { targets[index].grpc?.token = token }
    }

    func addTasks(_ count: Int, _ interruption: Interruption) throws {
        var run = try makeRun(connections: 1, interruption)
        // Add nothing without the permission that cleaning up needs.
        _ = try tasks(in: "ready", on: connect(0))
        hasAddedTasks = true
        let task = #"{"kind":"\#(data.taskKind)"}"#
        _ = try run.complete(
            BatchScript("adding tasks", 0..<count, size: 1000) { batch in
                .posting(batch.map { _ in task }, as: "tasks", to: "/tasks")
            })
    }

    /// Deletes the keys and cancels unfinished tasks, through the first node that can.
    func cleanUp() throws {
        guard attemptedKeys > 0 else { return }
        for node in targets.indices.dropLast() where (try? cleanUp(at: node)) != nil { return }
        try cleanUp(at: targets.count - 1)
    }

    private func cleanUp(at node: Int) throws {
        try logIn(at: node)
        let connection = try connect(node)
        var progress = ProgressReporter()
        defer { progress.finish() }
        // One large delete would stall etcd.
        let batch = 10_000
        for first in stride(from: 0, to: attemptedKeys, by: batch) {
            progress.show("deleted", first, of: attemptedKeys, "keys")
            try connection.call(api.delete(from: data.key(first), to: data.key(first + batch)))
        }
        try connection.call(api.delete(from: data.prefix, to: data.end))
        for state in ["claimed", "ready"] where hasAddedTasks {
            while case let ids = try tasks(in: state, on: connection), !ids.isEmpty {
                for id in ids { try connection.call(BenchRequest(method: "DELETE", path: "/tasks/\(id)")) }
            }
        }
    }

    /// Returns the first page of the IDs of this report's tasks.
    private func tasks(in state: String, on connection: BenchConnection) throws -> [String] {
        try connection.call(BenchRequest(method: "GET", path: "/tasks?kind=\(data.taskKind)&state=\(state)"))
        return try JSONValue(parsing: connection.body)["items"]?.elements?.compactMap { $0["id"]?.string }
            ?? []
    }
}

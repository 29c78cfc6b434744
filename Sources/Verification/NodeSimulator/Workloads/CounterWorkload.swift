import JSON
import Primitives
import Simulator

/// Increments counters through all nodes without an idempotency key, so that a repeated write shows.
final class CounterWorkload: Workload {
    private static let clientsPerNamespace: Int = 2

    /// One client's counter.
    private final class Counter {
        let namespace: String
        let path: String
        var acknowledged: Int64 = 0
        /// The increments that may have been applied, or may still be.
        var unknown: Int64 = 0

        init(in namespace: String, number: Int) {
            self.namespace = namespace
            path = "\(namespace)/kv/counter/\(number)"
        }

        func require(_ value: Int64?) throws {
            try Invariant.exactlyOnce.require(
                value.map { $0 <= acknowledged + unknown } == true,
                "\(path) is \(value ?? -1) after \(acknowledged) increments and \(unknown) unknown outcomes")
            try Invariant.durable.require(
                value ?? 0 >= acknowledged, "\(path) is \(value ?? -1) after \(acknowledged) increments")
        }
    }

    private var counters: [Counter] = []

    override func start() {
        for namespace in cluster.loadedNamespaces {
            for number in 0..<Self.clientsPerNamespace {
                let counter: Counter = Counter(in: namespace, number: number)
                counters.append(counter)
                loop(pausingUpTo: .milliseconds(scheduler.pick([100, 1_000]))) { [self] in
                    try await increment(counter, with: $0)
                }
            }
        }
    }

    private func increment(_ counter: Counter, with client: Client) async throws {
        let request: Request = Request("POST \(counter.path)?op=incr")
        let response: Response = try await client.send(request, to: scheduler.pick(cluster.members))
        if response.isSuccess {
            counter.acknowledged += 1
            return try counter.require(response.json["value"]?.wholeNumber)
        }
        try Invariant.response.require(response.isTransient, "\(request) gets \(response)")
        guard response.json["applied"]?.string != "no" else { return }
        counter.unknown += 1
        guard let id = response.headers["parley-request-id"] else { return }
        let cancellation: Response = try await client.send(
            Request("POST \(counter.namespace)/requests/\(id)/cancel"), to: scheduler.pick(cluster.members))
        let outcome: String? = cancellation.json["outcome"]?.string
        guard outcome == "applied" || outcome == "never" else { return }
        scheduler.statistics.count("resolvedWrite")
        counter.unknown -= 1
        if outcome == "applied" { counter.acknowledged += 1 }
    }

    override func verify() async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        for counter in counters {
            let response: Response = try await client.retry(Request("GET \(counter.path)"))
            try counter.require(response.status == 404 ? 0 : Int64(text(response.body)))
        }
    }
}

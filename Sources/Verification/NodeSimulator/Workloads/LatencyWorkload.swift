import JSON
import Primitives
import Simulator

/// Gives each of some nodes a counter and a client that never repeats an increment, so that only the cluster
/// can apply one twice. The clients also write values of several packets.
final class LatencyWorkload: Workload {
    private static let maxLatency: Instant.TimeAmount = .seconds(1)
    private static let maxPause: Instant.TimeAmount = .milliseconds(400)
    private static let value: String = String(repeating: "x", count: 4_000)

    /// From this time, each request must succeed within a second.
    var requiredFrom: Instant = .never
    private let path: String
    private let machines: [Machine]
    private var counts: [String: (acknowledged: Int64, unknown: Int64)] = [:]

    /// `path` is the URL prefix of a namespace.
    init(_ cluster: Cluster, path: String, at machines: [Machine]) {
        self.path = path
        self.machines = machines
        super.init(cluster)
    }

    override func start() {
        for machine in machines {
            loop(pausingUpTo: Self.maxPause) { [self] client in
                try await increment(at: machine, client)
                _ = try await send(Request("PUT \(path)/kv/value", Self.value), to: machine, client)
            }
        }
    }

    override func verify() async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        for machine in machines {
            let response: Response = try await client.require("GET \(key(of: machine))")
            try requireCount(Int64(text(response.body)), of: machine)
        }
    }

    private func key(of machine: Machine) -> String { "\(path)/kv/counter/\(machine.name)" }

    private func increment(at machine: Machine, _ client: Client) async throws {
        let response: Response = try await send(
            Request("POST \(key(of: machine))?op=incr"), to: machine, client)
        if response.isSuccess {
            counts[machine.name, default: (0, 0)].acknowledged += 1
            try requireCount(response.json["value"]?.wholeNumber, of: machine)
        } else if response.json["applied"]?.string != "no" {
            counts[machine.name, default: (0, 0)].unknown += 1
        }
    }

    private func requireCount(_ value: Int64?, of machine: Machine) throws {
        let (acknowledged, unknown) = counts[machine.name] ?? (0, 0)
        try Invariant.exactlyOnce.require(
            value.map((acknowledged...acknowledged + unknown).contains) == true,
            "\(key(of: machine)) is \(value ?? 0) after \(acknowledged) acknowledged increments and "
                + "\(unknown) with an unknown outcome")
    }

    private func send(_ request: Request, to machine: Machine, _ client: Client) async throws -> Response {
        let response: Response = try await client.send(request, to: machine)
        let elapsed: Instant.TimeAmount = scheduler.now - client.sentAt
        try Invariant.availability.require(
            client.sentAt < requiredFrom || response.isSuccess && elapsed <= Self.maxLatency,
            "\(request.line) at \(machine.name) gets \(response) after \(elapsed.milliseconds) ms")
        return response
    }
}

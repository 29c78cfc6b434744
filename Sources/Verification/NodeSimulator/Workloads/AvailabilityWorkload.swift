import JSON
import Primitives
import Simulator

/// Gives each of some nodes a client that never fails over, and requires service while a fault lasts.
final class AvailabilityWorkload: Workload {
    /// A relayed write that is forwarded to the leader crosses six links, perhaps on a new connection.
    private static let maxHops: Int = 10
    private static let maxLatency: Instant.TimeAmount = .seconds(1)
    private static let maxPause: Instant.TimeAmount = .seconds(1)

    private let path: String
    private let machines: [Machine]
    private var requiredFrom: Instant = .never
    private var servedNodes: Set<String> = []

    /// `path` is the URL prefix of a namespace.
    init(_ cluster: Cluster, path: String, at machines: [Machine]) {
        self.machines = machines
        self.path = path
        super.init(cluster)
    }

    override func start() {
        for machine in machines {
            spawn { [self] in try await holdLock(at: machine, $0) }
            loop(pausingUpTo: Self.maxPause) { [self] in try await accessKey(at: machine, $0) }
        }
    }

    func requireService(after delay: Instant.TimeAmount) { requiredFrom = scheduler.now + delay }

    override func verify() async throws {
        try Invariant.availability.require(
            servedNodes.count == machines.count, "only \(servedNodes.sorted()) have served a request")
    }

    private func accessKey(at machine: Machine, _ client: Client) async throws {
        let key: String = "\(path)/kv/\(machine.name)"
        for request in [Request("PUT \(key)", "value"), Request("GET \(key)")] where !isStopping {
            client.timeout = Self.maxLatency + cluster.network.zoneDistance * Self.maxHops
            let response: Response = try await client.send(request, to: machine)
            guard client.sentAt >= requiredFrom, !isStopping else { continue }
            try Invariant.availability.require(
                response.isSuccess, "\(request) at \(machine.name) gets \(response)")
            servedNodes.insert(machine.name)
        }
    }

    private func holdLock(at machine: Machine, _ client: Client) async throws {
        client.node = machine
        let query: String = "ttl=\(RenewedLock.ttlSeconds)s&hold&on_disconnect=revoke"
        let (head, stream) = try await client.open(
            Request("POST \(path)/locks/\(machine.name)/acquire?\(query)"))
        defer { stream.close() }
        try Invariant.response.require(head.isSuccess, "a hold at \(machine.name) gets \(head)")
        while !isStopping {
            let line: JSONValue? = try await stream.nextLine(
                until: scheduler.now + .seconds(RenewedLock.ttlSeconds))
            try Invariant.leaseKept.require(
                line != nil && line?["error"] == nil,
                "the hold at \(machine.name) ends: \(line?["error"]?["detail"]?.string ?? "no renewal")")
        }
    }
}

import JSON
import Primitives
import Simulator

/// Gives each node a client that never fails over, and requires that it is served while a fault lasts.
final class AvailabilityWorkload: Workload {
    /// How long a fault may go undetected.
    private static let detectionTime: Instant.TimeAmount = .seconds(5)
    private static let maxLatency: Instant.TimeAmount = .seconds(1)
    private static let maxPause: Instant.TimeAmount = .seconds(1)

    private let path: String
    private var requiredFrom: Instant = .never
    private var servedNodes: Set<String> = []

    /// `path` is the URL prefix of a namespace.
    init(_ cluster: Cluster, path: String) {
        self.path = path
        super.init(cluster)
    }

    override func start() {
        for machine in cluster.members {
            spawn { [self] in try await holdLock(at: machine, $0) }
            loop(pausingUpTo: Self.maxPause) { [self] in try await accessKey(at: machine, $0) }
        }
    }

    func faultBegan() { requiredFrom = scheduler.now + Self.detectionTime }

    override func verify() async throws {
        try Invariant.availability.require(
            servedNodes.count == cluster.members.count, "only \(servedNodes.sorted()) have served a request")
    }

    private func accessKey(at machine: Machine, _ client: Client) async throws {
        let key: String = "\(path)/kv/\(machine.name)"
        for request in [Request("PUT \(key)", "value"), Request("GET \(key)")] where !isStopping {
            client.timeout = Self.maxLatency
            let response: Response = try await client.send(request, to: machine)
            guard client.sentAt >= requiredFrom, !isStopping else { continue }
            try Invariant.availability.require(
                response.isSuccess, "\(request) at \(machine.name) gets \(response)")
            servedNodes.insert(machine.name)
        }
    }

    private func holdLock(at machine: Machine, _ client: Client) async throws {
        client.node = machine
        let (head, stream) = try await client.open(
            Request("POST \(path)/locks/\(machine.name)/acquire?ttl=\(RenewedLock.ttlSeconds)s&hold"))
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

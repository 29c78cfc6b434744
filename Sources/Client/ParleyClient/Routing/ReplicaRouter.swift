import Curl
import Synchronization

/// Chooses the replica for a request's first attempt. The clients of all namespaces share one.
///
/// A node gets requests only after a probe in the background, so that none waits for an unreachable URL.
final class ReplicaRouter: Sendable {
    private struct Health {
        var isUsable: Bool = false
        var nextProbe: ContinuousClock.Instant = .now
        /// Doubles with each probe, until the node has served a request.
        var delay: Duration = .seconds(1)
    }

    private struct State {
        var table: RouteTable
        var health: [String: Health] = [:]
    }

    private static let probeTimeout: Duration = .seconds(2)
    private static let maxProbeDelay: Duration = .seconds(60)
    private static let maxNodes: Int = 1024

    private let files: ClientFiles
    private let state: Mutex<State>

    init(_ configuration: AsyncParley.Configuration, files: ClientFiles) {
        self.files = files
        let table: RouteTable = RouteTable(
            configuration.endpoints, mode: configuration.routing,
            hasCertificate: configuration.certificateFile != nil)
        state = Mutex(State(table: table))
    }

    /// Returns one of the usable nodes with a replica for this request.
    func node(for request: ParleyRequest, in namespace: NamespaceAddress) -> Endpoint? {
        // A renewal's budget allows for one silent node, so it stays at the one that is known to work.
        guard !request.isRenewal else { return nil }
        var due: [Endpoint] = []
        let usable: [Endpoint] = state.withLock { state in
            if state.health.count >= Self.maxNodes { state.health = [:] }
            return state.table.nodes(for: request.path, in: namespace).filter { node in
                var health: Health = state.health[node.url] ?? Health()
                guard !health.isUsable, health.nextProbe <= .now else { return health.isUsable }
                health.nextProbe = .now + Self.probeTimeout + health.delay
                health.delay = min(health.delay * 2, Self.maxProbeDelay)
                state.health[node.url] = health
                due.append(node)
                return false
            }
        }
        for node in due { Task.detached { await self.probe(node) } }
        return usable.randomElement()
    }

    func learn(from result: TransportResult, at endpoint: Endpoint, in namespace: NamespaceAddress) {
        guard case .answered(let response) = result, response.header("parley-replicas") != nil else { return }
        state.withLock { state in
            _ = state.table.learn(from: endpoint, in: namespace) { response.header($0.description) }
        }
    }

    /// Records the result of an attempt at a chosen node. An error that the endpoints might not repeat
    /// becomes a failure, so that the request goes on to them.
    func review(_ result: TransportResult, from node: Endpoint) -> TransportResult {
        var result: TransportResult = result
        if case .answered(let response) = result, response.mayBeMisrouted {
            result = .failed(reason: "\(Problem(response))", mayHaveArrived: !response.isRefusal)
        }
        let hasFailed: Bool = if case .failed = result { true } else { false }
        state.withLock { state in
            guard var health = state.health[node.url], health.isUsable else { return }
            if hasFailed {
                (health.isUsable, health.nextProbe) = (false, .now + health.delay)
            } else {
                health.delay = .seconds(1)
            }
            state.health[node.url] = health
        }
        return result
    }

    private func probe(_ node: Endpoint) async {
        let response: ParleyResponse? = try? await HTTPExchange(
            .readinessProbe, to: node.with(token: nil), files: files
        ).readAll(idleTimeout: Self.probeTimeout, until: .now + Self.probeTimeout)
        if response?.isFromReadyNode == true { state.withLock { $0.health[node.url]?.isUsable = true } }
    }
}

extension ParleyRequest {
    package static var readinessProbe: ParleyRequest { ParleyRequest("GET", "/readyz") }
}

extension ParleyResponse {
    /// For the response to a ``ParleyRequest/readinessProbe``.
    package var isFromReadyNode: Bool { status == 200 && header("parley-node") != nil }

    /// Whether the response may come from a failing node, or from a server outside the client's cluster.
    fileprivate var mayBeMisrouted: Bool {
        guard header("parley-node") != nil else { return true }
        switch status {
        case 403: return Problem(self).code != "permission_denied"
        case 404: return Problem(self).code == "namespace_not_found"
        default: return [401, 408, 421].contains(status) || (500...504).contains(status)
        }
    }
}

import API
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Serves `GET /ns?health` from the summaries that the nodes keep, so it wakes no quiescent group.
final class ShardStatusHandler: EnvironmentAccess {
    private static let pollInterval: Instant.TimeAmount = .milliseconds(20)
    /// `ParleyClient` gives each of three endpoints a third of its 5 s.
    private static let timeout: Instant.TimeAmount = .milliseconds(1_200)
    private static let maxPending: Int = 64

    private struct Pending {
        let query: NamespaceQuery
        let namespaces: [[Namespace]]
        let nodes: Set<NodeID>
        let traits: RequestTraits
        let handle: RequestHandle
        let arrivedAt: Instant
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let responder: Responder
    private let permissions: PermissionChecker
    private let transport: any ClientTransport
    private let survey: ReplicaSurvey
    private var pending: [Pending] = []
    private(set) var deadline: Instant = .never

    init(root: RootReplica, responder: Responder, permissions: PermissionChecker, survey: ReplicaSurvey) {
        self.responder = responder
        self.permissions = permissions
        transport = responder.transport
        environment = root.environment
        self.root = root
        self.survey = survey
    }

    func serve(_ query: NamespaceQuery, _ traits: RequestTraits, on handle: RequestHandle) {
        guard pending.count < Self.maxPending else {
            return responder.reject(
                handle, .overloaded, traits,
                detail: "too many queries for the health of shards are in progress")
        }
        let namespaces: [[Namespace]] = query.namespaces(
            in: permissions.visibleKeyspace(on: handle))
        let nodes: Set<NodeID> = Set(namespaces.joined().flatMap(\.replicas).map(\.node))
        pending.append(
            Pending(
                query: query, namespaces: namespaces, nodes: nodes, traits: traits, handle: handle,
                arrivedAt: now))
        deadline = .zero
    }

    func advance() {
        guard deadline <= now else { return }
        pending = pending.filter { transport.isWaiting($0.handle) && !finish($0) }
        deadline = pending.isEmpty ? .never : now + Self.pollInterval
    }

    private func finish(_ request: Pending) -> Bool {
        let nodes: [NodeID: NodeObservation] = survey.observe(request.nodes, since: request.arrivedAt)
        guard !nodes.values.contains(.silent) || now - request.arrivedAt >= Self.timeout else { return false }
        var statuses: [GroupID: ShardStatus] = [:]
        for shard in request.namespaces.joined() { statuses[shard.group] = Self.status(of: shard, nodes) }
        responder.send(
            request.handle,
            responder.api.render(
                request.query, request.namespaces, statuses: statuses,
                in: permissions.visibleKeyspace(on: request.handle),
                traits: request.traits, context: root.core.responseContext()))
        return true
    }

    private static func status(of shard: Namespace, _ nodes: [NodeID: NodeObservation]) -> ShardStatus {
        let reports: [ReplicaReport] = shard.replicas.compactMap { nodes[$0.node]?.report }
        let voting: Int = reports.count { $0[shard.group].state == .voting }
        let replicas: [ReplicaActivity] = reports.compactMap {
            $0.activities.first { $0.group == shard.group }
        }
        let leader: NodeID? = replicas.filter { $0.leader != nil }.max { $0.term < $1.term }?.leader
        var status: ShardStatus = ShardStatus()
        status.bytes = replicas.map(\.bytes).max() ?? 0
        status.requestsPerSecond = replicas.reduce(0) { $0 + $1.requestsPerSecond }
        guard shard.servesClients, voting * 2 > shard.voters.count else { return status }
        status.availability = voting >= shard.replicaCount ? .available : .degraded
        status.leader = shard.replicas.first { $0.id == leader }?.nodeName
        return status
    }
}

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
        /// The entries that the moving shards will have.
        let arrivals: [ShardID: Namespace]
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
        var arrivals: [ShardID: Namespace] = [:]
        for shard in namespaces.joined() {
            guard let carrier = shard.residence.destination.flatMap({ root.core.keyspace.carrier($0) }) else {
                continue
            }
            arrivals[shard.shardID] = shard.arrived(in: carrier)
        }
        let nodes: Set<NodeID> = Set(
            (Array(namespaces.joined()) + arrivals.values).flatMap(\.replicas).map(\.node))
        pending.append(
            Pending(
                query: query, namespaces: namespaces, arrivals: arrivals, nodes: nodes, traits: traits,
                handle: handle,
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
        var statuses: [ShardID: ShardStatus] = [:]
        for shard in request.namespaces.joined() {
            statuses[shard.shardID] = ShardStatus(of: shard, arriving: request.arrivals[shard.shardID], nodes)
        }
        responder.send(
            request.handle,
            responder.api.render(
                request.query, request.namespaces, statuses: statuses,
                in: permissions.visibleKeyspace(on: request.handle),
                traits: request.traits, context: root.core.responseContext()))
        return true
    }
}

extension ShardStatus {
    /// `arriving` is the entry that a moving shard will have. It counts once the source has sealed it.
    init(of shard: Namespace, arriving: Namespace?, _ nodes: [NodeID: NodeObservation]) {
        let reports: [ReplicaReport] = shard.replicas.compactMap { nodes[$0.node]?.report }
        let all: [ReplicaActivity] = reports.flatMap { report in
            report.activities.filter { $0.group == shard.group || $0.group == shard.shardID }
        }
        let copies: [ReplicaActivity] = all.filter { $0.group == shard.shardID }
        if let arriving, copies.isEmpty, reports.contains(where: { $0[shard.group].state == .voting }) {
            self.init(of: arriving, arriving: nil, nodes)
            return
        }
        self.init()
        bytes = copies.map(\.bytes).max() ?? 0
        requestsPerSecond = copies.reduce(0) { $0 + $1.requestsPerSecond }
        let voting: Int = reports.count { $0[shard.group].state == .voting }
        guard shard.servesClients, voting * 2 > shard.voters.count else { return }
        availability = voting >= shard.replicaCount ? .available : .degraded
        let latest: ReplicaActivity? = all.filter { $0.group == shard.group && $0.leader != nil }
            .max { $0.term < $1.term }
        leader = shard.replicas.first { $0.id == latest?.leader }?.nodeName
    }
}

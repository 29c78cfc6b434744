import API
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Collects the input of `CatalogueFreshness` and `StartupReadiness` from a node's start until it is ready.
final class StartupMonitor: EnvironmentAccess {
    /// The checks are a twentieth of the uptime apart, within these bounds.
    private static let intervals: ClosedRange<Int> = 25...1_000
    private static let checksPerUptime: Int = 20
    /// How long every peer counts as running, because its name may not be resolved yet.
    private static let resolveTime: Instant.TimeAmount = .seconds(1)
    /// How long a new member waits for its first report, which may assign it replicas.
    private static let reportTimeout: Instant.TimeAmount = .seconds(30)
    /// How long a node that is not ready delays the grace period of leases.
    private static let maxGraceDelay: Instant.TimeAmount = .seconds(45)
    private static let logInterval: Instant.TimeAmount = .seconds(30)
    private static let maxLoggedGroups: Int = 8

    private enum ReadIndex { case idle, pending, confirmed(Instant) }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let survey: ReplicaSurvey
    private let connections: PeerConnections
    private var readIndex: ReadIndex = .idle
    private var readiness: StartupReadiness?
    private var callers: Set<NodeID> = []
    /// The time of the first check. Opening the replicas before it can take long.
    private var startedAt: Instant?
    private var nextLog: Instant = .never
    private(set) var deadline: Instant = .zero
    var onReady: () -> Void = {}

    init(root: RootReplica, survey: ReplicaSurvey, connections: PeerConnections) {
        environment = root.environment
        self.root = root
        self.survey = survey
        self.connections = connections
        root.servesClients = false
    }

    /// The checks for `/readyz`. They name no namespace, because the probe is public.
    var checks: [NodeStatus.Check] {
        // Without a leader, other checks fail and name the cause.
        var hasReplicas: Bool = root.core.leaderHint == nil
        var reason: String = "this node has not learned yet which replicas it hosts"
        if let readiness {
            hasReplicas = readiness.pendingGroups.isEmpty
            reason = "replicas that have yet to catch up and vote: \(readiness.pendingGroups.count)"
        }
        let peers: [NodeID] = readiness?.isReady == true ? [] : readiness?.pendingPeers ?? []
        return [
            .init(name: "replicas", probes: [.readyz], isPassing: hasReplicas, reason: reason),
            .init(name: "peers", probes: [.readyz], isPassing: peers.isEmpty, reason: describe(peers)),
        ]
    }

    /// Runs after the node's replicas have been reconciled with the catalogue.
    func advance() {
        guard deadline <= now else { return }
        if startedAt == nil {
            startedAt = now
            nextLog = now + Self.logInterval
            root.freshness = CatalogueFreshness(at: now)
        }
        let uptime: Instant.TimeAmount = now - (startedAt ?? now)
        let interval: Int = Int(uptime.milliseconds) / Self.checksPerUptime
        deadline =
            now + .milliseconds(min(max(interval, Self.intervals.lowerBound), Self.intervals.upperBound))
        // Without the root group a node is never ready, but it serves namespaces.
        if uptime >= Self.maxGraceDelay || root.freshness.isUsable && !root.freshness.isConfirmed {
            root.servesClients = true
        }
        guard !environment.isStopping, root.core.outOfService == nil, root.core.isServing else { return }
        let hosted: [GroupID] = survey.namespaces(on: memberList.localID).map(\.group)
        guard !root.core.isRemoved else { return root.freshness.recordRemoval(hosted: hosted) }
        let groups: [GroupLayout] = survey.layouts(including: memberList.localID)
        let nodes: [NodeID: NodeObservation] = observe(
            Set(groups.flatMap(\.nodes) + survey.rootLayout.voters), isResolving: uptime < Self.resolveTime)
        guard case .confirmed(let confirmedAt) = readIndex else {
            root.freshness.update(
                root: survey.rootLayout, local: survey.rootHealth,
                hasLeader: root.core.leaderHint != nil, hosted: hosted, nodes: nodes, at: now)
            return requestReadIndex()
        }
        root.freshness.confirm()
        if awaitsFirstReport, now - confirmedAt < Self.reportTimeout { return }
        var readiness: StartupReadiness = readiness ?? StartupReadiness(localID: memberList.localID, at: now)
        readiness.update(groups: groups, nodes: nodes, callers: callers, at: now)
        self.readiness = readiness
        log(readiness)
        guard readiness.isReady else { return }
        survey.isReady = !readiness.isLastResort
        deadline = .never
        root.servesClients = true
        onReady()
    }

    private var awaitsFirstReport: Bool {
        root.core.keyspace.memberList.version > 0
            && root.core.keyspace.capacity(of: memberList.localID) == nil
    }

    private func requestReadIndex() {
        guard case .idle = readIndex, root.core.leaderHint != nil, root.core.currentAsOf != nil
        else { return }
        readIndex = .pending
        root.catchUp { [weak self] failure in
            guard let self else { return }
            readIndex = failure == nil ? .confirmed(now) : .idle
            if failure == nil { deadline = .zero }
        }
    }

    /// Queries the peers again, and returns what is known about them and this node.
    private func observe(_ peers: Set<NodeID>, isResolving: Bool) -> [NodeID: NodeObservation] {
        for (index, link) in root.core.node.links.enumerated() where connections.hasCalled(link: index) {
            callers.insert(link.id)
        }
        let unreachable: Set<NodeID> = root.replica.health.unreachable
        var nodes: [NodeID: NodeObservation] = [memberList.localID: .report(survey.localReport)]
        for peer in peers where peer != memberList.localID && memberList.member(peer) != nil {
            // Idle groups stay quiescent while the root group has no leader.
            survey.query(
                peer, at: root.core.leaderHint == nil ? ReplicaSurvey.path : ReplicaSurvey.startupPath)
            let last: NodeObservation = survey.results[peer]?.observation ?? .silent
            let mayBeRunning: Bool =
                !survey.excludedPeers.contains(peer) && (isResolving || !unreachable.contains(peer))
            nodes[peer] = last == .down && mayBeRunning ? .silent : last
            // Its requests will never succeed.
            if survey.isOlder(peer) { nodes[peer] = .down }
        }
        return nodes
    }

    private func log(_ readiness: StartupReadiness) {
        guard readiness.isReady || nextLog <= now else { return }
        nextLog = now + Self.logInterval
        let groups: [GroupLayout] = readiness.isReady ? readiness.skippedGroups : readiness.pendingGroups
        let subject: String = readiness.isReady ? "this node is ready, although" : "this node is not ready:"
        if !groups.isEmpty {
            let names: String = groups.prefix(Self.maxLoggedGroups).map(\.name).joined(separator: ", ")
            let rest: String = groups.count > Self.maxLoggedGroups ? " and others" : ""
            report(
                .warning("\(subject) it has no voting, current replica of \(names)\(rest); run parley doctor")
            )
        }
        if !readiness.pendingPeers.isEmpty {
            report(.warning("\(subject) \(describe(readiness.pendingPeers))"))
        }
    }

    private func describe(_ peers: [NodeID]) -> String {
        "requests between this node and \(peers.map(name(of:)).joined(separator: ", ")) have not "
            + "succeeded in both directions; check DNS and firewalls"
    }
}

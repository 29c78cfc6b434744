package import API
import Admission
import Consensus
import NodeServices
import NodeSettings
package import Primitives
import Replication
import Store

/// Builds the node's status as plain values, for `/state`, `/cluster`, `/members`, `/raft` and the probes.
package final class StatusReporter: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let node: any ProcessView
    private let gate: ConnectionGate
    private let faultControl: FaultControl?
    private let health: MemberHealth
    private let quorum: QuorumMonitor
    private let clocks: ClockService
    private let formatLevels: FormatLevelManager
    private let resources: ResourceLimitEnforcer
    private let serviceState: OutOfServiceHandler
    /// Returns the readiness checks that concern the whole node. Only the root replica has them.
    package var startupChecks: () -> [NodeStatus.Check] = { [] }
    /// Returns the members that gossip has declared dead or departed.
    package var departedMembers: () -> Set<NodeID> = { [] }
    package lazy var securityWarnings: () -> [String] = { [gate] in gate.securityWarnings }

    /// The sources of the node's part of the status.
    struct Process {
        let node: any ProcessView
        let gate: ConnectionGate
        let clocks: ClockService
        let faultControl: FaultControl?
    }

    /// The sources of what it says about the other replicas.
    struct Peers {
        let health: MemberHealth
        let quorum: QuorumMonitor
        let formatLevels: FormatLevelManager
    }

    init(
        core: ReplicaCore, metrics: NodeMetrics, resources: ResourceLimitEnforcer,
        serviceState: OutOfServiceHandler, process: Process, peers: Peers
    ) {
        environment = core.environment
        self.core = core
        self.metrics = metrics
        node = process.node
        gate = process.gate
        faultControl = process.faultControl
        health = peers.health
        quorum = peers.quorum
        clocks = process.clocks
        formatLevels = peers.formatLevels
        self.resources = resources
        self.serviceState = serviceState
    }

    package func status() -> NodeStatus {
        let copies = health.refresh()
        var laggingNodes = health.laggingNodes
        if isPlanted(.behindPassesForWell) { laggingNodes = [] }
        var status = NodeView(
            node: core.node, keyspace: core.keyspace, configuration: configuration, memberList: memberList,
            leaderHint: core.leaderHint,
            now: now,
            isClockWrong: clocks.wallClock.isWrong, isStopping: environment.isStopping,
            missingVote: core.missingVote,
            isRemoved: core.isRemoved,
            shortage: resources.shortage, copies: copies,
            late: laggingNodes, gone: departedMembers()
        ).status(
            leaderSince: core.leaderSince, startedAt: environment.startedAt, logBytes: metrics.logBytes,
            inboxDepth: node.inboxUsage.depth,
            faults: faultControl?.status(memberList, at: now, wall: wall))
        status.quorumFailure = quorum.failureReason
        for (index, check) in status.checks.enumerated() where !check.isPassing {
            guard ["leader", "current"].contains(check.name), let reason = status.quorumFailure else {
                continue
            }
            status.checks[index].reason += "; \(reason)"
        }
        status.memoryBytes = resources.usedMemory
        status.checks.insert(serviceState.readinessCheck, at: 1)
        status.checks += startupChecks()
        if gate.awaitsAuthentication, !core.keyspace.access.isEnabled {
            status.checks.append(
                .init(
                    name: "auth", probes: [.readyz], isPassing: false, reason: AdmissionControl.closedReason))
        }
        status.memoryLimit = environment.memoryBudget.limit
        status.membersBlockingUpgrade = formatLevels.blockingMembers
        status.warnings = securityWarnings()
        for (index, link) in core.node.links.enumerated() {
            guard let member = status.members.firstIndex(where: { $0.id == link.id }) else { continue }
            status.members[member].version = formatLevels.levels[index]?.version
        }
        return status
    }

    /// Why this node's state may be stale, taken from the first relevant `/readyz` check that fails; nil if
    /// none does.
    var reasonNotCurrent: String? {
        let unrelated: [String] = ["disk", "vote", "draining", "replicas", "peers"]
        return status().checks.first {
            !$0.isPassing && $0.probes.contains(.readyz) && !unrelated.contains($0.name)
        }?.reason
    }
}

/// A copy of the event loop's state, for status requests. The fields are copied once, because code that read
/// them all directly from noncopyable values took minutes to compile.
private struct NodeView {
    let node: RaftNode
    /// The store that the status describes.
    let keyspace: Keyspace
    let configuration: NodeConfiguration
    let memberList: MemberList
    let leaderHint: ResponseContext.Leader?
    let now: Instant
    let isClockWrong: Bool
    let isStopping: Bool
    /// Why the node has no vote; nil if it has one.
    let missingVote: String?
    /// Whether the node was removed from the cluster.
    let isRemoved: Bool
    /// Why writes that add data are rejected; nil if they are accepted.
    let shortage: ResourcePressure?
    let copies: ReplicaLagMonitor
    /// The nodes that are lagging or have no vote.
    let late: Set<NodeID>
    /// The nodes that gossip has declared dead or departed.
    let gone: Set<NodeID>

    func status(
        leaderSince: WallTime?, startedAt: Instant, logBytes: Int, inboxDepth: Int,
        faults: FaultStatus?
    ) -> NodeStatus {
        let raft = node.replica.raft
        var status = NodeStatus()
        status.id = memberList.localID
        status.clusterID = memberList.cluster
        status.historyID = keyspace.historyID
        status.level = keyspace.agreedLevel
        status.role = role(raft.role)
        status.term = raft.term
        status.votedFor = raft.vote.flatMap { memberList.member($0)?.name }
        status.leader = leaderHint
        status.leaderSince = leaderSince
        status.uptime = now - startedAt
        status.commitIndex = raft.commit
        status.appliedIndex = node.replica.keyspace.appliedIndex
        status.lastIndex = raft.lastIndex
        status.firstIndex = raft.firstIndex
        status.durableIndex = raft.durableIndex
        status.checkpointIndex = node.replica.checkpoint.position.index
        status.revision = keyspace.revision
        status.compactRevision = keyspace.compactRevision
        status.keyCount = keyspace.count
        status.logicalBytes = keyspace.logicalBytes
        status.logBytes = logBytes
        status.lag = node.replica.isReady ? .zero : now - (node.replica.currentAsOf ?? startedAt)
        status.isLowOnDiskSpace = node.replica.isShortOfSpace
        status.isShuttingDown = isStopping
        status.heartbeatInterval = configuration.heartbeat
        status.minElectionTimeout = configuration.electionTimeout
        status.maxElectionTimeout = configuration.electionTimeout * 2
        status.deadlineIn = raft.deadline == .never ? nil : raft.deadline - now
        status.transferTarget = raft.transferTarget.flatMap { memberList.member($0)?.name }
        status.voters = names(raft.configuration.voters)
        status.outgoingVoters = names(raft.configuration.outgoing)
        status.learners = names(raft.configuration.learners)
        status.members = members()
        status.links = node.links.map { view(of: $0) }
        status.inboxDepth = inboxDepth
        status.checks = checks()
        status.faults = faults
        return status
    }

    private func names(_ nodes: [NodeID]) -> [String] { nodes.map { memberList.member($0)?.name ?? "\($0)" } }

    private func role(_ role: Role) -> NodeStatus.Role {
        switch role {
        case .leader: .leader
        case .candidate, .preCandidate: .candidate
        case .follower:
            missingVote == nil && node.replica.raft.configuration.isVoter(memberList.localID)
                ? .follower : .learner
        }
    }

    private func members() -> [NodeStatus.Member] {
        let progress = node.replica.raft.peers
        let agreed = node.replica.keyspace.memberList.all
        return memberList.members.map { known in
            var member = NodeStatus.Member(
                name: known.name, id: known.id, url: known.clientURL, peerURL: known.url)
            member.etcdURL = node.replica.keyspace.etcdURL(of: known.id)
            member.role = node.replica.raft.configuration.isVoter(known.id) ? .voter : .learner
            let wanted = agreed.first { $0.id == known.id }?.role.targetRoleName
            if wanted != member.role.rawValue { member.targetRole = wanted }
            if known.name == leaderHint?.name {
                member.state = .leader
            } else if member.role == .learner {
                member.state = .learner
            }
            if known.id == memberList.localID {
                member.state = role(node.replica.raft.role)
                member.version = parleyVersion
                member.lastContact = .zero
                member.isBehind = !isFresh || late.contains(known.id)
                if node.replica.raft.role == .leader {
                    member.matchIndex = node.replica.raft.durableIndex
                    member.nextIndex = node.replica.raft.lastIndex.next
                    member.lagEntries = 0
                }
                return member
            }
            member.isBehind = late.contains(known.id)
            if let index = node.linkIndex(known.id) {
                member.roundTrip = node.links[index].roundTrip
                member.lastContact = node.links[index].lastContact.map { now - $0 }
                member.alive = aliveness(of: node.links[index])
            }
            if let view = progress.first(where: { $0.id == known.id }), node.replica.raft.role == .leader {
                member.matchIndex = view.match
                member.nextIndex = view.next
                member.lag = copies.age(of: view, commit: node.replica.raft.commit, now: now)
                member.lagEntries = node.replica.raft.lastIndex.rawValue &- view.match.rawValue
            }
            return member
        }
    }

    /// Returns a peer's liveness: suspect after two election timeouts of silence, and dead after six.
    /// Followers rarely contact each other, so they judge each other by failed requests and by gossip.
    private func aliveness(of link: PeerLink) -> NodeStatus.Member.Liveness {
        let hasContact = node.replica.raft.role == .leader || memberList.name(of: link.id) == leaderHint?.name
        let isFailing = link.isFailing || gone.contains(link.id)
        guard hasContact || isFailing else { return .alive }
        guard let lastHeard = link.lastContact else { return isFailing ? .dead : .suspect }
        let silence = now - lastHeard
        if silence > configuration.electionTimeout * 6 { return .dead }
        return silence > configuration.electionTimeout * 2 ? .suspect : .alive
    }

    private func view(of link: PeerLink) -> NodeStatus.Peer {
        var view = NodeStatus.Peer(name: memberList.name(of: link.id), state: link.isFailing ? "down" : "up")
        view.roundTrip = link.roundTrip
        view.sent = link.sent
        view.received = link.received
        view.failed = link.failures
        view.dropped = link.dropped
        view.queued = link.outbox.count
        return view
    }

    /// When the node was last known to be up to date with the leader.
    private var current: Instant? { node.replica.isReady ? now : node.replica.currentAsOf }
    private var isFresh: Bool {
        node.replica.raft.isQuiescent
            || current.map { now - $0 <= configuration.electionTimeout * 4 } ?? false
    }

    private func checks() -> [NodeStatus.Check] {
        let behind = node.replica.raft.commit.rawValue - node.replica.keyspace.appliedIndex.rawValue
        // If the whole cluster is out of space, clients still need a node for reads, renewals and deletions.
        let isOnlyThisDiskFull: Bool = node.replica.isShortOfSpace && shortage == nil
        return [
            .init(name: "loop", probes: [.livez, .readyz, .startupz], isPassing: true),
            .init(
                name: "disk", probes: [.readyz],
                isPassing: !isOnlyThisDiskFull && !node.replica.isStalled,
                reason: node.replica.isStalled ? "the disk is not responding" : "the disk is full"),
            .init(
                name: "memory", probes: [], isPassing: shortage?.kind != .memory,
                reason: shortage?.message(in: configuration.namespace) ?? "there is enough memory"),
            .init(
                name: "member", probes: [.readyz], isPassing: !isRemoved,
                reason: "it was removed from the cluster"),
            .init(
                name: "vote", probes: [.readyz], isPassing: missingVote == nil,
                reason: missingVote ?? "this node may vote"),
            .init(
                name: "leader", probes: [.readyz, .startupz], isPassing: leaderHint != nil,
                reason: "no leader is known"),
            .init(
                name: "current", probes: [.readyz, .startupz], isPassing: isFresh,
                reason: current.map {
                    "this node was last known to be up to date \((now - $0).milliseconds) ms ago"
                }
                    ?? "this node has not been confirmed as up to date since it started"),
            .init(
                name: "history", probes: [.readyz],
                isPassing: !node.replica.keyspace.history.isPendingRestore,
                reason: "the restored cluster has not committed its identity yet"),
            .init(
                name: "applied", probes: [.readyz], isPassing: behind < 10_000,
                reason: "\(behind) committed entries are not applied"),
            .init(
                name: "clock", probes: [], isPassing: !isClockWrong,
                reason: "this machine's clock is far from the time that a majority of nodes agree on"),
            .init(
                name: "draining", probes: [.readyz], isPassing: !isStopping, reason: "the node is stopping"),
        ]
    }
}

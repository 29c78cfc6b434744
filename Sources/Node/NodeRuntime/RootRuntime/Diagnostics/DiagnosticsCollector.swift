import API
import Admission
import Consensus
import Diagnostics
import Messaging
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store
import Text

/// Gathers the measurements that `parley doctor` evaluates, and tracks how some of them change over time.
final class DiagnosticsCollector: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let gate: ConnectionGate
    private let doctor: Doctor
    private let metrics: NodeMetrics
    private let trail: TransitionLog
    private let datagrams: DatagramTransport
    private let faultControl: FaultControl?
    private let health: MemberHealth
    private let sources: Sources
    private let calls: NodeScheduler
    private let auditFile: AuditFile?
    var namespaceChecks: () -> [any DiagnosticCheck] = { [] }
    var issuerChecks: () -> [any DiagnosticCheck] = { [] }
    var namespaceRejections: () -> [String: Int] = { [:] }
    /// Measurements that other components own.
    struct Sources {
        /// Memory, disk, descriptors, clock, certificates and backups.
        var process: () -> [any DiagnosticCheck]
        /// Service state and consistency.
        var replica: () -> [any DiagnosticCheck]
        var watchers: () -> (behind: Int, open: Int)
        var rejectedConnections: () -> UInt64
        /// Returns the software version of the peer at this index in the node's links.
        var peerVersion: (Int) -> String?
    }

    /// The components that have watched the root replica.
    struct Observers {
        let doctor: Doctor
        let metrics: NodeMetrics
        let trail: TransitionLog
        let health: MemberHealth
    }

    /// The node's own parts that are checked.
    struct Process {
        let gate: ConnectionGate
        let datagrams: DatagramTransport
        let faultControl: FaultControl?
        let scheduler: NodeScheduler
        let auditFile: AuditFile?
    }

    init(core: ReplicaCore, sources: Sources, observers: Observers, process: Process) {
        environment = core.environment
        self.core = core
        gate = process.gate
        doctor = observers.doctor
        metrics = observers.metrics
        trail = observers.trail
        datagrams = process.datagrams
        faultControl = process.faultControl
        health = observers.health
        calls = process.scheduler
        auditFile = process.auditFile
        self.sources = sources
    }

    /// Identifies this node in the diagnostic findings that it reports.
    var reportingNode: ReportingNode {
        ReportingNode(node: configuration.name, url: memberList.localMember.clientURL, time: wall)
    }

    private var exposureChecks: [any DiagnosticCheck] {
        guard let effect = gate.exposure else { return [] }
        return [ExposureStats(addresses: gate.exposedAddresses, effect)]
    }

    private var dnsChecks: [any DiagnosticCheck] {
        guard let port = configuration.dnsPort, !port.namesPublicServices, core.requiresCredentials else {
            return []
        }
        return [UnpublishedDNSStats(address: port.listen)]
    }

    /// Returns the findings about this node and the replicated state. The result is cached briefly, so
    /// repeated requests are cheap.
    func diagnose() -> NodeFindings {
        if let diagnosis = doctor.diagnosis, now < diagnosis.until { return diagnosis.found }

        let stats: [any DiagnosticCheck] =
            sources.process() + clusterStats() + linkStats() + sources.replica() + namespaceChecks()
            + dnsChecks + exposureChecks + issuerChecks()
        let shared = ReplicatedStateChecks(keyspace: core.keyspace, time: wall)
        let found = NodeFindings(
            local: stats.flatMap { $0.findings(by: reportingNode) },
            shared: shared.all(trail.newest(TransitionLog.capacity, of: .task)) { [doctor, now] in
                doctor.growth(of: $0, at: now)
            }.map { permission, stats in (permission, stats.findings(by: reportingNode)) })
        doctor.diagnosis = (found, now + .milliseconds(500))
        return found
    }

    /// Checks of clients, leadership and replicas.
    private func clusterStats() -> [any DiagnosticCheck] {
        let times = trail.newest(TransitionLog.capacity, of: .raft).filter {
            wall.milliseconds - $0.time.milliseconds < LeaderStats.window.milliseconds
        }
        let causes = times.map(\.cause).filter(LeaderStats.reasons.contains)
        var stats: [any DiagnosticCheck] = [
            RejectionStats(
                counts: doctor.recentRejections(at: now).merging(namespaceRejections(), uniquingKeysWith: +)),
            AuditLogStats(lost: doctor.recentAuditLosses(at: now)),
            WatcherStats(
                behind: sources.watchers().behind, open: sources.watchers().open,
                for: doctor.watchersBehindSince.map { now - $0 } ?? .zero),
            LeaderStats(
                changes: doctor.leaderChanges.map { now - $0 },
                causes: Dictionary(grouping: causes) { $0 }.mapValues(\.count)),
        ]
        if let episode = calls.load.overload { stats.append(overloadStats(episode)) }
        if let healthChecks = doctor.healthChecks { stats.append(healthChecks) }
        if let missingVote = core.missingVote { stats.append(ReplicaStats.withoutVote(missingVote)) }
        if let active = faultControl?.table.faults, !active.isEmpty {
            stats.append(FaultStats(active.map { memberList.describe($0.fault.kind) }))
        }
        return stats + lagStats()
    }

    private func overloadStats(_ episode: LoadMonitor.Episode) -> OverloadStats {
        let namespace: String = episode.source.namespace
        var stats: OverloadStats =
            switch episode.source.source {
            case .user(let name): OverloadStats(namespace: namespace, user: name, address: nil)
            case .address(let address): OverloadStats(namespace: namespace, user: nil, address: address)
            }
        stats.prefix = episode.prefix.map { String(decoding: $0, as: UTF8.self) }
        stats.rejected = episode.rejected
        stats.longestWait = episode.longestWait
        let all: [String: RateLimits] = core.keyspace.access.limits
        var current: RateLimits? = all[RateLimits.defaultUser]
        if case .user(let name) = episode.source.source { current = all[name] ?? current }
        stats.limits = [
            ("requests", min(episode.suggestedRate, current?.requests ?? .max)), ("bytes", current?.bytes),
            ("connections", current?.connections), ("watches", current?.watches),
            ("waiters", current?.waiters),
        ]
        stats.age = now - episode.start
        return stats
    }

    /// Returns checks for the lagging replicas. Only the leader reports them, and not right after its
    /// election.
    private func lagStats() -> [any DiagnosticCheck] {
        let raft = core.raft
        guard raft.role == .leader, let leaderSince = core.leaderSince,
            wall.milliseconds - leaderSince.milliseconds > 3_000
        else { return [] }
        let copies = health.refresh()
        return raft.peers.filter { copies.lagging.contains($0.id) }.map { peer in
            // A new leader starts with a match index of zero, whatever the peer's log contains.
            if peer.match == .zero, peer.state != .snapshot {
                return ReplicaStats.unacknowledged(peer: name(of: peer.id))
            }
            return ReplicaStats.behind(
                peer: name(of: peer.id), entries: Int(raft.lastIndex.rawValue &- peer.match.rawValue),
                copies.age(of: peer, commit: raft.commit, now: now))
        }
    }

    /// Checks of the links to the peers and of their DNS lookups.
    private func linkStats() -> [any DiagnosticCheck] {
        let view = datagrams.membership.view(at: now)
        var stats: [any DiagnosticCheck] = doctor.lookups.filter { memberList.member($0.key) != nil }.map(
            \.value)
        // An overloaded node is late because it is busy, not because it was paused.
        if let pause = doctor.pause, calls.load.overload == nil {
            stats.append(PauseStats(length: pause.length, ended: now - pause.ended))
        }
        if let delays = doctor.progress.starvation {
            stats.append(StarvationStats(delays: delays.count, total: delays.duration))
        }
        for member in view.members {
            guard let peer = memberList.member(member.id) else { continue }
            let bandwidth = core.node.linkIndex(member.id).flatMap {
                core.node.links[$0].lowBandwidthEstimate(at: now)
            }
            stats.append(
                LinkStats(
                    to: peer.name, at: URLParts(peer.url)?.host ?? peer.url,
                    blocked: member.cut ?? heartbeatLoss(to: member),
                    roundTrip: doctor.roundTrip(to: member.id),
                    bytesPerSecond: bandwidth, fastestRoundTrip: doctor.fastestRoundTrips[member.id] ?? .zero)
            )
        }
        return stats
    }

    /// A leader notices a cut link long before gossip does, which probes only one member in each period.
    private func heartbeatLoss(to member: MemberView) -> LinkStats.BlockedDirection? {
        // Gossip uses small datagrams, which a blocked TCP port or a wrong MTU does not affect.
        if member.state == .alive, core.node.unreachedPeers.contains(member.id) { return .outbound }
        let threshold: Instant.TimeAmount = .seconds(5)
        guard core.isLeader, member.state == .alive, member.reachability != .none,
            let link = core.node.links.first(where: { $0.id == member.id }), link.isFailing,
            let lastContact = link.lastContact, now - lastContact > threshold
        else { return nil }
        return member.lastHeard.map { now - $0 < threshold } == true ? .outbound : .inbound
    }

    /// Returns the members' status, based on their responses to the health query.
    func memberStats(
        _ responses: [NodeID: (answer: MembershipStats.QueryResult, report: Report?)], hasVote: Bool
    ) -> MembershipStats {
        let voters = core.raft.configuration.voters
        let view = datagrams.membership.view(at: now)
        var stats = MembershipStats()
        stats.voters = voters.count
        stats.hasVote = hasVote && voters.contains(memberList.localID)
        stats.leader = core.leaderHint?.name
        stats.leaderless = doctor.leaderlessSince.map { now - $0 } ?? .zero
        stats.version = parleyVersion
        stats.peers = memberList.peers.map { known in
            var peer = MembershipStats.Peer(name: known.name, url: known.url)
            let (response, report) = responses[known.id] ?? (.none, nil)
            let lacksVote = report?.findings.contains { $0.code == Finding.Code.noVote.rawValue } ?? false
            peer.queryResult = response
            peer.hasClusterKey = report?.hasClusterKey
            peer.hasVote = voters.contains(known.id) && !lacksVote
            let index = core.node.linkIndex(known.id)
            let member = view.members.first { $0.id == known.id }
            let lastHeard = [index.flatMap { core.node.links[$0].lastContact }, member?.lastHeard].compactMap
            { $0 }
            .max()
            peer.silence = lastHeard.map { now - $0 }
            peer.isReachableByOthers = member?.reachability == .indirect
            if member?.reachability == Reachability.none {
                peer.lostDatagrams =
                    now - (member?.lastHeard ?? datagrams.addedAt[known.id] ?? environment.startedAt)
            }
            peer.version = index.flatMap { sources.peerVersion($0) }
            return peer
        }
        return stats
    }

    /// Samples the conditions that only become visible over time.
    func sample() {
        guard doctor.nextSample <= now else { return }
        for duration in account.ledger.syncs.take() {
            metrics.recordSync(duration)
            doctor.recordSync(duration, at: now)
        }
        // A pause of the whole process delays every loop, and must count once.
        for duration in account.ledger.longTurns.take() where !doctor.progress.hasDelaySinceSample {
            metrics.recordDelay(by: duration)
            doctor.recordDelay(by: duration, at: now)
        }
        doctor.progress.sample(at: now, cpuTime: .milliseconds(Int(ProcessUsage.cpuTime() * 1_000)))
        health.ownHealth = doctor.progress.health
        doctor.record(datagrams.membership.view(at: now))
        if let auditFile { doctor.recordAuditLosses(total: auditFile.lost, at: now) }
        doctor.sample(
            at: now, hasLeader: core.leaderHint != nil, watchersBehind: sources.watchers().behind,
            refusedConnections: sources.rejectedConnections(),
            queues: core.keyspace.queues(limit: Doctor.queues))
    }
}

extension MemberView {
    /// The direction in which traffic between this node and the member fails, although other nodes reach the
    /// member. A few lost datagrams are tolerated.
    fileprivate var cut: LinkStats.BlockedDirection? {
        guard missed >= 3 else { return nil }
        return switch diagnosis {
        case .onewayTo: .outbound
        case .onewayFrom: .inbound
        default: nil
        }
    }
}

import Backups
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Takes back the leadership of the groups that prefer this node: after a start or a recovery, and when their
/// leader zone changes. It does so once, so it does not undo an operator's later transfers.
final class LeaderBalancer: EnvironmentAccess {
    /// A node that keeps crashing should not disturb its groups each time.
    private static let roundInterval: Instant.TimeAmount = .seconds(3)
    /// A transfer pauses a group's writes, so transfers are spread over time.
    private static let transferInterval: Instant.TimeAmount = .milliseconds(50)
    private static let maxTransfersPerGroup: Int = 3
    private static let maxRounds: Int = 200

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let ranking: NodeRanking
    /// The leader zones at the last check; nil until the node is ready.
    private var zones: [GroupID: String]?
    /// The number of transfers requested for each group that this node should lead.
    private var attempts: [GroupID: Int] = [:]
    private var round: [GroupID] = []
    private var roundCount: Int = 0
    private(set) var deadline: Instant = .never

    init(root: RootReplica, host: NamespaceHost, ranking: NodeRanking) {
        environment = root.environment
        self.root = root
        self.host = host
        self.ranking = ranking
    }

    /// Called when the node has become ready, or healthy again.
    func begin() {
        zones = currentZones
        claim(host.loops.all)
    }

    func catalogueChanged() {
        guard let previous = zones else { return }
        zones = currentZones
        claim(host.loops.all.filter { previous[$0.id.group] != zones?[$0.id.group] })
    }

    private var currentZones: [GroupID: String] {
        Dictionary(
            uniqueKeysWithValues: host.groups.values.lazy.filter { !$0.leaderZone.isEmpty }.map {
                ($0.group, $0.leaderZone)
            })
    }

    private func claim(_ replicas: [OpenReplica]) {
        let groups: [GroupID] = replicas.filter(isWanted).map(\.id.group)
        guard !groups.isEmpty else { return }
        for group in groups { attempts[group] = 0 }
        roundCount = 0
        scheduleRound()
    }

    func advance() {
        guard deadline <= now else { return }
        guard !environment.isStopping, let group = round.popLast() else { return scheduleRound() }
        deadline = now + Self.transferInterval
        guard let replica = host.loops[group], isWanted(replica),
            attempts[group, default: 0] < Self.maxTransfersPerGroup
        else { return attempts[group] = nil }
        guard replica.namespace.isSettled, replica.statistics.health.state == .voting,
            !replica.statistics.health.isShortOfSpace, !ranking.isDegraded
        else { return }
        attempts[group, default: 0] += 1
        host.loops.run(on: replica) { $0.requestLeadership() }
    }

    private func isWanted(_ replica: OpenReplica) -> Bool {
        host.preferredLeaders[replica.id.group] == replica.directory.replica && !replica.statistics.isLeader
            && !root.core.keyspace.placement(of: memberList.localID).isDraining
    }

    private func scheduleRound() {
        round = attempts.keys.sorted()
        roundCount += 1
        deadline = round.isEmpty || roundCount > Self.maxRounds ? .never : now + Self.roundInterval
    }
}

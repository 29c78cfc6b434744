import Consensus
import NamespaceRuntime
import NodeCore
import NodeSettings
import NodeStorage
import Primitives
import ReplicaRuntime
import Store

/// After a start, takes back the leadership of the groups that prefer this node. It does so once, so it does
/// not undo an operator's later transfers.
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
    private let survey: ReplicaSurvey
    /// The number of transfers requested for each group that this node should lead.
    private var attempts: [GroupID: Int] = [:]
    private var round: [GroupID] = []
    private var roundCount: Int = 0
    @exclusivity(unchecked) private(set) var deadline: Instant = .never

    init(root: RootReplica, host: NamespaceHost, survey: ReplicaSurvey) {
        environment = root.environment
        self.root = root
        self.host = host
        self.survey = survey
    }

    /// Called when the node has become ready.
    func begin() {
        for replica in host.replicas where isWanted(replica) { attempts[replica.directory.group] = 0 }
        scheduleRound()
    }

    func advance() {
        guard deadline <= now else { return }
        guard !environment.isStopping, let group = round.popLast() else { return scheduleRound() }
        deadline = now + Self.transferInterval
        guard let replica = host.replica(of: group), isWanted(replica),
            attempts[group, default: 0] < Self.maxTransfersPerGroup
        else { return attempts[group] = nil }
        guard replica.namespace.isSettled, survey.status(of: replica.core, group).state == .voting,
            !replica.core.raft.isStorageDegraded,
            let leader = replica.core.raft.leader
        else { return }
        attempts[group, default: 0] += 1
        replica.recordActivity()
        replica.requestLeadership(from: leader)
    }

    private func isWanted(_ replica: NamespaceReplica) -> Bool {
        replica.namespace.preferredLeader == replica.directory.replica && !replica.core.isLeader
            && !root.core.keyspace.placement(of: memberList.localID).isDraining
    }

    private func scheduleRound() {
        round = attempts.keys.sorted()
        roundCount += 1
        deadline = round.isEmpty || roundCount > Self.maxRounds ? .never : now + Self.roundInterval
    }
}

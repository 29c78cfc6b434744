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
    /// The number of transfers requested for each group that this node should lead.
    private var attempts: [GroupID: Int] = [:]
    private var round: [GroupID] = []
    private var roundCount: Int = 0
    @exclusivity(unchecked) private(set) var deadline: Instant = .never

    init(root: RootReplica, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.host = host
    }

    /// Called when the node has become ready.
    func begin() {
        for replica in host.loops.all where isWanted(replica) { attempts[replica.directory.group] = 0 }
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
            !replica.statistics.health.isShortOfSpace
        else { return }
        attempts[group, default: 0] += 1
        host.loops.run(on: replica) { $0.requestLeadership() }
    }

    private func isWanted(_ replica: OpenReplica) -> Bool {
        replica.settings.preferredLeader == replica.directory.replica && !replica.statistics.isLeader
            && !root.core.keyspace.placement(of: memberList.localID).isDraining
    }

    private func scheduleRound() {
        round = attempts.keys.sorted()
        roundCount += 1
        deadline = round.isEmpty || roundCount > Self.maxRounds ? .never : now + Self.roundInterval
    }
}

package import NodeServices
public import NodeSettings
import Platform
public import Primitives
import Store

/// The settings, time, member list and run state that every component of a replica reads.
@usableFromInline package final class NodeEnvironment {
    enum RunState: Comparable {
        case running
        /// A shutdown signal arrived. If this node is the leader, it is transferring leadership. Clients are
        /// still served.
        case handingOver
        /// New client requests are rejected while those in flight finish.
        case draining
    }

    package enum Restart: Equatable {
        case reload
        /// The cluster has removed this host in its absence, according to the member at this URL.
        case rejoin(through: String)
        /// A standby site has taken over from this history, so the node ends instead. The ID is nil once the
        /// node has failed to copy its last writes, so that it does not confirm them.
        case superseded(HistoryID?)
    }

    /// Why an intact replica must be opened again at once. It is the ``failure`` of a namespace's replica.
    package static let reloadReason: String = "it must free its state to load the leader's snapshot"

    @usableFromInline package let configuration: NodeConfiguration
    package let report: @Sendable (NodeLogEvent) -> Void
    /// The memory budget. It is stored here because `configuration.memory` reads the container's limits on
    /// every access.
    package let memoryBudget: MemoryBudget
    /// What this replica uses of the node's budgets.
    package let account: ResourceAccount
    package let startedAt: Instant
    /// The start time of the current event loop iteration.
    @usableFromInline package var now: Instant
    /// The wall-clock time, corrected if the machine's clock is wrong.
    var wall: WallTime
    /// The wall-clock time to use for log entries.
    var logTime: WallTime
    @usableFromInline package var memberList: MemberList {
        didSet {
            memberListVersion += 1
            onMemberListChange()
        }
    }
    private var memberListVersion: Int = 0
    var onMemberListChange: () -> Void = {}
    let policy: ReplicaPolicy
    /// The number of replicas in the process, which share its memory.
    package var replicaCount = 1
    var runState: RunState = .running {
        didSet { invariant(runState > oldValue, "a shutdown only advances") }
    }
    /// A fatal error. In the root replica it ends the event loop after the current iteration. A namespace's
    /// replica is closed and opened again.
    package var failure: String?
    /// Why the root replica must be opened again, for which the node stops gracefully and restarts.
    package var restart: Restart?
    /// Whether a move or a restore is still filling this replica, so that it is not meant to vote yet.
    package var isJoining: Bool = false
    /// Whether a promoted replica has yet to write the checkpoint that it has started without.
    var lacksCheckpoint: Bool = false
    /// Whether the store has moved to another group, or was replaced, while its replica goes on.
    var hasShardLeft: Bool = false

    package init(
        configuration: NodeConfiguration, memberList: MemberList, policy: ReplicaPolicy,
        ledger: ResourceLedger,
        report: @escaping @Sendable (NodeLogEvent) -> Void
    ) {
        self.configuration = configuration
        memoryBudget = configuration.memory
        account = ResourceAccount(
            namespace: configuration.namespace.map { Namespace.split($0).namespace } ?? Namespace.defaultName,
            in: ledger)
        self.policy = policy
        self.memberList = memberList
        self.report = report
        startedAt = Clock.now()
        now = startedAt
        wall = Clock.wallTime()
        logTime = wall
    }

    /// Creates the environment of a shard that the replica with `group` carries.
    init(shard name: String, in group: NodeEnvironment) {
        var configuration: NodeConfiguration = group.configuration
        configuration.namespace = name
        self.configuration = configuration
        memoryBudget = group.memoryBudget
        account = group.account
        policy = group.policy
        memberList = group.memberList
        memberListVersion = group.memberListVersion
        report = group.report
        startedAt = group.now
        now = group.now
        wall = group.wall
        logTime = group.logTime
    }

    /// Adopts the time and the members of a shard's group. Returns whether the members have changed.
    func follow(_ group: NodeEnvironment) -> Bool {
        now = group.now
        wall = group.wall
        logTime = group.logTime
        replicaCount = group.replicaCount
        guard memberListVersion != group.memberListVersion else { return false }
        memberList = group.memberList
        memberListVersion = group.memberListVersion
        return true
    }

    /// Whether requests that wait or stream must end, and continue elsewhere.
    var endsLongRequests: Bool { isDraining || hasShardLeft }
    package var needsRestart: Bool { restart != nil }
    package var isSuperseded: Bool { if case .superseded = restart { true } else { false } }
    package var isStopping: Bool { runState != .running }
    package var isDraining: Bool { runState == .draining }
}

/// Gives a component direct access to the most used properties of its `NodeEnvironment`.
@usableFromInline package protocol EnvironmentAccess: AnyObject {
    var environment: NodeEnvironment { get }
}

extension EnvironmentAccess {
    @inlinable package var now: Instant { environment.now }
    package var wall: WallTime { environment.wall }
    package var logTime: WallTime { environment.logTime }
    @inlinable package var configuration: NodeConfiguration { environment.configuration }
    @inlinable package var memberList: MemberList { environment.memberList }
    package var account: ResourceAccount { environment.account }
    package var policy: ReplicaPolicy { environment.policy }

    package func report(_ event: NodeLogEvent) { environment.report(event) }
    package func name(of node: NodeID) -> String { environment.memberList.name(of: node) }
}

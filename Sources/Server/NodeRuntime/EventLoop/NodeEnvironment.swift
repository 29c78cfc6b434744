import Platform
import Primitives
import Store

/// The settings, time, member list and run state that every component of a replica reads.
final class NodeEnvironment {
    enum RunState: Comparable {
        case running
        /// A shutdown signal arrived. If this node is the leader, it is transferring leadership. Clients are
        /// still served.
        case handingOver
        /// New client requests are rejected while those in flight finish.
        case draining
    }

    let configuration: NodeConfiguration
    let report: @Sendable (NodeLogEvent) -> Void
    /// The memory budget. It is stored here because `configuration.memory` reads the container's limits on
    /// every access.
    let memoryBudget: MemoryBudget
    /// What this replica uses of the node's budgets.
    let account: ResourceAccount
    let startedAt: Instant
    /// The start time of the current event loop iteration. The times are plain numbers that are only read
    /// or assigned whole, so their frequent accesses need no exclusivity checks.
    @exclusivity(unchecked) var now: Instant
    /// The wall-clock time, corrected if the machine's clock is wrong.
    @exclusivity(unchecked) var wall: WallTime
    /// The wall-clock time to use for log entries.
    @exclusivity(unchecked) var logTime: WallTime
    var memberList: MemberList
    let policy: ReplicaPolicy
    /// The number of replicas in the process, which share its memory.
    var replicaCount = 1
    var runState: RunState = .running {
        didSet { assert(runState > oldValue, "a shutdown only advances") }
    }
    /// A fatal error. In the root replica it ends the event loop after the current iteration. A namespace's
    /// replica is closed and opened again.
    var failure: String?
    /// Whether the failure has left the replica without its state, so that it can't finish its requests.
    var hasLostState: Bool = false

    init(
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

    var isStopping: Bool { runState != .running }
    var isDraining: Bool { runState == .draining }
}

/// Gives a component direct access to the most used properties of its `NodeEnvironment`.
protocol EnvironmentAccess: AnyObject {
    var environment: NodeEnvironment { get }
}

extension EnvironmentAccess {
    var now: Instant { environment.now }
    var wall: WallTime { environment.wall }
    var logTime: WallTime { environment.logTime }
    var configuration: NodeConfiguration { environment.configuration }
    var memberList: MemberList { environment.memberList }
    var account: ResourceAccount { environment.account }
    var policy: ReplicaPolicy { environment.policy }

    func report(_ event: NodeLogEvent) { environment.report(event) }
    func name(of node: NodeID) -> String { environment.memberList.name(of: node) }
}

import NodeSettings
import Primitives
import Replication
import Store

/// On a namespace's leader, passes the desired replicas from the catalogue to the group, and reports to the
/// catalogue when the group has adopted them. A shard with quotas also gets the number of shards.
final class PlacementFollower: EnvironmentAccess {
    private static let retryInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootLink
    /// The namespace's entry in this node's copy of the catalogue.
    var namespace: Namespace
    private var reconciler = ReplicaSetReconciler()
    private var nextDivision: Instant = .zero

    init(core: ReplicaCore, submitter: CommandSubmitter, root: RootLink, namespace: Namespace) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        self.root = root
        self.namespace = namespace
    }

    func setHasShards(_ hasShards: Bool) { reconciler.hasShards = hasShards }

    func setPreferredLeader(_ replica: NodeID?) { reconciler.preferredLeader = replica }

    var deadline: Instant {
        min(
            reconciler.deadline(for: namespace, &core.node, at: now), mustDivideQuotas ? nextDivision : .never
        )
    }

    func advance() {
        if let step = reconciler.takeStep(for: namespace, &core.node, at: now) { perform(step) }
        if mustDivideQuotas, nextDivision <= now { divideQuotas() }
    }

    private var mustDivideQuotas: Bool {
        namespace.sharding.count > 1 && core.isLeader && core.keyspace.hasUndividedQuotas
            && core.acceptsWrites
    }

    /// The first quota is divided at once, so that the writes which follow it can't take it whole.
    private func divideQuotas() {
        nextDivision = now + Self.retryInterval
        let action: SetQuotaShares = SetQuotaShares { $0.shares = QuotaShares(namespace.sharding) }
        submitter.submitInternal(.act(AnyAction(action)))
    }

    private func perform(_ step: ReplicaSetReconciler.Step) {
        switch step {
        case .adopt:
            let action = SetReplicas(namespace, at: wall) { root.snapshot.memberList.member($0)?.url ?? "" }
            guard namespace.restored.lockDelay != LockDelay() else {
                return submitter.submitInternal(.act(AnyAction(action)))
            }
            var delaying: DelayLocks = DelayLocks()
            delaying.base = action
            delaying.delay = namespace.restored.lockDelay
            submitter.submitInternal(.act(AnyAction(delaying)))
        case .transferLeadership(let replica): core.step(.transferLeadership(to: replica))
        case .confirm(let version):
            let action: SettleNamespace = SettleNamespace {
                $0.name = namespace.name
                $0.group = namespace.group
                $0.version = version
            }
            root.send(.submit(AnyAction(action)))
        }
    }
}

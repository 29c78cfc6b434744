import NodeSettings
import Primitives
import Replication
import Store

/// On a namespace's leader, passes the desired replicas from the catalogue to the group, and reports to the
/// catalogue when the group has adopted them. A shard with quotas also gets the number of shards.
final class PlacementFollower: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootLink
    /// The namespace's entry in this node's copy of the catalogue.
    var namespace: Namespace
    private var reconciler = ReplicaSetReconciler()
    private var quotas: QuotaDivider

    init(core: ReplicaCore, submitter: CommandSubmitter, root: RootLink, namespace: Namespace) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        self.root = root
        self.namespace = namespace
        quotas = QuotaDivider(core: core, submitter: submitter)
    }

    func setHasShards(_ hasShards: Bool) { reconciler.hasShards = hasShards }

    func setPreferredLeader(_ replica: NodeID?) { reconciler.preferredLeader = replica }

    var deadline: Instant {
        min(
            reconciler.deadline(for: namespace, &core.node, at: now), quotas.deadline(for: namespace.sharding)
        )
    }

    func advance() {
        if let step = reconciler.takeStep(for: namespace, &core.node, at: now) { perform(step) }
        quotas.advance(for: namespace.sharding)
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

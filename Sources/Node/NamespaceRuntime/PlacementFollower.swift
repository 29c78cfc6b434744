import NodeCore
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// On a namespace's leader, passes the desired replicas from the catalogue to the group, and reports to the
/// catalogue when the group has adopted them.
final class PlacementFollower: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootLink
    /// The namespace's entry in this node's copy of the catalogue.
    var namespace: Namespace
    private var reconciler = ReplicaSetReconciler()

    init(services: RequestServices, root: RootLink, namespace: Namespace) {
        (environment, core, submitter) = (services.environment, services.core, services.submitter)
        (self.root, self.namespace) = (root, namespace)
    }

    func setPreferredLeader(_ replica: NodeID?) { reconciler.preferredLeader = replica }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in reconciler.deadline(for: namespace, &core.node, at: now) }
        scheduler.on(.timers) { [self] in
            if let step = reconciler.takeStep(for: namespace, &core.node, at: now) { perform(step) }
        }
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

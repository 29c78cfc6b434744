import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// On a namespace's leader, passes the desired replicas from the catalogue to the group, and reports to the
/// catalogue when the group has adopted them.
final class PlacementFollower: LoopComponent {
    private enum Step: Equatable {
        case adopt(version: UInt64)
        case confirm(version: UInt64)
    }

    private static let retryInterval = Instant.TimeAmount.seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootReplica
    /// The namespace's entry in this node's copy of the catalogue.
    var namespace: Namespace
    private var lastAttempt: (step: Step, retryAt: Instant)?

    init(services: RequestServices, root: RootReplica, namespace: Namespace) {
        (environment, core, submitter) = (services.environment, services.core, services.submitter)
        (self.root, self.namespace) = (root, namespace)
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in nextStep.map(deadline) ?? .never }
        scheduler.on(.timers) { [self] in if let step = nextStep, deadline(of: step) <= now { perform(step) }
        }
    }

    private func deadline(of step: Step) -> Instant {
        lastAttempt.flatMap { $0.step == step ? $0.retryAt : nil } ?? .zero
    }

    private var nextStep: Step? {
        guard namespace.settledVersion < namespace.version, core.node.replica.raft.isReady,
            core.node.replica.keyspace.agreedLevel >= .namespaces, core.node.replica.keyspace.historyID != nil
        else { return nil }
        let adopted = core.node.replica.keyspace.memberList.version
        if adopted < namespace.version { return .adopt(version: namespace.version) }
        let isDone =
            adopted == namespace.version
            && core.node.replica.raft.configurationIndex <= core.node.replica.keyspace.appliedIndex
            && core.node.membershipStep(at: now) == .done
        return isDone ? .confirm(version: adopted) : nil
    }

    private func perform(_ step: Step) {
        lastAttempt = (step, now + Self.retryInterval)
        switch step {
        case .adopt:
            let action = SetReplicas(namespace, at: wall) { root.memberList.member($0)?.url ?? "" }
            submitter.submitInternal(.act(AnyAction(action)))
        case .confirm(let version):
            root.submit(
                SettleNamespace {
                    ($0.name, $0.group, $0.version) = (namespace.name, namespace.group, version)
                })
        }
    }
}

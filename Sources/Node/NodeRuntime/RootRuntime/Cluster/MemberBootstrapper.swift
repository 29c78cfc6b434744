import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Proposes the cluster's initial member list. A namespace takes its list from the catalogue instead.
final class MemberBootstrapper: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    /// The earliest time to propose the initial member list again.
    private var nextBootstrap = Instant.zero

    init(core: ReplicaCore, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
    }

    /// When this node, as leader, should propose the initial member list.
    var deadline: Instant {
        core.keyspace.memberList.version == 0 && core.isLeader && core.isServing ? nextBootstrap : .never
    }

    func bootstrapMembers() {
        guard deadline <= now else { return }
        invariant(core.isLeader, "only the leader proposes the list")
        // Retry in a second if this fails.
        nextBootstrap = now + .seconds(1)
        let members = memberList.members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) }
        submitter.submitInternal(.act(AnyAction(BootstrapMembers { $0.members = members })))
    }
}

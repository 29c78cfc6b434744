import API
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Finds the node to which links deliver a recipient's messages.
final class ParticipantDirectory: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore

    init(environment: NodeEnvironment, core: ReplicaCore) {
        self.environment = environment
        self.core = core
    }

    /// Returns the node that hosts an inbox; nil if no participant has this name.
    func home(of name: String) -> NodeID? {
        let bare = HTTPAPI.inbox(name)
        if let member = memberList.member(named: bare) { return member.id }
        return core.keyspace.participant(bare).flatMap { memberList.member(named: $0.home)?.id }
    }
}

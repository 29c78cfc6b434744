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
        let bare = inboxName(name)
        if let member = memberList.member(named: bare) { return member.id }
        return core.keyspace.participant(bare).flatMap { memberList.member(named: $0.home)?.id }
    }

    func inboxName(_ name: String) -> String {
        name.hasPrefix("node:") ? String(name.dropFirst(5)) : name
    }
}

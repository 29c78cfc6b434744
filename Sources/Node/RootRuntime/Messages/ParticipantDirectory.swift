import API
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Finds the node that keeps a participant's inbox.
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

    func location(of name: String) -> ParticipantLocation {
        guard let home = home(of: name), let member = memberList.member(home) else { return .unknown }
        return home == memberList.localID ? .local : .remote(node: member.name, url: member.clientURL)
    }

    /// The names of this node and of the participants (named clients) that it hosts.
    var localNames: [String] {
        let participants = core.keyspace.participants(limit: .max)
        return [configuration.name]
            + participants.filter { $0.home == configuration.name }.map(\.name)
    }
}

import Consensus
import Primitives
import Store

extension Replica {
    /// Whether the state has users, or an unapplied log entry may create the first user. Unapplied entries
    /// count because the commit index on disk can lag: the node may have applied them before it restarted.
    public var mayHaveUsers: Bool {
        keyspace.access.isBootstrapped
            || !unappliedActions { $0 is any AccessAction || $0 is EditAccess }.isEmpty
    }

    /// Whether the replica has a state in which authentication is off, once its whole log is applied.
    public var lacksAuthentication: Bool {
        guard keyspace.appliedIndex > .zero || cache[keyspace.appliedIndex.next] != nil else { return false }
        let last: SetAccessEnabled? = unappliedActions { $0 is SetAccessEnabled }.last as? SetAccessEnabled
        return !(last?.isEnabled ?? keyspace.access.isEnabled)
    }

    private func unappliedActions(where isWanted: (Any) -> Bool) -> [Any] {
        var actions: [Any] = []
        var index = keyspace.appliedIndex.next
        while let entry = cache[index] {
            if entry.kind == .command, let command = try? Command(decoding: entry.payload),
                case .coordinate(.act(let action)) = command.operation,
                isWanted(action.value)
            {
                actions.append(action.value)
            }
            index = index.next
        }
        return actions
    }
}

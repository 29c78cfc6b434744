import Consensus
import Primitives
import Store

extension Replica {
    /// Whether the state has users, or an unapplied log entry may create the first user. Unapplied entries
    /// count because the commit index on disk can lag: the node may have applied them before it restarted.
    public var mayHaveUsers: Bool {
        if keyspace.access.isBootstrapped { return true }
        var index = keyspace.appliedIndex.next
        while let entry = cache[index] {
            if entry.kind == .command, let command = try? Command(decoding: entry.payload),
                case .coordinate(.act(let action)) = command.operation,
                action.value is any AccessAction || action.value is EditAccess
            {
                return true
            }
            index = index.next
        }
        return false
    }
}

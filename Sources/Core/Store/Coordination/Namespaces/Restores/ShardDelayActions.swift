// A predecessor's locks may be reported after a carrier has taken its successor. The catalogue keeps them in
// the shard's entry until the shard has started their delay.

package import Primitives

/// Starts the delay of locks that were reported late, in a carried shard.
package struct DelayShardLocks: Action {
    package static let code: ActionCode = ActionCode(121, 30)
    private var delay: LockDelay = LockDelay()
    package init() {}
    package init(of entry: Namespace) { delay = entry.restored.lockDelay }
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&delay) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        state.start(late: delay)
        return NamespaceChange()
    }
}

/// Records that a shard has applied ``DelayShardLocks``. It has no effect if further locks were reported.
package struct ConfirmShardDelay: Action {
    package static let code: ActionCode = ActionCode(121, 31)
    private var name: String = ""
    private var shard: ShardID = .zero
    private var delay: LockDelay = LockDelay()
    package init() {}

    package init(of entry: Namespace) {
        name = entry.name
        shard = entry.shardID
        delay = entry.restored.lockDelay
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &shard, &delay)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        if var entry = state.shard(named: name), entry.shardID == shard, entry.restored.lockDelay == delay {
            entry.restored.lockDelay = LockDelay()
            state.set(entry)
        }
        return NamespaceChange()
    }
}

package import Primitives

/// Frees expired key versions. The leader proposes it when client writes leave them behind.
package struct FreeHistory: Action {
    package static let code = ActionCode(115, 2)
    /// The most changes to remove from the revision history.
    package var count: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&count) }

    /// Requires no permissions, because no route creates this action.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        state.freeHistory(steps: Int(clamping: count))
        return Acknowledgement()
    }
}

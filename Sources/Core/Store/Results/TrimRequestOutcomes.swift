package import Primitives

/// Removes the oldest request outcomes. A leader proposes it when they exceed the group's share of memory.
package struct TrimRequestOutcomes: Action {
    package static let code: ActionCode = ActionCode(151, 1)
    /// The number of outcomes to keep.
    package var count: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&count) }

    /// Requires no permissions, because no route creates this action.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        state.requests.trim(to: Int(clamping: count))
        return Acknowledgement()
    }
}

extension Keyspace {
    /// The number of recent requests whose outcome is known.
    package var requestOutcomeCount: Int { requests.count }
}

package import Primitives

/// The result of an action that has nothing to return.
package struct Acknowledgement: ActionResult, FieldCodable {
    package static let code = ActionCode(140, 2)
    package init() {}
    package mutating func fields<F: FieldVisitor>(_: inout F) throws(F.Failure) {}
}

/// Compacts like ``Operation/compact(_:)``, but a watch can still start at the revision itself, as in etcd.
package struct CompactBelow: AuthorizedAction {
    package static let code = ActionCode(140, 2)
    package var revision = Revision.zero
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&revision) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    /// A user that may delete every key may also discard their history.
    package func requiredPermissions(in _: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        let writesAll = RequiredPermission(.write, .kv)
        return [authorizer.allows(writesAll) ? writesAll : permission]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        if revision == .zero, state.compactRevision == .zero { return Acknowledgement() }
        guard revision > state.compactRevision else {
            throw .compacted(compact: state.compactRevision, current: state.revision)
        }
        guard revision <= state.revision else { throw .futureRevision(current: state.revision) }
        state.setCompactRevision(revision, keepsChanges: true)
        return Acknowledgement()
    }
}

package import Primitives

/// Records the URL at which a member serves the etcd API. etcd clients replace their endpoints with these.
/// An empty URL removes the record.
package struct PublishEtcdURL: Action {
    package static let code = ActionCode(140, 5)
    package var member = NodeID.zero, url = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&member)
        try f.hidden(&url)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        for row in state.coordination.keys(RowKey(.etcdURL))
        where state.memberList.hasRemoved(NodeID(row.lastNumber)) {
            state.coordination.remove(row)
        }
        let row = RowKey(.etcdURL, member.rawValue)
        if url.isEmpty { state.coordination.remove(row) } else { state.coordination.set(row, url) }
        return Acknowledgement()
    }
}

extension Keyspace {
    package func etcdURL(of member: NodeID) -> String? {
        coordination.value(RowKey(.etcdURL, member.rawValue))
    }
}

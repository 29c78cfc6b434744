package import Primitives

/// Records the fingerprint of a member's own key, with which it returns after the peer secret was replaced.
package struct PublishMemberKey: Action {
    package static let code: ActionCode = ActionCode(121, 21)
    package var member: NodeID = .zero
    package var fingerprint: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&member)
        try f.hidden(&fingerprint)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        if let name = state.memberList.active.first(where: { $0.id == member })?.name {
            let others: [MemberKey] = state.memberKeyRow.filter { $0.name != name }
            let keys: [MemberKey] = others + [MemberKey(name: name, fingerprint: fingerprint)]
            state.coordination.set(RowKey(.memberKeys), keys)
        }
        return Acknowledgement()
    }
}

/// Stored by name, because an expired host returns under a new ID.
private struct MemberKey: FieldCodable {
    var name: String = ""
    var fingerprint: String = ""

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&fingerprint)
    }
}

extension Keyspace {
    fileprivate var memberKeyRow: [MemberKey] { coordination.value(RowKey(.memberKeys)) ?? [] }

    /// The fingerprints of the keys of members and expired hosts, by name.
    package var memberKeys: [String: String] {
        memberKeyRow.reduce(into: [:]) { $0[$1.name] = $1.fingerprint }
    }

    /// The IDs of the former members that may not return, in order.
    package var revokedMembers: [ClosedRange<UInt64>] {
        let kept: [NodeID] = memberList.active.map(\.id) + expiredHosts.map(\.id)
        let bounds: [UInt64] = [0] + kept.map(\.rawValue).sorted() + [memberList.lastNumber + 1]
        var gaps: [ClosedRange<UInt64>] = []
        for (low, high) in zip(bounds, bounds.dropFirst()) where low + 1 < high {
            gaps.append((low + 1)...(high - 1))
        }
        return gaps
    }

    /// Deletes the keys of the nodes that may not return once `list` is the member list.
    mutating func revokeKeys(outside list: ClusterMembers) {
        let keys: [MemberKey] = memberKeyRow
        let expired: [ExpiredHost] = expiredHosts
        var names: Set<String> = Set(list.active.map(\.name) + expired.map(\.name))
        // A successor or an earlier expiry may have the name of a removed member.
        for member in memberList.active where list.hasRemoved(member.id) {
            if !expired.contains(where: { $0.id == member.id }) { names.remove(member.name) }
        }
        let kept: [MemberKey] = keys.filter { names.contains($0.name) }
        if kept.count < keys.count { coordination.set(RowKey(.memberKeys), kept) }
    }
}

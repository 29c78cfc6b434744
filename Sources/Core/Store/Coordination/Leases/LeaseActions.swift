// The actions on leases.

package import Primitives

enum LeaseActions {
    static let all: [any Action.Type] = [GrantLease.self, RenewLease.self, RevokeLease.self]
}

/// An action on a lease.
package protocol LeaseAction: AuthorizedAction where Output == LeaseOutcome {}

extension LeaseOutcome: ActionResult {
    package static let code = ActionCode(2)
    package var outcome: CoordinationOutcome { .lease(self) }
}

/// Creates a lease.
package struct GrantLease: LeaseAction {
    package static let code = ActionCode(2, 1), consumesSpace = true
    package var terms = LeaseSettings(timeToLive: 0)
    package init() {}
    package init(_ terms: LeaseSettings) { self.terms = terms }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&terms) }

    package var permission: RequiredPermission {
        RequiredPermission(
            .acquire, .leases, terms.id.map { .name($0) } ?? .all(.prefix(Lease.generatedPrefix)))
    }

    package func requiredPermissions(in _: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        [permission(for: authorizer)]
    }

    /// Returns the permission needed to create this lease. A user that may acquire locks or similar resources
    /// may also create a lease with a generated id, unless a deny rule forbids it.
    func permission(for authorizer: Authorizer) -> RequiredPermission {
        guard terms.id == nil, authorizer.checksOwners, !authorizer.allows(permission),
            authorizer.permissions?.denies(permission.permission, permission.kind, Lease.generatedPrefix)
                == false
        else { return permission }
        return ResourceKind.leased.lazy.map { RequiredPermission(.acquire, $0, .some) }.first(
            where: authorizer.allows)
            ?? permission
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LeaseOutcome {
        if let id = terms.id, state.coordination.contains(RowKey(.lease, id)) {
            throw .coordination(.leaseExists(id))
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        let lease = state.grantLease(terms, isPrivate: false)
        let user = state.sender?.authorizer.owner
        state.coordination.setOwner(user, ofLease: lease.id)
        return .granted(lease)
    }
}

/// Restarts a lease's timer.
package struct RenewLease: LeaseAction {
    package static let code = ActionCode(2, 2)
    package var id = ""
    /// The new time to live in milliseconds, or nil to keep the current one.
    package var timeToLive: Int64?
    package init() {}
    package init(id: String, timeToLive: Int64?) { (self.id, self.timeToLive) = (id, timeToLive) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        // In the log entry, a nil time to live is encoded as zero.
        var milliseconds = timeToLive ?? 0
        try f("ttl", &milliseconds, .duration(0...Int64.max))
        timeToLive = milliseconds == 0 ? nil : milliseconds
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .leases, id) }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        // Shortening the time to live can end the lease early, so it requires the same permissions as
        // revoking the lease.
        if let timeToLive, timeToLive < state.lease(id)?.settings.timeToLive ?? 0 {
            return RevokeLease(id: id).requiredPermissions(in: state, by: authorizer)
        }
        return state.requiredPermissions(to: permission.permission, lease: id, by: authorizer)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LeaseOutcome {
        if isPlanted(.renewalRevives), state.lease(id) == nil {
            let terms = LeaseSettings(id: id, timeToLive: timeToLive ?? 1_000)
            return .renewed(state.grantLease(terms, isPrivate: false))
        }
        guard !state.predatesRestore(lease: id), let lease = state.renewLease(id, timeToLive: timeToLive)
        else {
            throw .coordination(.leaseNotFound(id))
        }
        return .renewed(lease)
    }
}

/// Revokes a lease immediately, which also ends the keys, locks and other resources attached to it.
package struct RevokeLease: LeaseAction {
    package static let code = ActionCode(2, 3), endsLeases = true
    package var id = ""
    package init() {}
    package init(id: String) { self.id = id }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("id", &id) }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .leases, id) }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        state.requiredPermissions(to: permission.permission, lease: id, by: authorizer)
            + state.missingPermissions(toEndContentsOf: id, by: authorizer)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LeaseOutcome {
        guard state.endDelays(proof: id) || state.lease(id) != nil else {
            throw .coordination(.leaseNotFound(id))
        }
        let ended = state.endLeases([id])
        return .revoked(keys: ended.keys, holds: ended.holds, revision: state.revision)
    }
}

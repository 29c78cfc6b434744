// The actions on leases.

package import Primitives

enum LeaseActions {
    static let all: [any Action.Type] = [GrantLease.self, RenewLease.self, RevokeLease.self]
}

/// An action on a lease.
package protocol LeaseAction: AuthorizedAction where Given == LeaseOutcome {}

extension LeaseOutcome: ActionResult {
    package static let code = ActionCode(2)
    package var outcome: CoordinationOutcome { .lease(self) }
}

/// Creates a lease.
package struct GrantLease: LeaseAction {
    package static let code = ActionCode(2, 1), needsRoom = true
    package var terms = LeaseTerms(timeToLive: 0)
    package init() {}
    package init(_ terms: LeaseTerms) { self.terms = terms }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f.hidden(&terms) }

    package var permission: Need {
        Need(.acquire, .leases, terms.id.map { .name($0) } ?? .all(.prefix(Lease.generatedPrefix)))
    }

    package func needs(in _: Keyspace, by judge: Judge) -> [Need]? { [permission(for: judge)] }

    /// Permission to acquire a lock or the like includes a lease with a generated id, unless that is denied.
    func permission(for judge: Judge) -> Need {
        guard terms.id == nil, judge.knowsOwners, !judge.allows(permission),
            judge.permissions?.denies(permission.right, permission.kind, Lease.generatedPrefix) == false
        else { return permission }
        return ThingKind.leased.lazy.map { Need(.acquire, $0, .some) }.first(where: judge.allows)
            ?? permission
    }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> LeaseOutcome {
        if let id = terms.id, state.coordination.has(RowKey(.lease, id)) {
            throw .coordination(.leaseExists(id))
        }
        guard state.hasRoom else { throw .coordination(.full) }
        let lease = state.grantLease(terms, isPrivate: false)
        let user = state.sender?.who.user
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

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        // The log encodes nil as zero.
        var milliseconds = timeToLive ?? 0
        try f("ttl", &milliseconds, .span(0...Int64.max))
        timeToLive = milliseconds == 0 ? nil : milliseconds
    }

    package var permission: Need { Need(.acquire, .leases, id) }

    package func needs(in state: Keyspace, by judge: Judge) -> [Need]? {
        // A shorter time to live can end the lease early, so it needs the permissions to revoke it.
        if let timeToLive, timeToLive < state.lease(id)?.terms.timeToLive ?? 0 {
            return RevokeLease(id: id).needs(in: state, by: judge)
        }
        return state.needs(to: permission.right, lease: id, by: judge)
    }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> LeaseOutcome {
        if isPlanted(.renewalRevives), state.lease(id) == nil {
            let terms = LeaseTerms(id: id, timeToLive: timeToLive ?? 1_000)
            return .renewed(state.grantLease(terms, isPrivate: false))
        }
        guard let lease = state.renewLease(id, timeToLive: timeToLive) else {
            throw .coordination(.leaseNotFound(id))
        }
        return .renewed(lease)
    }
}

/// Ends a lease now, together with its keys and holds.
package struct RevokeLease: LeaseAction {
    package static let code = ActionCode(2, 3), endsLeases = true
    package var id = ""
    package init() {}
    package init(id: String) { self.id = id }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f("id", &id) }

    package var permission: Need { Need(.acquire, .leases, id) }

    package func needs(in state: Keyspace, by judge: Judge) -> [Need]? {
        state.needs(to: permission.right, lease: id, by: judge)
            + state.missingPermissions(toEndContentsOf: id, by: judge)
    }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> LeaseOutcome {
        guard state.lease(id) != nil else { throw .coordination(.leaseNotFound(id)) }
        let ended = state.endLeases([id])
        return .revoked(keys: ended.keys, holds: ended.holds, revision: state.revision)
    }
}

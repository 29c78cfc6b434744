public import Primitives

// The permissions that each command requires. They are checked when the command is applied, against the
// grants at that log position. All replicas therefore reach the same decision, and the check cannot be
// bypassed through another route, a transaction or a lease.

/// A permission that the caller needs for a request.
package struct Need: Sendable, Equatable {
    package let right: Right, kind: ThingKind, reach: Reach
    /// Whether the name comes from the state instead of the request.
    private(set) var isConcealed = false

    /// The same requirement for a name that the caller did not supply. A denial shows that name only to a
    /// caller that may read the resource.
    package var concealed: Need {
        var need = self
        need.isConcealed = true
        return need
    }

    /// Requires a permission on the resources in a scope, by default all of the kind.
    package init(_ right: Right, _ kind: ThingKind, _ reach: Reach = .whole) {
        (self.right, self.kind, self.reach) = (right, kind, reach)
    }

    /// Requires a permission on one resource.
    package init(_ right: Right, _ kind: ThingKind, _ name: String) { self.init(right, kind, .name(name)) }

    /// The permission for a lock, an election or a semaphore.
    init(_ right: Right, _ seat: SeatName) { self.init(right, seat.kind.things, seat.name) }

    /// The same permission for the resource with this name.
    func scoped(to name: String) -> Need { Need(right, kind, name) }

    /// Requires a permission on a resource pattern in grant syntax. Returns nil if the pattern is invalid or
    /// `*`.
    package init?(_ right: Right, resource: String) {
        guard let meant = Grant([], to: resource), let kind = meant.kind else { return nil }
        self.init(right, kind, meant.isPrefix ? .all(meant.names) : .name(meant.name))
    }
}

/// Checks requests against a principal's permissions at one log position.
package struct Judge: Sendable {
    let who: Principal
    /// Nil if the principal is unknown.
    let permissions: Permissions?
    /// False while commands are applied by the rules from before ``FormatLevel/owners``.
    let knowsOwners: Bool

    var isKnown: Bool { if case .some = permissions { true } else { false } }

    package func demandIdentity() throws(AccessRefusal) {
        if !isKnown { throw .unknownPrincipal }
    }

    /// Returns the rejection if the principal lacks any of these permissions, or nil if it has them all.
    package func refusal(of needs: [Need]) -> AccessRefusal? {
        do throws(AccessRefusal) {
            try demandIdentity()
            for need in needs {
                try demand(need)
                if need.kind != .kv { try demandUnderAnySpelling(need) }
            }
            return nil
        } catch { return error }
    }

    /// Nodes look up topics, inboxes and kinds as strings, and canonically equivalent strings compare equal,
    /// so a denial must cover those too. Do not use this when applying commands: Unicode tables vary by
    /// release.
    private func demandUnderAnySpelling(_ need: Need) throws(AccessRefusal) {
        guard case .name(let name) = need.reach, !need.isConcealed,
            permissions?.deniesEquivalent(of: name, need.right, need.kind) == true
        else { return }
        throw .denied(user: who.user, need.right, need.kind, name: name)
    }

    /// Returns whether the caller may read a resource's history. A lease's owner is deleted with the lease,
    /// so this requires a permission that does not depend on the owner.
    package func allowsHistory(_ need: Need) -> Bool {
        guard need.kind == .leases, case .name(let id) = need.reach else { return allows(need) }
        return permissions?.sharesLease(String(decoding: id, as: UTF8.self), for: .read) ?? false
    }

    package func allows(_ need: Need) -> Bool {
        permissions?.allow(need.right, need.kind, need.reach) ?? false
    }

    fileprivate func demand(all needs: [Need]) throws(AccessRefusal) {
        for need in needs { try demand(need) }
    }

    package func demand(_ need: Need) throws(AccessRefusal) {
        guard let permissions else { throw .unknownPrincipal }
        guard !permissions.allow(need.right, need.kind, need.reach) else { return }
        let name: [UInt8] =
            switch need.reach {
            case .name(let name): name
            case .all(let range): range.start
            case .some: []
            }
        let isShown = !need.isConcealed || permissions.allow(.read, need.kind, need.reach)
        throw .denied(user: who.user, need.right, need.kind, name: isShown ? name : [])
    }

    func demand(_ right: Right, _ key: UnsafeRawBufferPointer) throws(AccessRefusal) {
        guard let permissions else { throw .unknownPrincipal }
        guard unsafe !permissions.allow(right, .kv, key) else { return }
        throw unsafe .denied(user: who.user, right, .kv, name: [UInt8](key))
    }

    fileprivate func demand(_ right: Right, _ seat: SeatName) throws(AccessRefusal) {
        try demand(Need(right, seat))
    }

    fileprivate func demand(_ right: Right, key: [UInt8]) throws(AccessRefusal) {
        try demand(Need(right, .kv, .name(key)))
    }
}

extension SeatKind {
    /// The resource kind that grants use for this kind of lock.
    package var things: ThingKind {
        switch self {
        case .lock: .locks
        case .election: .elections
        case .semaphore: .semaphores
        }
    }
}

extension Access {
    /// Returns an authorizer with the principal's permissions at the given time.
    package func judge(_ who: Principal, at time: WallTime, level: FormatLevel = .newest) -> Judge {
        Judge(
            who: who, permissions: permissions(of: who, at: time, level: level), knowsOwners: level >= .owners
        )
    }
}

extension Keyspace {
    /// Returns an authorizer with the principal's permissions at the current log position.
    func judge(_ who: Principal) -> Judge { access.judge(who, at: lastTime) }

    /// Returns the reason that the principal may not perform an operation, or nil if it may.
    func denial(
        of operation: borrowing OperationView, behind fences: [Fence], by judge: Judge
    ) -> Refusal? {
        // Users, roles and tokens are protected even while access control is disabled.
        let counts = unsafe access.isEnabled || operation.isAboutAccess
        guard counts, judge.isKnown || judge.who != .node else { return nil }
        do throws(AccessRefusal) {
            for fence in fences { try judge.demand(.read, fence.seat) }
            try unsafe demand(operation, of: judge)
            return nil
        } catch { return .access(error) }
    }

    private func demand(_ operation: borrowing OperationView, of judge: Judge) throws(AccessRefusal) {
        switch unsafe operation {
        case .put(let put, let condition, let returnPrevious):
            try unsafe judge.demand(.write, put.key)
            if condition != nil || returnPrevious { try unsafe judge.demand(.read, put.key) }
        case .delete(let key, let condition, let returnPrevious, let mustExist):
            try unsafe judge.demand(.write, key)
            if condition != nil || returnPrevious || mustExist { try unsafe judge.demand(.read, key) }
        case .deleteRange(let start, let end):
            let range = unsafe KeyRange(start: [UInt8](start), end: end.map { unsafe [UInt8]($0) })
            try judge.demand(Need(.write, .kv, .all(range)))
        case .increment(let key, _):
            try unsafe judge.demand(.write, key)
            try unsafe judge.demand(.read, key)
        case .batch(let puts, let createOnly):
            for place in unsafe puts.indices {
                try unsafe judge.demand(.write, puts[place].key)
                if createOnly { try unsafe judge.demand(.read, puts[place].key) }
            }
        case .compact(let revision):
            // Compacting to revision zero changes nothing visible. Nodes propose it to continue freeing
            // compacted history.
            if revision > .zero { try judge.demand(Need(.admin, .cluster)) }
        case .transaction(let transaction): try demand(transaction, of: judge)
        case .leasedPut(let put, let condition, let returnPrevious, let lease):
            try unsafe judge.demand(.write, put.key)
            if condition != nil || returnPrevious { try unsafe judge.demand(.read, put.key) }
            try demand(lease, of: judge)
        case .coordinate(let command):
            guard let needs = needs(of: command, by: judge) else { return }
            try judge.demandIdentity()
            try judge.demand(all: needs)
        }
    }

    /// Requires the permissions of all branches, including nested ones. Otherwise a rejection would reveal
    /// which branch was taken.
    func demand(_ transaction: Transaction, of judge: Judge) throws(AccessRefusal) {
        for condition in transaction.conditions {
            switch condition {
            case .value(let key, _, _), .revision(let key, _, _), .createRevision(let key, _, _),
                .version(let key, _, _), .lease(let key, _, _):
                try judge.demand(.read, key: key)
            case .count(let range, _, _): try judge.demand(Need(.read, .kv, .all(range)))
            case .leaseExists(let id, _): try judge.demand(all: needs(to: .read, lease: id, by: judge))
            case .held(let fence, _): try judge.demand(.read, fence.seat)
            }
        }
        for step in transaction.then + (transaction.otherwise ?? []) {
            switch step {
            case .put(let key, _, let returnPrevious), .delete(let key, let returnPrevious):
                try judge.demand(.write, key: key)
                if returnPrevious { try judge.demand(.read, key: key) }
            case .leasedPut(let key, _, let returnPrevious, let lease):
                try judge.demand(.write, key: key)
                if returnPrevious { try judge.demand(.read, key: key) }
                try demand(lease, of: judge)
            case .deleteRange(let range): try judge.demand(Need(.write, .kv, .all(range)))
            case .increment(let key, _):
                try judge.demand(.write, key: key)
                try judge.demand(.read, key: key)
            case .get(let key): try judge.demand(.read, key: key)
            case .list(let range, _): try judge.demand(Need(.read, .kv, .all(range)))
            case .transaction(let nested): try demand(nested, of: judge)
            case .enqueue(let queue, _): try judge.demand(Need(.write, .queues, queue))
            case .acknowledge(let queue, _): try judge.demand(Need(.acquire, .queues, queue))
            }
        }
    }

    /// Returns nil if the command needs no authentication.
    private func needs(of command: CoordinationCommand, by judge: Judge) -> [Need]? {
        switch command {
        // Only nodes propose these.
        case .timers, .agree, .abandon: nil
        case .history: [Need(.admin, .cluster)]
        case .cancel(.id(let id)):
            judge.knowsOwners && id.wasSent(by: judge.who.user) ? [] : [Need(.write, .requests)]
        case .cancel(.key(_, let principal)):
            principal == judge.who.user ? [] : [Need(.write, .requests)]
        case .announce: [Need(.write, .participants)]
        case .act(let action):
            action.value.needs(in: self, by: judge).map {
                judge.knowsOwners ? $0 + needs(toAttachTo: action.value.attachedLease, by: judge) : $0
            }
        }
    }

    func needs(toAttachTo lease: String?, by judge: Judge) -> [Need] {
        lease.map { needs(to: .acquire, lease: $0, by: judge) } ?? []
    }

    private func demand(_ lease: LeaseChoice, of judge: Judge) throws(AccessRefusal) {
        if case .existing(let id) = lease { try judge.demand(all: needs(toAttachTo: id, by: judge)) }
    }
}

extension OperationView {
    /// Whether the operation changes users, roles or tokens.
    fileprivate var isAboutAccess: Bool {
        switch unsafe self {
        case .coordinate(.act(let action)): action.value is any AccessAction
        default: false
        }
    }
}

extension Operation {
    /// The format level that the cluster must have agreed on before this operation is proposed.
    public var leastLevel: FormatLevel {
        guard case .coordinate(.act(let action)) = self else { return .first }
        return type(of: action.value).leastLevel
    }

    /// Returns the operation with any idempotency key that it cancels scoped to the principal's user.
    public func claimed(by who: Principal) -> Operation {
        guard case .coordinate(.cancel(.key(let key, _))) = self else { return self }
        return .coordinate(.cancel(.key(key, principal: who.user)))
    }
}

package import Primitives

// The permissions that each command requires. They are checked when the command is applied, against the
// grants at that log position. All replicas therefore reach the same decision, and the check cannot be
// bypassed through another route, a transaction or a lease.

/// A permission that the caller needs for a request.
package struct RequiredPermission: Sendable, Equatable {
    package let permission: Permission, kind: ResourceKind, scope: ResourceScope
    /// Whether the resource name was looked up in the state instead of being supplied in the request. An
    /// error reveals such a name only to a caller that may read the resource.
    private(set) var isConcealed = false

    /// A copy of this requirement, marked as having a resource name that the caller did not supply. A
    /// permission error reveals such a name only if the caller may read the resource.
    package var concealed: RequiredPermission {
        var requirement = self
        requirement.isConcealed = true
        return requirement
    }

    /// Requires a permission on the resources in a scope, by default all of the kind.
    package init(_ permission: Permission, _ kind: ResourceKind, _ scope: ResourceScope = .whole) {
        (self.permission, self.kind, self.scope) = (permission, kind, scope)
    }

    /// Requires a permission on one resource.
    package init(_ permission: Permission, _ kind: ResourceKind, _ name: String) {
        self.init(permission, kind, .name(name))
    }

    /// The permission for a lock, an election or a semaphore.
    init(_ permission: Permission, _ lock: LockID) {
        self.init(permission, lock.kind.resourceKind, lock.name)
    }

    /// Returns a requirement for the same permission and resource kind, but only on the named resource.
    func scoped(to name: String) -> RequiredPermission { RequiredPermission(permission, kind, name) }

    /// Requires a permission on a resource pattern in grant syntax. Returns nil if the pattern is invalid, is
    /// `*`, or names a namespace.
    package init?(_ permission: Permission, resource: String) {
        guard let pattern = Grant([], to: resource), let kind = pattern.kind, pattern.namespace == nil else {
            return nil
        }
        self.init(permission, kind, pattern.isPrefix ? .all(pattern.names) : .name(pattern.name))
    }
}

/// Checks requests against a principal's permissions at one log position.
package struct Authorizer: Sendable {
    let principal: Principal
    /// The principal's permissions, or nil if the principal is unknown.
    let permissions: Permissions?
    /// Whether authorization considers which user owns a resource, such as a lease. False while commands are
    /// applied without ``ReplayRules/checksOwners``.
    let checksOwners: Bool
    /// Tells the principal's user from other users that have had its name.
    let generation: UInt64

    var isKnown: Bool { if case .some = permissions { true } else { false } }

    package func requireIdentity() throws(AccessRejection) {
        if !isKnown { throw .unknownPrincipal }
    }

    /// Returns the rejection if the principal lacks any of these permissions, or nil if it has them all.
    package func rejection(of requiredPermissions: [RequiredPermission]) -> AccessRejection? {
        do throws(AccessRejection) {
            try requireIdentity()
            for requirement in requiredPermissions {
                try require(requirement)
                if requirement.kind != .kv { try requireForEquivalentNames(requirement) }
            }
            return nil
        } catch { return error }
    }

    /// Throws if a deny rule matches a Unicode-equivalent spelling of the resource name. Nodes treat such
    /// spellings as the same topic, inbox or task kind. Do not call this when applying commands: Unicode
    /// tables vary by release, so replicas could diverge.
    private func requireForEquivalentNames(_ requirement: RequiredPermission) throws(AccessRejection) {
        guard case .name(let name) = requirement.scope, !requirement.isConcealed,
            permissions?.deniesEquivalent(of: name, requirement.permission, requirement.kind) == true
        else { return }
        throw .denied(user: principal.user, requirement.permission, requirement.kind, name: name)
    }

    /// Returns whether the caller may read a resource's past state transitions. For a lease, having owned it
    /// is not enough, because the owner is forgotten when the lease ends.
    package func allowsHistory(_ requirement: RequiredPermission) -> Bool {
        guard requirement.kind == .leases, case .name(let id) = requirement.scope else {
            return allows(requirement)
        }
        return permissions?.sharesLease(String(decoding: id, as: UTF8.self), for: .read) ?? false
    }

    package func allows(_ requirement: RequiredPermission) -> Bool {
        permissions?.allows(requirement.permission, requirement.kind, requirement.scope) ?? false
    }

    fileprivate func require(all requiredPermissions: [RequiredPermission]) throws(AccessRejection) {
        for requirement in requiredPermissions { try require(requirement) }
    }

    package func require(_ requirement: RequiredPermission) throws(AccessRejection) {
        guard let permissions else { throw .unknownPrincipal }
        guard !permissions.allows(requirement.permission, requirement.kind, requirement.scope) else { return }
        let name: [UInt8] =
            switch requirement.scope {
            case .name(let name): name
            case .all(let range): range.start
            case .some: []
            }
        let isShown =
            !requirement.isConcealed || permissions.allows(.read, requirement.kind, requirement.scope)
        throw .denied(
            user: principal.user, requirement.permission, requirement.kind, name: isShown ? name : [])
    }

    func require(_ permission: Permission, _ key: UnsafeRawBufferPointer) throws(AccessRejection) {
        guard let permissions else { throw .unknownPrincipal }
        guard unsafe !permissions.allows(permission, .kv, key) else { return }
        throw unsafe .denied(user: principal.user, permission, .kv, name: [UInt8](key))
    }

    fileprivate func require(_ permission: Permission, _ lock: LockID) throws(AccessRejection) {
        try require(RequiredPermission(permission, lock))
    }

    fileprivate func require(_ permission: Permission, key: [UInt8]) throws(AccessRejection) {
        try require(RequiredPermission(permission, .kv, .name(key)))
    }
}

extension LockKind {
    /// The resource kind that grants use for this kind of lock.
    package var resourceKind: ResourceKind {
        switch self {
        case .lock: .locks
        case .election: .elections
        case .semaphore: .semaphores
        }
    }
}

extension Access {
    /// Returns an authorizer with the principal's permissions at the given time.
    package func authorizer(_ principal: Principal, at time: WallTime, rules: ReplayRules = .current)
        -> Authorizer
    {
        Authorizer(
            principal: principal, permissions: permissions(of: principal, at: time, rules: rules),
            checksOwners: rules.checksOwners, generation: generation(of: principal.user)
        )
    }
}

extension Keyspace {
    /// Returns an authorizer with the principal's permissions at the current log position.
    func authorizer(_ principal: Principal) -> Authorizer { access.authorizer(principal, at: lastTime) }

    /// Returns the reason that the principal may not perform an operation, or nil if it may.
    func denial(
        of operation: borrowing OperationView, behind fences: [Fence], by authorizer: Authorizer
    ) -> Rejection? {
        // Users, roles and tokens are protected even while access control is disabled.
        let isEnforced = unsafe access.isEnabled || operation.changesAccess
        guard isEnforced, authorizer.isKnown || authorizer.principal != .node else { return nil }
        do throws(AccessRejection) {
            for fence in fences { try authorizer.require(.read, fence.lock) }
            try unsafe require(operation, of: authorizer)
            return nil
        } catch { return .access(error) }
    }

    private func require(_ operation: borrowing OperationView, of authorizer: Authorizer)
        throws(AccessRejection)
    {
        switch unsafe operation {
        case .put(let put, let condition, let returnPrevious):
            try unsafe authorizer.require(.write, put.key)
            if condition != nil || returnPrevious { try unsafe authorizer.require(.read, put.key) }
        case .delete(let key, let condition, let returnPrevious, let mustExist):
            try unsafe authorizer.require(.write, key)
            if condition != nil || returnPrevious || mustExist { try unsafe authorizer.require(.read, key) }
        case .deleteRange(let start, let end):
            let range = unsafe KeyRange(start: [UInt8](start), end: end.map { unsafe [UInt8]($0) })
            try authorizer.require(RequiredPermission(.write, .kv, .all(range)))
        case .increment(let key, _):
            try unsafe authorizer.require(.write, key)
            try unsafe authorizer.require(.read, key)
        case .batch(let puts, let createOnly):
            for index in unsafe puts.indices {
                try unsafe authorizer.require(.write, puts[index].key)
                if createOnly { try unsafe authorizer.require(.read, puts[index].key) }
            }
        case .compact(let revision):
            // Compacting to revision zero needs no permission, because it changes nothing visible. Nodes
            // propose it to free the memory of revisions that are already compacted.
            if revision > .zero { try authorizer.require(RequiredPermission(.admin, .cluster)) }
        case .transaction(let transaction): try require(transaction, of: authorizer)
        case .leasedPut(let put, let condition, let returnPrevious, let lease):
            try unsafe authorizer.require(.write, put.key)
            if condition != nil || returnPrevious { try unsafe authorizer.require(.read, put.key) }
            try require(lease, of: authorizer)
        case .coordinate(let command):
            guard let requiredPermissions = requiredPermissions(of: command, by: authorizer) else { return }
            try authorizer.requireIdentity()
            try authorizer.require(all: requiredPermissions)
            for name in command.action?.administeredNamespaces ?? [] {
                try access.requireAdministrator(of: name, authorizer, at: lastTime)
            }
        }
    }

    /// Requires the permissions for all branches of a transaction, including nested ones. Checking only the
    /// executed branch would let a permission error reveal which branch was taken.
    func require(_ transaction: Transaction, of authorizer: Authorizer) throws(AccessRejection) {
        for condition in transaction.conditions {
            switch condition {
            case .value(let key, _, _), .revision(let key, _, _), .createRevision(let key, _, _),
                .version(let key, _, _), .lease(let key, _, _):
                try authorizer.require(.read, key: key)
            case .count(let range, _, _): try authorizer.require(RequiredPermission(.read, .kv, .all(range)))
            case .leaseExists(let id, _):
                try authorizer.require(all: requiredPermissions(to: .read, lease: id, by: authorizer))
            case .held(let fence, _): try authorizer.require(.read, fence.lock)
            }
        }
        for step in transaction.then + (transaction.otherwise ?? []) {
            switch step {
            case .put(let key, _, let returnPrevious), .delete(let key, let returnPrevious):
                try authorizer.require(.write, key: key)
                if returnPrevious { try authorizer.require(.read, key: key) }
            case .leasedPut(let key, _, let returnPrevious, let lease):
                try authorizer.require(.write, key: key)
                if returnPrevious { try authorizer.require(.read, key: key) }
                try require(lease, of: authorizer)
            case .deleteRange(let range): try authorizer.require(RequiredPermission(.write, .kv, .all(range)))
            case .increment(let key, _):
                try authorizer.require(.write, key: key)
                try authorizer.require(.read, key: key)
            case .get(let key): try authorizer.require(.read, key: key)
            case .list(let range, _): try authorizer.require(RequiredPermission(.read, .kv, .all(range)))
            case .transaction(let nested): try require(nested, of: authorizer)
            case .topic(let step): try authorizer.require(step.permission)
            case .participant(let step): try authorizer.require(all: step.permissions)
            case .enqueue(let queue, _): try authorizer.require(RequiredPermission(.write, .queues, queue))
            case .acknowledge(let queue, _):
                try authorizer.require(RequiredPermission(.acquire, .queues, queue))
            }
        }
    }

    /// Returns the permissions that a coordination command requires, or nil if it needs no authentication.
    private func requiredPermissions(of command: CoordinationCommand, by authorizer: Authorizer)
        -> [RequiredPermission]?
    {
        switch command {
        // Only nodes propose these commands; clients cannot send them.
        case .timers, .agree, .abandon: nil
        case .history: [RequiredPermission(.admin, .cluster)]
        case .cancel(.id(let id)):
            authorizer.checksOwners && id.wasSent(by: authorizer.owner)
                ? [] : [RequiredPermission(.write, .requests)]
        case .cancel(.key(_, let principal)):
            principal == authorizer.owner ? [] : [RequiredPermission(.write, .requests)]
        // A user may write its own password, but not choose its owner.
        case .conditional(let condition, _)
        where condition.previousOwner != nil && condition.setting.kind == .user:
            [RequiredPermission(.admin, .auth)]
        case .conditional(_, let command): requiredPermissions(of: command, by: authorizer)
        case .announce: [RequiredPermission(.write, .participants)]
        case .act(let action):
            action.value.requiredPermissions(in: self, by: authorizer).map {
                authorizer.checksOwners
                    ? $0 + requiredPermissions(toAttachTo: action.value.attachedLease, by: authorizer) : $0
            }
        }
    }

    func requiredPermissions(toAttachTo lease: String?, by authorizer: Authorizer) -> [RequiredPermission] {
        lease.map { requiredPermissions(to: .acquire, lease: $0, by: authorizer) } ?? []
    }

    private func require(_ lease: LeaseChoice, of authorizer: Authorizer) throws(AccessRejection) {
        if case .existing(let id) = lease {
            try authorizer.require(all: requiredPermissions(toAttachTo: id, by: authorizer))
        }
    }
}

extension OperationView {
    /// Whether the operation changes users, roles or tokens.
    fileprivate var changesAccess: Bool {
        switch unsafe self {
        case .coordinate(let command): command.action is any AccessAction
        default: false
        }
    }
}

extension Operation {
    /// If the operation cancels a request by idempotency key, returns a copy that looks up the key among the
    /// requests of the caller's user. Other operations are returned unchanged.
    package func scoped(by caller: ResolvedPrincipal) -> Operation {
        guard case .coordinate(.cancel(.key(let key, _))) = self else { return self }
        return .coordinate(.cancel(.key(key, principal: caller.authorizer.owner)))
    }
}

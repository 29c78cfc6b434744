public import Primitives

// What each command needs. It is looked at where the command is applied, by the rights of that moment: every
// replica comes to the same, and nobody gets past it by another route, inside a transaction or under a lease.

/// A right to things of a kind that somebody needs for what he asks.
package struct Need: Sendable, Equatable {
    package let right: Right, kind: ThingKind, reach: Reach
    /// Whether the name comes from the state instead of the request.
    private(set) var isConcealed = false

    /// The same need for a name that the caller did not supply. A denial shows that name only to a caller
    /// that may read the resource.
    package var concealed: Need {
        var need = self
        need.isConcealed = true
        return need
    }

    /// The right to some of the things, or to all.
    package init(_ right: Right, _ kind: ThingKind, _ reach: Reach = .whole) {
        (self.right, self.kind, self.reach) = (right, kind, reach)
    }

    /// The right to one thing.
    package init(_ right: Right, _ kind: ThingKind, _ name: String) { self.init(right, kind, .name(name)) }

    /// The permission for a lock, an election or a semaphore.
    init(_ right: Right, _ seat: SeatName) { self.init(right, seat.kind.things, seat.name) }

    /// The same permission for the resource with this name.
    func scoped(to name: String) -> Need { Need(right, kind, name) }

    /// The right to what a grant would say so; nil if it says nothing, or everything.
    package init?(_ right: Right, resource: String) {
        guard let meant = Grant([], to: resource), let kind = meant.kind else { return nil }
        self.init(right, kind, meant.isPrefix ? .all(meant.names) : .name(meant.name))
    }
}

/// Somebody with his rights, as they are at one place of the log.
package struct Judge: Sendable {
    let who: Principal
    /// Nil: nobody knows him.
    let permissions: Permissions?
    /// False while commands are applied by the rules from before ``FormatLevel/owners``.
    let knowsOwners: Bool

    var isKnown: Bool { if case .some = permissions { true } else { false } }

    package func demandIdentity() throws(AccessRefusal) {
        if !isKnown { throw .unknownPrincipal }
    }

    /// Why he is refused what needs all of this; nil if he is not.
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

    /// Nodes look up topics, inboxes and kinds as strings, for which canonically equivalent spellings are
    /// equal, so a denial covers those too. Unicode tables vary by release: not for applying commands.
    private func demandUnderAnySpelling(_ need: Need) throws(AccessRefusal) {
        guard case .name(let name) = need.reach, !need.isConcealed,
            permissions?.deniesEquivalent(of: name, need.right, need.kind) == true
        else { return }
        throw .denied(user: who.user, need.right, need.kind, name: name)
    }

    /// Whether the caller may read the past of a resource. The owner of a lease is forgotten with it, so that
    /// takes a permission that does not depend on the owner.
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
    /// As rights are given for it.
    package var things: ThingKind {
        switch self {
        case .lock: .locks
        case .election: .elections
        case .semaphore: .semaphores
        }
    }
}

extension Access {
    /// Somebody with his rights of some moment.
    package func judge(_ who: Principal, at time: WallTime, level: FormatLevel = .newest) -> Judge {
        Judge(
            who: who, permissions: permissions(of: who, at: time, level: level), knowsOwners: level >= .owners
        )
    }
}

extension Keyspace {
    /// Somebody with his rights, as they are at this place of the log.
    func judge(_ who: Principal) -> Judge { access.judge(who, at: lastTime) }

    /// Why somebody may not have an operation carried out; nil if he may.
    func denial(
        of operation: borrowing OperationView, behind fences: [Fence], by judge: Judge
    ) -> Refusal? {
        // Users are kept from strangers as soon as there are any.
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
            // That changes nothing: nodes say it to free what is due.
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

    /// Whatever may be done by any branch, however deep: else a refusal would tell which one was chosen.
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

    /// Nil: it is for everybody.
    private func needs(of command: CoordinationCommand, by judge: Judge) -> [Need]? {
        switch command {
        // Only nodes say these.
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
    /// Whether it is about users, roles or tokens.
    fileprivate var isAboutAccess: Bool {
        switch unsafe self {
        case .coordinate(.act(let action)): action.value is any AccessAction
        default: false
        }
    }
}

extension Operation {
    /// Not before the cluster has agreed on this level is it proposed.
    public var leastLevel: FormatLevel {
        guard case .coordinate(.act(let action)) = self else { return .first }
        return type(of: action.value).leastLevel
    }

    /// As somebody means it: an idempotency key is one of his own.
    public func claimed(by who: Principal) -> Operation {
        guard case .coordinate(.cancel(.key(let key, _))) = self else { return self }
        return .coordinate(.cancel(.key(key, principal: who.user)))
    }
}

public import Primitives

// What each command needs. It is looked at where the command is applied, by the rights of that moment: every
// replica comes to the same, and nobody gets past it by another route, inside a transaction or under a lease.

/// A right to things of a kind that somebody needs for what he asks.
package struct Need: Sendable, Equatable {
    package let right: Right, kind: ThingKind, reach: Reach

    /// The right to some of the things, or to all.
    package init(_ right: Right, _ kind: ThingKind, _ reach: Reach = .whole) {
        (self.right, self.kind, self.reach) = (right, kind, reach)
    }

    /// The right to one thing.
    package init(_ right: Right, _ kind: ThingKind, _ name: String) { self.init(right, kind, .name(name)) }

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
    private let permissions: Permissions?

    init(_ who: Principal, _ permissions: Permissions?) { (self.who, self.permissions) = (who, permissions) }

    var isKnown: Bool { if case .some = permissions { true } else { false } }

    package func demandIdentity() throws(AccessRefusal) {
        if !isKnown { throw .unknownPrincipal }
    }

    /// Why he is refused what needs all of this; nil if he is not.
    package func refusal(of needs: [Need]) -> AccessRefusal? {
        do throws(AccessRefusal) {
            try demandIdentity()
            for need in needs { try demand(need) }
            return nil
        } catch { return error }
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
        throw .denied(user: who.user, need.right, need.kind, name: name)
    }

    fileprivate func demand(_ right: Right, _ key: UnsafeRawBufferPointer) throws(AccessRefusal) {
        guard let permissions else { throw .unknownPrincipal }
        guard unsafe !permissions.allow(right, .kv, key) else { return }
        throw unsafe .denied(user: who.user, right, .kv, name: [UInt8](key))
    }

    fileprivate func demand(_ right: Right, _ seat: SeatName) throws(AccessRefusal) {
        try demand(Need(right, seat.kind.things, seat.name))
    }

    fileprivate func demand(_ right: Right, key: [UInt8]) throws(AccessRefusal) {
        try demand(Need(right, .kv, .name(key)))
    }

    /// Keys that are put under somebody's lease end with it.
    fileprivate func demand(_ lease: LeaseChoice) throws(AccessRefusal) {
        if case .existing(let id) = lease { try demand(Need(.acquire, .leases, id)) }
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
    package func judge(_ who: Principal, at time: WallTime) -> Judge {
        Judge(who, permissions(of: who, at: time))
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
            try judge.demand(lease)
        case .coordinate(let command):
            guard let needs = needs(of: command, by: judge) else { return }
            try judge.demandIdentity()
            for need in needs { try judge.demand(need) }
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
            case .leaseExists(let id, _): try judge.demand(Need(.read, .leases, id))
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
                try judge.demand(lease)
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
        case .lease(let command): needs(of: command, by: judge)
        case .history: [Need(.admin, .cluster)]
        case .cancel(.id): [Need(.write, .requests)]
        case .cancel(.key(_, let principal)):
            principal == judge.who.user ? [] : [Need(.write, .requests)]
        case .announce: [Need(.write, .participants)]
        case .act(let action): action.value.needs(in: self, by: judge.who)
        case .seat(let command): needs(of: command)
        case .task(let command): needs(of: command)
        case .job(let command):
            switch command {
            case .begin, .cancel: [Need(.write, .jobs)]
            case .claim, .heartbeat, .complete, .fail, .release: [Need(.acquire, .jobs)]
            }
        case .participant(let command):
            switch command {
            case .register(let name, _, _, _), .remove(let name), .take(let name, _):
                [Need(.acquire, .participants, name)]
            case .send(let letter): letter.to.map { Need(.write, .participants, $0.inbox) }
            }
        }
    }

    /// With a lease everything ends that is under it, the keys of others too.
    private func needs(of command: LeaseCommand, by judge: Judge) -> [Need] {
        func end(_ id: String) -> [Need] {
            var needs = [Need(.acquire, .leases, id)]
            // There may be very many: the first that is forbidden is enough.
            forEachKey(ofLease: id) { row in
                guard unsafe (try? judge.demand(.write, row.record.key)) == nil else { return true }
                needs.append(Need(.write, .kv, .name(row.key)))
                return false
            }
            return needs
        }
        switch command {
        case .grant(let terms):
            // The store makes a name that begins like this.
            return terms.id.map { [Need(.acquire, .leases, $0)] }
                ?? [Need(.acquire, .leases, .all(.prefix(Array("l-".utf8))))]
        case .renew(let id, let timeToLive):
            let isShorter = timeToLive.map { $0 < lease(id)?.terms.timeToLive ?? 0 } ?? false
            return isShorter ? end(id) : [Need(.acquire, .leases, id)]
        case .revoke(let id): return end(id)
        }
    }

    private func needs(of command: SeatCommand) -> [Need] {
        func need(_ right: Right, _ seat: SeatName) -> Need { Need(right, seat.kind.things, seat.name) }
        switch command {
        case .acquire(let request):
            return [need(.acquire, request.seat)]
                + (request.lease.map { [Need(.acquire, .leases, $0)] } ?? [])
        case .release(let seat, _), .renew(let seat, _), .proclaim(let seat, _, _):
            return [need(.acquire, seat)]
        case .configure(let name, _): return [Need(.write, .semaphores, name)]
        case .clear(let seat): return [need(.write, seat)]
        }
    }

    private func needs(of command: TaskCommand) -> [Need] {
        /// Of a task that there is not nothing is told but that.
        func need(_ right: Right, _ id: TaskID) -> [Need] {
            [task(id).map { Need(right, .tasks, $0.kind) } ?? Need(right, .tasks, .some)]
        }
        switch command {
        case .add(let task): return [Need(.write, .tasks, task.kind)]
        case .addMany(let batch): return batch.items.map { Need(.write, .tasks, $0.task.kind) }
        case .claim(_, let kinds, _):
            return kinds.isEmpty ? [Need(.acquire, .tasks)] : kinds.map { Need(.acquire, .tasks, $0) }
        case .heartbeat(let id, _), .progress(let id, _, _), .complete(let id, _, _), .fail(let id, _, _, _),
            .release(let id, _):
            return need(.acquire, id)
        case .cancel(let id): return need(.write, id)
        case .register(let worker, _, _, _), .remove(let worker): return [Need(.acquire, .workers, worker)]
        // What it adds later it adds for whoever made it.
        case .schedule(let name, let plan):
            return [Need(.write, .schedules, name), Need(.write, .tasks, plan.task.kind)]
        case .unschedule(let name): return [Need(.write, .schedules, name)]
        }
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

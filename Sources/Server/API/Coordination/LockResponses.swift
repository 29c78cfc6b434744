// Responses to lock, election and semaphore requests.

import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    func render(
        _ outcome: LockOutcome, of lock: LockID, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        func respond(_ status: Int = 200, _ members: (inout JSONWriter) -> Void) -> HTTP.Response {
            writeResponse(plan, status: status, revision: context.revision, context: context) { json in
                json.field("name", lock.name)
                members(&json)
            }
        }
        switch outcome {
        case .granted(let grant):
            // A grant does not renew the client's own lease, so only that lease's renewals tell its validity.
            guard (plan.action as? AcquireLock)?.request.lease == nil else {
                return respond { write(grant, remaining: nil, to: &$0) }
            }
            let remaining: Int64 = grant.lease.settings.timeToLive - (context.validity?.age ?? 0)
            return respond { json in
                write(grant, remaining: remaining, to: &json)
                json.field(context.validity)
            }
        case .proclaimed(let grant): return respond { write(grant, remaining: nil, to: &$0) }
        case .renewed(let grant):
            return respond { json in
                write(grant, remaining: grant.lease.settings.timeToLive, to: &json)
                json.field(context.validity)
            }
        case .released(let wasHeld): return respond { $0.field("released", wasHeld) }
        case .configured(let permits, let held, let isNew):
            var response = respond(isNew ? 201 : 200) { json in
                json.field("permits", permits)
                json.field("held", held)
                json.field("available", permits > held ? permits - held : 0)
            }
            if isNew { addLocation("/semaphores/", lock.name, to: &response) }
            return response
        case .cleared(let holders, let waiters):
            return respond { json in
                json.field(lock.kind == .semaphore ? "deleted" : "broken", true)
                json.field("holders", holders)
                if lock.kind == .semaphore { json.field("waiters", waiters) }
            }
        case .waitFailed(let rejection):
            return problem(lockProblem(rejection, context), traits: plan.traits, context: context)
        case .waiting:
            return problem(
                .internal, detail: "a response was rendered for a lock request that is still waiting",
                traits: plan.traits, context: context)
        }
    }

    /// Converts a rejected lock operation to an HTTP error (`Problem`).
    func lockProblem(_ rejection: LockRejection, _ context: ResponseContext) -> Problem {
        switch rejection {
        case .held(let block): return problem(block, context)
        case .notHolder(let lock, let token):
            return Problem(
                .notHolder, "\(lock.kind) '\(lock.name)' is not held with token \(token)"
            ).with("name", .text(lock.name))
        case .notFound(let lock):
            let detail =
                lock.kind == .semaphore
                ? "there is no semaphore '\(lock.name)'"
                : "\(lock.kind) '\(lock.name)' has no holder and no waiters"
            return Problem(lock.kind == .semaphore ? .semaphoreNotFound : .lockNotFound, detail)
                .with("name", .text(lock.name))
        case .tooManyWaiters(let lock):
            return Problem(
                .tooManyWaiters, "\(Store.Limits.lockWaiters) requests are already waiting for '\(lock.name)'"
            ).with("name", .text(lock.name))
        case .tooManyPermits(let lock, let requested, let permits):
            return Problem(
                .invalid,
                "semaphore '\(lock.name)' has only \(permits) permits, so \(requested) can never be acquired"
            ).with(
                "errors",
                .errors([.init(field: "permits", message: "exceeds the semaphore's total of \(permits)")]))
        case .leaseEnded(_, let lease): return Self.problem(.leaseNotFound(lease))
        case .waiterExpired(let lock):
            return Problem(
                .grantEnded,
                "the request lost its place in the queue of '\(lock.name)', because no node confirmed that "
                    + "its client was connected"
            ).with("name", .text(lock.name))
        case .delayedKey(let key, let delay): return Self.problem(delayedKey: key, delay)
        }
    }

    static func problem(delayedKey key: [UInt8], _ delay: RestoreDelay) -> Problem {
        var problem: Problem = Problem(
            .lockHeld,
            "a conditional write of '\(readable(key))' with a lease or ttl must wait; "
                + delay.explanation(remedy: "deleting the key without a condition"))
        problem.retryAfter = 1
        return problem
    }

    private func problem(_ block: LockConflict, _ context: ResponseContext) -> Problem {
        let name = block.lock.name
        let delay: String? = block.restoreDelay.map {
            $0.explanation(remedy: block.lock.kind == .lock ? "DELETE with ?force on the lock" : nil) + "; "
        }
        let position = (delay ?? "") + "a waiting request would be at position \(block.position) in the queue"
        var problem: Problem
        switch block.lock.kind {
        case .lock:
            let holder = block.holder.map { $0.owner.isEmpty ? "an unnamed owner" : "'\($0.owner)'" }
            let cause: String = block.restoreDelay == nil ? " after a lease expired" : ""
            let isReserved: Bool = block.position > 1 && block.restoreDelay == nil
            let closed: String = isReserved ? "is kept for an earlier waiter" : "is in its lock delay\(cause)"
            let state = holder.map { "is held by \($0)" } ?? closed
            problem = Problem(.lockHeld, "lock '\(name)' \(state); \(position)")
        case .election:
            let leader = block.holder.map { "'\($0.owner)' is the leader" } ?? "there is no leader yet"
            problem = Problem(.electionLost, "election '\(name)': \(leader); \(position)")
        case .semaphore:
            problem = Problem(
                .noPermits, "semaphore '\(name)' has \(block.available) permits available; \(position)")
        }
        problem = problem.with("name", .text(name))
        var seconds: Int64 = 1
        if let holder = block.holder {
            let remaining = timeLeft(holder, context)
            var json = JSONWriter()
            json.beginObject()
            write(holder: holder, remaining: remaining, to: &json)
            json.endObject()
            problem = problem.with(
                block.lock.kind == .election ? "elected" : "holder", .json(json.take()))
            if let remaining {
                problem = problem.with("remaining_ms", .number(UInt64(max(0, remaining))))
                seconds = max(1, (remaining + 999) / 1000)
            }
        }
        problem = problem.with("queue_position", .number(UInt64(block.position)))
        if block.lock.kind == .semaphore { problem = problem.with("available", .number(block.available)) }
        problem.retryAfter = Int(seconds)
        return problem
    }

    private func timeLeft(_ grant: LockGrant, _ context: ResponseContext) -> Int64? {
        context.timeLeft?(grant.lease.timer)
    }

    /// Writes the JSON that tells a client about the lock it was granted.
    private func write(_ grant: LockGrant, remaining: Int64?, to json: inout JSONWriter) {
        switch grant.lock.kind {
        case .lock:
            json.field("token", grant.token)
            if !grant.owner.isEmpty { json.field("owner", grant.owner) }
            json.field("mode", grant.mode == .read ? "read" : "write")
        case .election:
            json.field("leader", grant.owner)
            json.field("value", grant.value)
            json.field("term", grant.token)
            json.field("token", grant.token)
        case .semaphore:
            json.field("token", grant.token)
            if !grant.owner.isEmpty { json.field("owner", grant.owner) }
            json.field("permits", grant.permits)
            json.field("available", grant.available)
        }
        json.field("lease", grant.lease.id)
        json.field("ttl_ms", grant.lease.settings.timeToLive)
        if let remaining { json.field("remaining_ms", remaining) }
        json.field("acquired_revision", grant.revision.rawValue)
    }

    /// Writes the JSON that describes a lock's holder to other clients.
    private func write(holder: LockGrant, remaining: Int64?, to json: inout JSONWriter) {
        let isElection = holder.lock.kind == .election
        json.field(isElection ? "candidate" : "owner", holder.owner)
        if let user = holder.user { json.field("user", user) }
        if isElection {
            json.field("value", holder.value)
            json.field("term", holder.token)
        }
        json.field("token", holder.token)
        if holder.lock.kind == .semaphore { json.field("permits", holder.permits) }
        json.field("lease", holder.lease.id)
        json.field("since", holder.since.rfc3339)
        if let remaining { json.field("remaining_ms", remaining) }
        json.field("acquired_revision", holder.revision.rawValue)
    }
}

// MARK: - Reads

/// A point-in-time snapshot of a lock, election or semaphore.
struct LockSnapshot {
    let lock: LockID
    let state: LockState?
    /// The first holders, up to the limit.
    let holders: [LockGrant]
    /// The first waiters, up to the limit.
    let queue: [LockQueueEntry]

    init(of lock: LockID, in keyspace: Keyspace, limit: Int) {
        self.lock = lock
        state = keyspace.lock(lock)
        holders = keyspace.holders(of: lock, limit: limit)
        queue = keyspace.queue(of: lock, limit: limit)
    }
}

extension HTTPAPI {
    func render(
        _ snapshot: LockSnapshot, _ revision: Revision, _ traits: RequestTraits, _ context: ResponseContext
    ) -> HTTP.Response {
        let lock: LockID = snapshot.lock
        if lock.kind == .semaphore, snapshot.state == nil {
            return problem(lockProblem(.notFound(lock), context), traits: traits, context: context)
        }
        if lock.kind == .election, snapshot.holders.isEmpty {
            let problem = Problem(.noLeaderElected, "election '\(lock.name)' has no leader")
                .with("name", .text(lock.name))
                .with("candidates", .number(UInt64(snapshot.state?.waiterCount ?? 0)))
            return self.problem(problem, traits: traits, context: context)
        }
        return json(revision: revision, traits: traits, context: context) { json in
            json.beginObject()
            write(snapshot, context, to: &json)
            json.endObject()
        }
    }

    /// Writes a snapshot's fields into the current JSON object.
    func write(_ snapshot: LockSnapshot, _ context: ResponseContext, to json: inout JSONWriter) {
        let (lock, state, holders) = (snapshot.lock, snapshot.state, snapshot.holders)
        json.field("name", lock.name)
        switch lock.kind {
        case .lock:
            json.field("held", !holders.isEmpty)
            let writer = holders.first { $0.mode == .write }
            if let writer { write("holder", [writer], context, asOne: true, to: &json) }
            write("readers", holders.filter { $0.mode == .read }, context, to: &json)
        case .election: write("leader", holders, context, asOne: true, to: &json)
        case .semaphore:
            json.field("permits", state?.permits ?? 0)
            json.field("held", state?.held ?? 0)
            json.field("available", state?.available ?? 0)
            write("holders", holders, context, to: &json)
        }
        if lock.kind != .election { json.field("holder_count", state?.holderCount ?? 0) }
        if let delay = state?.delay {
            json.field("closed", true)
            if let remaining = context.timeLeft?(delay) { json.field("closed_ms", remaining) }
        }
        write(snapshot.queue, of: lock.kind, to: &json)
        json.field("queue_length", state?.waiterCount ?? 0)
    }

    private func write(
        _ name: String, _ holders: [LockGrant], _ context: ResponseContext, asOne: Bool = false,
        to json: inout JSONWriter
    ) {
        json.name(name)
        if asOne, holders.isEmpty { return json.null() }
        if !asOne { json.beginArray() }
        for holder in asOne ? holders.prefix(1) : holders[...] {
            json.beginObject()
            write(holder: holder, remaining: timeLeft(holder, context), to: &json)
            json.endObject()
        }
        if !asOne { json.endArray() }
    }

    private func write(_ queue: [LockQueueEntry], of kind: LockKind, to json: inout JSONWriter) {
        json.name(kind == .election ? "candidates" : "queue")
        json.beginArray()
        for waiter in queue {
            json.beginObject()
            json.field(kind == .election ? "candidate" : "owner", waiter.owner)
            if let user = waiter.user { json.field("user", user) }
            switch kind {
            case .lock: json.field("mode", waiter.mode == .read ? "read" : "write")
            case .election:
                json.field("value", waiter.value)
                json.field("priority", waiter.priority)
            case .semaphore: json.field("permits", waiter.permits)
            }
            json.field("since", waiter.since.rfc3339)
            json.field("position", waiter.position)
            json.endObject()
        }
        json.endArray()
    }

    /// Writes the fields of a list's item.
    func write(
        _ state: LockState, _ first: LockGrant?, _ context: ResponseContext, to json: inout JSONWriter
    ) {
        json.field("name", state.lock.name)
        switch state.lock.kind {
        case .lock:
            json.field("held", state.holderCount > 0)
            if let first, first.mode == .write { write("holder", [first], context, asOne: true, to: &json) }
            json.field("holder_count", state.holderCount)
        case .election: if let first { write("leader", [first], context, asOne: true, to: &json) }
        case .semaphore:
            json.field("permits", state.permits)
            json.field("held", state.held)
            json.field("available", state.available)
            json.field("holder_count", state.holderCount)
        }
        json.field("queue_length", state.waiterCount)
    }
}

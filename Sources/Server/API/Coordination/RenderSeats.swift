// Responses to lock, election and semaphore requests.

import HTTP
import JSON
import Primitives
import Store

extension NativeAPI {
    func render(
        _ outcome: SeatOutcome, of seat: SeatName, plan: WritePlan, context: AnswerContext
    ) -> HTTP.Response {
        func tell(_ status: Int = 200, _ members: (inout JSONWriter) -> Void) -> HTTP.Response {
            answer(plan, status: status, revision: context.revision, context: context) { json in
                json.field("name", seat.name)
                members(&json)
            }
        }
        switch outcome {
        case .granted(let grant):
            // A private lease starts with the grant. Reporting its full TTL keeps a replayed response
            // identical.
            let left = grant.lease.isPrivate ? grant.lease.terms.timeToLive : nil
            return tell { write(grant, left: left, to: &$0) }
        case .proclaimed(let grant): return tell { write(grant, left: nil, to: &$0) }
        case .renewed(let grant):
            return tell { write(grant, left: grant.lease.terms.timeToLive, to: &$0) }
        case .released(let wasHeld): return tell { $0.field("released", wasHeld) }
        case .configured(let permits, let held, let isNew):
            var response = tell(isNew ? 201 : 200) { json in
                json.field("permits", permits)
                json.field("held", held)
                json.field("available", permits > held ? permits - held : 0)
            }
            if isNew {
                var location: [UInt8] = Array("/semaphores/".utf8)
                Percent.encode(Array(seat.name.utf8), keepingSlashes: false, into: &location)
                response.addField("Location", location)
            }
            return response
        case .cleared(let holders, let waiters):
            return tell { json in
                json.field(seat.kind == .semaphore ? "deleted" : "broken", true)
                json.field("holders", holders)
                if seat.kind == .semaphore { json.field("waiters", waiters) }
            }
        case .gaveUp(let refusal):
            return problem(seatProblem(refusal, context), traits: plan.traits, context: context)
        case .waiting:
            return problem(
                .internal, detail: "the request is still waiting", traits: plan.traits, context: context)
        }
    }

    /// Converts a rejected lock operation to a problem.
    func seatProblem(_ refusal: SeatRefusal, _ context: AnswerContext) -> Problem {
        switch refusal {
        case .held(let block): return problem(block, context)
        case .notHolder(let seat, let token):
            return Problem(
                .notHolder, "\(seat.kind.article) '\(seat.name)' is not held with token \(token)"
            ).with("name", .text(seat.name))
        case .notFound(let seat):
            let detail =
                seat.kind == .semaphore
                ? "there is no semaphore '\(seat.name)'"
                : "\(seat.kind.article) '\(seat.name)' has no holder and no waiters"
            return Problem(seat.kind == .semaphore ? .semaphoreNotFound : .lockNotFound, detail)
                .with("name", .text(seat.name))
        case .tooManyWaiters(let seat):
            return Problem(
                .tooManyWaiters, "\(Store.Limits.seatWaiters) requests are already waiting for '\(seat.name)'"
            ).with("name", .text(seat.name))
        case .tooManyPermits(let seat, let wanted, let permits):
            return Problem(
                .invalid,
                "semaphore '\(seat.name)' has only \(permits) permits, so \(wanted) can never be acquired"
            ).with(
                "errors",
                .errors([.init(field: "permits", message: "exceeds the semaphore's total of \(permits)")]))
        case .leaseEnded(_, let lease): return Self.problem(.leaseNotFound(lease))
        }
    }

    private func problem(_ block: SeatBlock, _ context: AnswerContext) -> Problem {
        let name = block.seat.name
        let place = "position \(block.position) in the queue"
        var problem: Problem
        switch block.seat.kind {
        case .lock:
            let holder = block.holder.map { $0.owner.isEmpty ? "an unnamed owner" : "'\($0.owner)'" }
            let state = holder.map { "is held by \($0)" } ?? "is in its lock delay after a lease expired"
            problem = Problem(.lockHeld, "lock '\(name)' \(state); \(place)")
        case .election:
            let leader = block.holder.map { "'\($0.owner)' is the leader" } ?? "there is no leader yet"
            problem = Problem(.electionLost, "election '\(name)': \(leader); \(place)")
        case .semaphore:
            problem = Problem(
                .noPermits, "semaphore '\(name)' has \(block.available) permits available; \(place)")
        }
        problem = problem.with("name", .text(name))
        var seconds: Int64 = 1
        if let holder = block.holder {
            let left = timeLeft(holder, context)
            var json = JSONWriter()
            json.beginObject()
            write(holder: holder, left: left, to: &json)
            json.endObject()
            problem = problem.with(
                block.seat.kind == .election ? "elected" : "holder", .json(json.take()))
            if let left {
                problem = problem.with("remaining_ms", .number(UInt64(max(0, left))))
                seconds = max(1, (left + 999) / 1000)
            }
        }
        problem = problem.with("queue_position", .number(UInt64(block.position)))
        if block.seat.kind == .semaphore { problem = problem.with("available", .number(block.available)) }
        problem.retryAfter = Int(seconds)
        return problem
    }

    private func timeLeft(_ grant: SeatGrant, _ context: AnswerContext) -> Int64? {
        context.timeLeft?(grant.lease.timer)
    }

    /// Writes a grant for its holder.
    private func write(_ grant: SeatGrant, left: Int64?, to json: inout JSONWriter) {
        switch grant.seat.kind {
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
        json.field("ttl_ms", grant.lease.terms.timeToLive)
        if let left { json.field("remaining_ms", left) }
        json.field("acquired_revision", grant.revision.rawValue)
    }

    /// Writes a holder for other clients.
    private func write(holder: SeatGrant, left: Int64?, to json: inout JSONWriter) {
        let isElection = holder.seat.kind == .election
        json.field(isElection ? "candidate" : "owner", holder.owner)
        if isElection {
            json.field("value", holder.value)
            json.field("term", holder.token)
        }
        json.field("token", holder.token)
        if holder.seat.kind == .semaphore { json.field("permits", holder.permits) }
        json.field("lease", holder.lease.id)
        json.field("since", holder.since.rfc3339)
        if let left { json.field("remaining_ms", left) }
        json.field("acquired_revision", holder.revision.rawValue)
    }
}

// MARK: - Reads

/// A point-in-time snapshot of a lock, election or semaphore.
struct SeatPicture {
    let seat: SeatName
    let state: SeatState?
    /// The first holders, up to the limit.
    let holders: [SeatGrant]
    /// The first waiters, up to the limit.
    let queue: [SeatCandidate]

    init(of seat: SeatName, in keyspace: borrowing Keyspace, limit: Int) {
        self.seat = seat
        state = keyspace.seat(seat)
        holders = keyspace.holders(of: seat, limit: limit)
        queue = keyspace.queue(of: seat, limit: limit)
    }
}

extension NativeAPI {
    /// Renders the response to a lock, election or semaphore query.
    func render(
        _ query: SeatQuery, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        guard let seat = query.name else {
            return renderList(query, keyspace: keyspace, traits: traits, context: context)
        }
        if let token = query.token {
            return renderCheck(seat, token, keyspace: keyspace, traits: traits, context: context)
        }
        let picture = SeatPicture(of: seat, in: keyspace, limit: query.limit)
        if seat.kind == .semaphore, picture.state == nil {
            return problem(seatProblem(.notFound(seat), context), traits: traits, context: context)
        }
        if seat.kind == .election, picture.holders.isEmpty {
            let problem = Problem(.noLeaderElected, "election '\(seat.name)' has no leader")
                .with("name", .text(seat.name))
                .with("candidates", .number(UInt64(picture.state?.waiterCount ?? 0)))
            return self.problem(problem, traits: traits, context: context)
        }
        return json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            write(picture, context, to: &json)
            json.endObject()
        }
    }

    /// Writes a snapshot's fields into the current JSON object.
    func write(_ picture: SeatPicture, _ context: AnswerContext, to json: inout JSONWriter) {
        let (seat, state, holders) = (picture.seat, picture.state, picture.holders)
        json.field("name", seat.name)
        switch seat.kind {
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
        if seat.kind != .election { json.field("holder_count", state?.holderCount ?? 0) }
        if let delay = state?.delay {
            json.field("closed", true)
            if let left = context.timeLeft?(delay) { json.field("closed_ms", left) }
        }
        write(picture.queue, of: seat.kind, to: &json)
        json.field("queue_length", state?.waiterCount ?? 0)
    }

    private func write(
        _ name: String, _ holders: [SeatGrant], _ context: AnswerContext, asOne: Bool = false,
        to json: inout JSONWriter
    ) {
        json.name(name)
        if asOne, holders.isEmpty { return json.null() }
        if !asOne { json.beginArray() }
        for holder in asOne ? holders.prefix(1) : holders[...] {
            json.beginObject()
            write(holder: holder, left: timeLeft(holder, context), to: &json)
            json.endObject()
        }
        if !asOne { json.endArray() }
    }

    private func write(_ queue: [SeatCandidate], of kind: SeatKind, to json: inout JSONWriter) {
        json.name(kind == .election ? "candidates" : "queue")
        json.beginArray()
        for waiter in queue {
            json.beginObject()
            json.field(kind == .election ? "candidate" : "owner", waiter.owner)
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

    private func renderCheck(
        _ seat: SeatName, _ token: UInt64, keyspace: borrowing Keyspace, traits: RequestTraits,
        context: AnswerContext
    ) -> HTTP.Response {
        guard keyspace.isHeld(seat, token: token) else {
            let problem = Self.problem(
                Fence(seat, token: token), current: keyspace.currentToken(of: seat))
            return self.problem(problem, traits: traits, context: context)
        }
        return json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("valid", true)
            json.field("name", seat.name)
            json.field("token", token)
            json.endObject()
        }
    }

    private func renderList(
        _ query: SeatQuery, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        let seats = keyspace.seats(
            query.kind, prefix: query.prefix, after: query.after, limit: query.limit + 1)
        var next: String?
        if seats.count > query.limit {
            let last = Array(seats[query.limit - 1].seat.name.utf8)
            next = CursorPosition(revision: .zero, place: .key(last)).token(for: query.fingerprint)
        }
        let items = seats.prefix(query.limit).map { state in
            (state, keyspace.holders(of: state.seat, limit: 1).first)
        }
        var response = json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for (state, first) in items { write(state, first, context, to: &json) }
            json.endArray()
            if let next { json.field("next", next) }
            json.field("revision", keyspace.revision.rawValue)
            json.endObject()
        }
        if let next { response.addField("Link", query.link.next(next)) }
        return response
    }

    private func write(
        _ state: SeatState, _ first: SeatGrant?, _ context: AnswerContext, to json: inout JSONWriter
    ) {
        json.beginObject()
        json.field("name", state.seat.name)
        switch state.seat.kind {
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
        json.endObject()
    }
}

// Requests that wait in the replicated state, and leases that are held for connected clients.
import API
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

// MARK: - Waiting in the state

extension NodeLoop {
    /// The command of a request was applied, and was not refused. It may have to wait; and a client that has
    /// gone meanwhile must not hold anything.
    func finishCoordination(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on connection: ConnectionID
    ) {
        guard server.isWaiting(connection) else {
            waiters.finishTry(connection)
            return giveBack(plan, id, outcome)
        }
        if waitsForMore(plan, outcome, on: connection) { return }
        if outcome.isWaiting { return wait(for: id, plan, on: connection) }
        if let message = plan.message,
            let (record, deliveries) = api.record(of: plan, id: id, outcome: outcome, at: wall)
        {
            outbox.add(record, deliveries, by: user(on: connection))
            if message.wait != nil { return awaitEnd(of: id, message, on: connection) }
        }
        let context = writeContext(plan, id)
        let response = api.render(write: plan, outcome: outcome, context: context)
        guard plan.hold != nil, let lease = heldLease(outcome), response.status < 300 else {
            return answer(connection, response)
        }
        hold(lease, plan, id, on: connection, response, HeldMember(outcome))
    }

    /// The client is gone before it could hear what it was given. If it has a key it may come back for it.
    private func giveBack(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome) {
        guard plan.once == nil else { return }
        if isHeld(by: id) { return abandon(id) }
        // A lease that was only renewed may be another user's, and the caller is no longer known.
        if case .coordinated(.lease(.renewed)) = outcome, node.replica.keyspace.access.isEnabled { return }
        guard plan.hold?.endsAtOnce == true, let lease = heldLease(outcome) else { return }
        carryOutUnattended(.act(AnyAction(RevokeLease(id: lease.id))))
    }

    /// Whether a request has a place or a hold of its own in the state; a lease alone is none.
    private func isHeld(by request: RequestID) -> Bool {
        node.replica.keyspace.coordination.row(of: request) != nil
    }

    func abandon(_ request: RequestID) {
        if isHeld(by: request) { carryOutUnattended(.abandon(request)) }
    }

    /// Proposes something of the node's own, whose outcome nobody waits for.
    func carryOutUnattended(_ command: CoordinationCommand) {
        submit(
            .coordinate(command), token: requests.insert(.unattended), id: requestIDs.next(at: wall),
            deadline: now + .seconds(60), on: nil)
    }

    /// The thing with this row changed. A lease that is gone ends the stream that held it.
    func lookAgain(at row: RowKey) {
        streams.stir(.seat(row))
        tryAgain(at: row)
        waiters.wake(.polled(row))
        if row.isGroupMember { noteMember(row) }
        if let name = row.participant { settle(participant: name) }
        if let name = row.loggedInbox, home(of: name) == roster.own {
            inboxes.stir(name)
            if loggedTold != nil { noteLoggedForCuts(in: name) }
        }
        guard !holds.isEmpty else { return }
        for connection in holds.connections(holding: row) {
            if let hold = holds[connection] { checkHold(of: connection, hold) }
        }
    }

    /// The state was replaced by a snapshot: what was told meanwhile was not heard here.
    func lookAgainAtAll() {
        streams.stirAll()
        for connection in holds.connections {
            if let hold = holds[connection] { checkHold(of: connection, hold) }
            tellAssignment(to: connection)
        }
        for row in waiters.rows { tryAgain(at: row) }
        for name in inboxes.names { settle(participant: name) }
        lookAgainAtLogged()
        waiters.wakeAll()
        lookAgainAtRequests()
    }

    /// How long timers of the state still run by this node's clock, for those who ask.
    func timeLeft() -> @Sendable (UInt64) -> Int64? {
        let (queue, now) = (node.replica.timers, now)
        return { number in queue.deadline(of: number).map { max(0, ($0 - now).milliseconds) } }
    }
}

// MARK: - Holding leases

extension NodeLoop {
    /// Begins to hold a lease for a client, with the answer as the stream's first line.
    private func hold(
        _ lease: Lease, _ plan: WritePlan, _ request: RequestID, on connection: ConnectionID,
        _ response: HTTP.Response, _ member: HeldMember?
    ) {
        guard let wish = plan.hold else { return }
        let isHeld = isHeld(by: request)
        let end: CoordinationCommand? =
            !wish.endsAtOnce ? nil : isHeld ? .abandon(request) : .act(AnyAction(RevokeLease(id: lease.id)))
        if let end, let denial = denial(ofEnd: end, on: connection) {
            return answer(
                connection, api.problem(NativeAPI.problem(denial), traits: plan.traits, context: context()))
        }
        noteEnd(on: connection, response)
        var head = api.renderHold(response)
        dress(&head, for: connection)
        guard server.beginStream(connection, head, at: now) else {
            if let end { carryOutUnattended(end) }
            return
        }
        server.watch(connection)
        let timeToLive = Instant.Span.milliseconds(Int(lease.terms.timeToLive))
        // It is renewed at once, which tells exactly until when it is held.
        holds[connection] = Hold(
            lease: lease.id, seat: isHeld ? request : nil, timeToLive: timeToLive, atEnd: end, renewAt: now,
            isSafeUntil: now + timeToLive, member: member)
        nextHold = now
        tellAssignment(to: connection)
    }

    /// Renews what is due, and ends what can't be known to be held any more.
    func renewHolds() {
        for connection in holds.takeDue(at: now) {
            guard var hold = holds[connection] else { continue }
            if hold.isSafeUntil <= now {
                endHold(
                    of: connection, .leaseNotFound,
                    "lease '\(hold.lease)' could not be renewed in time: it may have expired")
                continue
            }
            if hold.renewAt <= now, server.silence(of: connection) > Self.longestSilence,
                !isPlanted(.renewsForVanished)
            {
                // What is held must not outlast a client that has vanished by more than its time to live.
                hold.renewAt = now + min(Self.renewalInterval(hold.timeToLive), .seconds(1))
            } else if hold.renewAt <= now {
                let token = requests.insert(.renewal(connection, since: now))
                submit(
                    .act(RenewLease(id: hold.lease, timeToLive: nil)), token: token,
                    id: requestIDs.next(at: wall), deadline: hold.isSafeUntil, on: nil)
                hold.renewAt = now + Self.renewalInterval(hold.timeToLive)
            }
            holds[connection] = hold
        }
        nextHold = holds.nextDue()
    }

    /// A third of the time to live, so that two may fail; and often enough to be a sign of life.
    private static func renewalInterval(_ timeToLive: Instant.Span) -> Instant.Span {
        min(.milliseconds(Int(timeToLive.milliseconds / 3)), .seconds(10))
    }

    func finishRenewal(of connection: ConnectionID, since start: Instant, _ outcome: Outcome) {
        guard var hold = holds[connection] else { return }
        guard case .coordinated(.lease(.renewed(let lease))) = outcome else {
            return endLostHold(of: connection, hold)
        }
        if let seat = hold.seat, !isHeld(by: seat) {
            return endHold(of: connection, .notHolder, "it was taken away")
        }
        hold.timeToLive = .milliseconds(Int(lease.terms.timeToLive))
        hold.isSafeUntil = start + hold.timeToLive
        holds[connection] = hold
        nextHold = holds.nextDue()
        let line = api.holdLine(
            lease: lease.id, renewedAt: wall, remaining: (hold.isSafeUntil - now).milliseconds)
        if !server.write(connection, line, at: now) {
            endHold(of: connection, .overloaded, "the client does not read")
        }
    }

    private func checkHold(of connection: ConnectionID, _ hold: Hold) {
        guard let lease = node.replica.keyspace.lease(hold.lease) else {
            return endLostHold(of: connection, hold)
        }
        let timeToLive = Instant.Span.milliseconds(Int(lease.terms.timeToLive))
        guard timeToLive != hold.timeToLive else { return }
        // It was given another time, perhaps one that is over before the next renewal.
        var hold = hold
        hold.timeToLive = timeToLive
        hold.isSafeUntil = min(hold.isSafeUntil, now + timeToLive)
        hold.renewAt = now
        holds[connection] = hold
        nextHold = now
    }

    /// Ends the stream of a lease that has ended.
    private func endLostHold(of connection: ConnectionID, _ hold: Hold) {
        guard let member = hold.member,
            node.replica.keyspace.groupMember(member.worker, of: member.group) != nil
        else { return endHold(of: connection, .leaseNotFound, "lease '\(hold.lease)' has ended") }
        endHold(
            of: connection, .memberFenced, NativeAPI.fencedDetail(worker: member.worker, group: member.group))
    }

    /// Ends a stream with a problem: what it held is not held any more, or not for certain.
    func endHold(of connection: ConnectionID, _ code: ProblemCode, _ detail: String) {
        holds[connection] = nil
        let line = api.errorLine(code, detail: detail, context: context())
        server.watch(connection, false)
        server.endStream(connection, line, at: now, into: &inbound)
    }

    /// A client is gone for which something was held.
    func letGo(_ connection: ConnectionID) {
        guard let hold = holds[connection] else { return }
        holds[connection] = nil
        release(hold, of: connection)
    }

    /// Gives up what was held. If other users have attached something meanwhile, the lease is left to expire.
    func release(_ hold: Hold, of connection: ConnectionID) {
        guard let command = hold.atEnd, denial(ofEnd: command, on: connection) == nil else { return }
        carryOutUnattended(command)
    }

    /// Ends everything that is held: the node stops.
    func endHolds() {
        for connection in holds.connections {
            letGo(connection)
            server.endStream(connection, api.byeLine(), at: now, into: &inbound)
        }
    }

    /// The lease under which an outcome gave something that may be held.
    private func heldLease(_ outcome: Outcome) -> Lease? {
        switch outcome {
        case .coordinated(.lease(.granted(let lease))), .coordinated(.lease(.renewed(let lease))): lease
        case .coordinated(.seat(.granted(let grant))): grant.lease
        case .coordinated(.participant(.registered(_, let lease, _))): lease
        case .coordinated(.done(let result)):
            if case .joined(_, let lease, _)? = result.value as? GroupOutcome { lease } else { nil }
        case .coordinated(.task(.registered(let worker, _))): node.replica.keyspace.lease(worker.lease)
        default: nil
        }
    }
}

// How requests come to wait, and what becomes of them: each is looked at when something happened that it may
// wait for, and answered at its deadline at the latest.
import API
import Consensus
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// Holds an answer back, unless too many are already.
    func hold(
        _ connection: ConnectionID, _ cause: Waiter.Cause, until deadline: Instant, _ traits: RequestTraits
    ) {
        // The client may have left during a read round.
        guard server.isWaiting(connection) else {
            return giveUp(Waiter(connection: connection, cause: cause, deadline: deadline))
        }
        guard !waiters.isFull else {
            return refuse(connection, .overloaded, traits, detail: "too many answers are held back")
        }
        guard mayBegin(.waiter, on: connection, traits) else { return }
        traced[connection]?.isHeld = true
        // Who has vanished must not be given a message.
        if case .message = cause { server.expectLife(of: connection, within: .seconds(30)) }
        switch cause {
        case .change, .transition, .message, .delivery: server.beginLongPoll(on: connection)
        // Ordinary requests that take a while: their timeout bounds them, and their clients may half-close.
        default: break
        }
        waiters.insert(Waiter(connection: connection, cause: cause, deadline: deadline))
    }

    /// Wakes the streams and long polls of the inboxes that have changed.
    func wakeInboxReaders() {
        for name in inboxes.takeStirred() {
            streams.stir(.inbox(name))
            waiters.wake(.inbox(name))
            waiters.wake(.inbox("node:" + name))
        }
    }

    /// Looks at the held answers that something may have happened to.
    func settleWaiters() {
        if !outbox.moved.isEmpty {
            for id in outbox.moved { waiters.wake(.delivery(id)) }
            outbox.moved = []
        }
        wakeInboxReaders()
        // In its place: to ask this object for the state copies it.
        func due(at node: inout Node) -> [(Waiter, isOver: Bool)] {
            waiters.due(in: node.replica.keyspace, at: now)
        }
        for (waiter, isOver) in due(at: &node) { settle(waiter, isOver: isOver) }
        for row in waiters.takePostponed(at: now) { tryAgain(at: row) }
    }

    private func settle(_ waiter: Waiter, isOver: Bool) {
        let connection = waiter.connection
        switch waiter.cause {
        case .change(let plan):
            var context = readContext(given(plan.freshness))
            if plan.traits.flags.contains(.explain) {
                context.explanation = explanation(ofReadOn: connection)
            }
            switch render(plan, on: connection, context) {
            case .wait where isOver: confirmUnchanged(plan, waiter)
            case .wait: waiters.insert(waiter)
            case .long: readApart(plan, on: connection, context, until: waiter.deadline, isFinal: false)
            case let answer: take(answer, to: plan, on: connection)
            }
        case .revision(let wanted, let plan):
            if node.replica.keyspace.revision >= wanted {
                attempt(plan, on: connection, given: given(plan.freshness), since: now)
            } else if isOver {
                refuse(connection, .tooStale, plan.traits, detail: notReached(wanted), lag: lagMilliseconds)
            } else {
                waiters.insert(waiter)
            }
        case .transition(let plan, let known):
            guard trail.last(of: .raft) > known || isOver else { return waiters.insert(waiter) }
            show(plan, on: connection)
        case .message(let plan):
            guard hasNews(for: plan) || isOver else { return waiters.insert(waiter) }
            if !dropIfSilent(connection) { show(plan, on: connection) }
        case .snapshot(let plan, let id): settleSnapshot(plan, id, waiter, isOver: isOver)
        case .backup(let query, let plan, let wanted):
            settleBackup(query, plan, holding: wanted, waiter, isOver: isOver)
        case .delivery(let plan, let id):
            let record = outbox.record(id)
            guard isOver || record?.isFinal ?? true else { return waiters.insert(waiter) }
            outbox.endAwaiting(id)
            var context = context()
            context.requestID = id
            answer(connection, api.render(awaited: plan, record: record, of: id, context: context))
        case .transfer(let plan, let from, let term):
            settleTransfer(plan, from: from, term: term, waiter, isOver: isOver)
        case .end(let request, let plan, _):
            // Only the node's own end comes before that of the request.
            giveUp(waiter)
            let code = plan.once == nil ? ProblemCode.shuttingDown : .outcomeUnknown
            refuse(connection, code, plan.traits, requestID: request)
        case .turn(_, let plan):
            if let outage = outage(maxLag: .zero) { return reject(waiter, outage) }
            server.watch(connection, false)
            guard let outcome = plan.repeats?.nothing else { return }
            answer(connection, api.render(write: plan, outcome: outcome, context: context()))
        }
    }

    private func notReached(_ wanted: Revision) -> String {
        "this node has applied revision \(node.replica.keyspace.revision), not yet \(wanted)"
    }

    /// A request waits no more, and did not come to its end.
    func giveUp(_ waiter: Waiter) {
        switch waiter.cause {
        case .snapshot(_, let id?): datagrams.links.endCut(id, at: now)
        case .delivery(_, let id) where !waiters.has(.delivery(id)): outbox.endAwaiting(id)
        // With a key the client may come back for its place.
        case .end(let request, let plan, _) where plan.once == nil: abandon(request)
        default: break
        }
    }

    /// How long a client may be silent that is to be given something, or to keep it. It is asked for a sign
    /// of life often enough that one that is there hardly ever is.
    static var longestSilence: Instant.Span { .seconds(7) }

    /// Gives up the connection of a client that waited and has vanished meanwhile, so that what it waited for
    /// goes to the next one.
    @discardableResult func dropIfSilent(_ connection: ConnectionID) -> Bool {
        if isPlanted(.grantsToVanished) { return false }
        guard server.silence(of: connection) > Self.longestSilence else { return false }
        server.close(connection)
        forget(connection)
        waiters.finishTry(connection)
        return true
    }
}

// MARK: - Requests that wait in the replicated state

extension NodeLoop {
    /// A client waits for the end of a request that waits in the state: its own, or the one that it repeats.
    func wait(
        for request: RequestID, _ plan: WritePlan, on connection: ConnectionID, isRepeat: Bool = false
    ) {
        guard server.isWaiting(connection) else { return }
        guard mayBegin(.waiter, on: connection, plan.traits) else {
            // With a key the client may come back for its place.
            if plan.once == nil { abandon(request) }
            return
        }
        waiters.insert(
            Waiter(
                connection: connection, cause: .end(of: request, plan, isRepeat: isRepeat), deadline: .never))
        traced[connection]?.isHeld = true
        server.watch(connection)
    }

    /// A request that waited in the state has come to its end.
    func settle(_ id: RequestID, _ outcome: Outcome) {
        for waiter in waiters.take(endOf: id) {
            guard case .end(_, let plan, let isRepeat) = waiter.cause else { continue }
            dropIfSilent(waiter.connection)
            server.watch(waiter.connection, false)
            finishCoordination(
                plan, id, isRepeat ? .replayed(outcome, original: id) : outcome, on: waiter.connection)
        }
    }

    /// The state was replaced by a snapshot: requests may have come to their ends unheard.
    func lookAgainAtRequests() {
        for request in waiters.requests {
            switch node.replica.keyspace.seatOutcome(of: request) {
            case .waiting: continue
            case .granted(let grant): settle(request, .coordinated(.seat(.granted(grant))))
            default:
                // It came to an end that nobody remembers. A party that arrives again is told where it
                // stands.
                for waiter in waiters.take(endOf: request) {
                    guard case .end(_, let plan, _) = waiter.cause else { continue }
                    server.watch(waiter.connection, false)
                    refuse(waiter.connection, .outcomeUnknown, plan.traits, requestID: request)
                }
            }
        }
    }
}

// MARK: - Requests that are tried again

extension NodeLoop {
    /// Whether a request that came back with nothing waits for something to change: for a message, or for the
    /// queue itself, which begins with its first message.
    func waitsForMore(_ plan: WritePlan, _ outcome: Outcome, on connection: ConnectionID) -> Bool {
        guard let wish = plan.repeats else { return false }
        guard outcome.isEmptyReceive || outcome.isMissingQueue else {
            waiters.finishTry(connection)
            for row in plan.awaitedRows { tryAgain(at: row) }
            return false
        }
        let start = underWay[connection]?.began ?? now
        let end = waiters.waitEnd(of: connection, wish, since: start)
        guard now < end, drain == nil, !waiters.isFull else { return false }
        guard mayBegin(.waiter, on: connection, plan.traits) else {
            waiters.finishTry(connection)
            return true
        }
        waiters.insert(Waiter(connection: connection, cause: .turn(at: wish.row, plan), deadline: end))
        traced[connection]?.isHeld = true
        server.watch(connection)
        return true
    }

    /// A request was refused. If it was one that was tried again, the next one tries in its place, a moment
    /// later: where one was refused because there is no leader or too much to do, so would they all be.
    func endTry(_ plan: WritePlan, on connection: ConnectionID) {
        guard waiters.finishTry(connection) else { return }
        for row in plan.awaitedRows { waiters.postpone(row, to: now + .milliseconds(100)) }
    }

    /// Lets the one that has waited longest for a row try again: each change of the row lets one try, and
    /// whoever gets something lets the next one.
    func tryAgain(at row: RowKey) {
        guard !waiters.isEmpty, waiters.has(.row(row)) else { return }
        let keyspace = node.replica.keyspace
        guard keyspace.mayHaveWork(at: row) else { return }
        var oldest: (connection: ConnectionID, plan: WritePlan)?
        repeat {
            oldest = waiters.takeOldest(at: row) { $0.mayFind(in: keyspace) }
        } while oldest.map { dropIfSilent($0.connection) } ?? false
        guard let (connection, plan) = oldest else { return }
        let id = requestIDs.next(at: wall)
        underWay.note(id, on: connection)
        submit(
            plan.operation(at: node.replica.keyspace.revision),
            token: requests.insert(.write(connection, plan)), id: id,
            deadline: now + plan.timeout, once: plan.once, on: connection)
    }
}

// From a request to its plan, to the replica, and back to an answer.
import API
import Consensus
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

extension NodeLoop {
    /// What every answer tells of the node.
    func context() -> AnswerContext {
        AnswerContext(
            revision: node.replica.keyspace.revision, term: node.replica.raft.term, leader: leaderHint)
    }

    func handle(_ request: Request, on connection: ConnectionID) {
        if gate.asksClients { gate.ask(forUsers: node.replica.keyspace.access.isEnabled) }
        let visitor = server.visitor(of: connection)
        if let refusal = gate.refusal(of: request, from: visitor) {
            let asked = AuditedRequest(request)
            underWay.begin(RequestUnderWay(asked: asked, visitor: visitor, began: now), on: connection)
            return answer(connection, refusal)
        }
        if request.path.starts(with: "/peer/".utf8) { return handlePeer(request, on: connection) }
        let (hasUsers, isAuthKnown) = (node.replica.keyspace.access.isFounded, knowsAuthState)
        let (plan, route) = api.planAndRoute(for: request, defersBody: hasUsers || !isAuthKnown)
        let asked = AuditedRequest.of(request, plan, on: route)
        underWay.begin(RequestUnderWay(asked: asked, visitor: visitor, began: now), on: connection)
        if let trace = api.trace(of: request) {
            traced[connection] = TracedRequest(
                trace, span: spans.next(), method: request.method, route: route, began: now)
        }
        if drain?.handedOver == true {
            var refusal = api.problem(.shuttingDown, context: context())
            refusal.closes = true
            return answer(connection, refusal)
        }
        // Before authentication, which depends on the state too.
        if rejectsOutOfService(plan, on: connection) { return }
        callers[connection] = nil
        if hasUsers || visitor.certificate != nil, !node.replica.keyspace.access.isEnabled {
            underWay[connection]?.keepHead(of: request)
        }
        if !isAuthKnown, let route,
            !passesUnconfirmed(Asking(request: request, plan: plan, route: route), on: connection)
        {
            return
        }
        if hasUsers {
            if let route, !admitsAgain(request, plan, route, on: connection),
                !admits(Asking(request: request, plan: plan, route: route), on: connection)
            {
                return
            }
            guard isWithinLimits(request, on: route, connection) else { return }
        }
        carryOut(plan, of: request, on: connection)
    }

    /// Does what a request asks for, whose sender may have it.
    func carryOut(_ plan: Plan, of request: Request, on connection: ConnectionID) {
        if case .deferred(let route) = plan { return parseBody(of: request, route, on: connection) }
        guard takesClock(of: request, on: connection) else { return }
        switch plan {
        case .deferred: preconditionFailure("the body is not parsed")
        case .answer(var response):
            api.complete(&response, context: context())
            answer(connection, response)
        case .write(let plan): write(plan.message == nil ? plan : stamped(plan), on: connection)
        case .importLines(let plan): importLines(plan, on: connection)
        case .read(let plan): read(plan, on: connection)
        case .local(let plan): local(plan, on: connection)
        case .transfer(let plan): transfer(plan, on: connection)
        case .message(let plan): message(plan, on: connection, isCurrent: false)
        case .messages(let plans, let traits): messages(plans, traits, on: connection, isCurrent: false)
        case .messageRecord(let id, let traits):
            let record = readableRecord(id, on: connection)
            answer(connection, api.render(record: record, of: id, traits: traits, context: context()))
        case .events(let plan): handleEvents(plan, on: connection)
        case .transitions(let plan): follow(plan, on: connection)
        case .audit(let plan): show(plan, on: connection)
        case .broadcast(let plan): broadcast(plan, on: connection)
        case .fault(let plan): fault(plan, on: connection)
        case .secret(let plan): make(plan, on: connection)
        }
    }

    func answer(_ connection: ConnectionID, _ response: consuming Response) {
        if response.body.count > Self.largeOutputInKernel {
            if response.body.count > LongBody.least { return stream(connection, response) }
            server.limitUnsent(connection, to: Self.largeOutputInKernel)
        }
        noteEnd(on: connection, response)
        dress(&response, for: connection)
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    func refuse(
        _ connection: ConnectionID, _ code: ProblemCode, _ traits: RequestTraits, detail: String? = nil,
        requestID: RequestID? = nil, lag: Int64? = nil, explanation: AnswerContext.Explanation? = nil,
        isTold: Bool = false
    ) {
        // That there is no leader is an answer to the question who leads.
        if !isTold { doctor.refused(code, at: now) }
        var context = context()
        context.requestID = requestID
        context.lagMilliseconds = lag
        context.explanation = explanation
        let detail = detail ?? cause(of: code)
        answer(connection, api.problem(code, detail: detail, traits: traits, context: context))
    }

    /// Whether a request may go on here; else it was answered with a redirect or a refusal.
    func routes(
        _ routing: Routing, _ target: [UInt8], _ traits: RequestTraits, on connection: ConnectionID
    ) -> Bool {
        if isRemoved {
            refuse(connection, .noLeader, traits, detail: "this node \(Self.removal): ask another one")
            return false
        }
        guard routing != .forward, node.replica.raft.role != .leader else { return true }
        if leaderHint == nil {
            refuse(connection, .noLeader, traits)
        } else if routing == .never {
            refuse(connection, .notLeader, traits)
        } else {
            answer(connection, api.redirect(target: target, traits: traits, context: context()))
        }
        return false
    }
}

// MARK: - Writes

extension NodeLoop {
    func write(_ plan: WritePlan, on connection: ConnectionID) {
        guard routes(plan.routing, plan.target, plan.traits, on: connection) else { return }
        let operation = plan.operation(at: node.replica.keyspace.revision)
        if let danger = danger(in: operation) {
            return refuse(connection, .unsafeMembership, plan.traits, detail: danger)
        }
        if operation.leastLevel > node.replica.keyspace.agreedLevel {
            if let older = plan.withoutFencing { return write(older, on: connection) }
            return refuse(connection, .upgradeUnfinished, plan.traits)
        }
        let token = requests.insert(.write(connection, plan))
        let id = requestIDs.next(at: wall).sent(by: callers.known(on: connection))
        underWay.note(id, on: connection)
        if plan.traits.flags.contains(.explain) { writeTimes.begin(id, at: now) }
        submit(
            operation, token: token, id: id, deadline: now + plan.timeout, once: plan.once, on: connection)
    }

    func submit(
        _ operation: Store.Operation, token: UInt64, id: RequestID, deadline: Instant,
        once: OnceKey? = nil, on connection: ConnectionID?
    ) {
        let trace = traced.isEmpty ? nil : connection.flatMap { traced[$0]?.trace }
        var write = Write(
            token: token, requestID: id, operation: operation, deadline: deadline, trace: trace,
            once: once)
        sign(&write, on: connection)
        step(.write(write))
    }

    func finishWrite(_ token: UInt64, _ id: RequestID, _ outcome: Outcome) {
        switch requests.remove(token) {
        case .write(let connection, let plan):
            if outcome.isCoordination
                || (outcome.isMissingQueue || outcome.isFinishedJob) && plan.repeats != nil
            {
                if awaitMembership(plan, id, outcome, on: connection) { return }
                return finishCoordination(plan, id, outcome, on: connection)
            }
            if case .replayed(let first, let original) = outcome {
                if awaitMembership(plan, id, outcome, on: connection) { return }
                if first.isWaiting { return wait(for: original, plan, on: connection, isRepeat: true) }
                if var message = plan.message, message.wait != nil, outbox.record(original) != nil {
                    message.isRepeat = true
                    return awaitEnd(of: original, message, on: connection)
                }
            }
            endTry(plan, on: connection)
            respond(to: plan, outcome, writeContext(plan, id), on: connection)
        case .importing(let importing): advance(importing, after: .outcome(outcome))
        case .renewal(let connection, let start): finishRenewal(of: connection, since: start, outcome)
        case .taking(let taking):
            guard case .coordinated(.participant(.taken(let count))) = outcome else {
                return finishTaking(taking, count: 0, .internal)
            }
            finishTaking(taking, count: count, nil)
        case .read, .local, .message, .messages, .log, .asking, .arriving, .secret, .unattended, nil: break
        }
    }

    /// What the answer to a write tells of the node.
    func writeContext(_ plan: WritePlan, _ id: RequestID) -> AnswerContext {
        var context = context()
        context.requestID = id
        if plan.showsTimers { context.timeLeft = timeLeft() }
        if plan.traits.flags.contains(.explain) { context.explanation = explanation(of: id) }
        if node.replica.raft.role != .leader { context.servedBy = leaderHint?.name }
        return context
    }

    /// For `?explain`: where the time of a write went, and on the leader whose disks have it.
    private func explanation(of id: RequestID) -> AnswerContext.Explanation {
        guard let times = writeTimes.finish(id) else { return .init() }
        var holders: [String] = []
        if node.replica.raft.role == .leader, let index = times.index {
            if node.replica.raft.durableIndex >= index { holders.append(configuration.name) }
            for peer in node.replica.raft.peers where peer.match >= index {
                if let name = roster.member(peer.id)?.name { holders.append(name) }
            }
        }
        let stages = times.stages(committed: turnEnd, answered: Clock.now())
        return .init(stages: stages, acknowledgedBy: holders)
    }

    func failWrite(_ token: UInt64, _ id: RequestID, _ refusal: WriteRefusal) {
        let (code, detail): (ProblemCode, String?) =
            switch refusal {
            case .noLeader: (.noLeader, nil)
            case .notLeader: (.notLeader, nil)
            case .overloaded: (.overloaded, nil)
            case .storageFull: refusalForRoom
            case .unknown: (.outcomeUnknown, nil)
            }
        switch requests.remove(token) {
        case .write(let connection, let plan):
            endTry(plan, on: connection)
            let times = plan.traits.flags.contains(.explain) ? writeTimes.finish(id) : nil
            let stages = times?.stages(committed: nil, answered: Clock.now())
            refuse(
                connection, code, plan.traits, detail: detail, requestID: id,
                explanation: stages.map { .init(stages: $0) })
        case .importing(let importing): advance(importing, after: .failed(code))
        case .taking(let taking): finishTaking(taking, count: 0, code)
        // It is tried again until what is held has run out.
        case .renewal, .read, .local, .message, .messages, .log, .asking, .arriving, .secret, .unattended,
            nil:
            break
        }
    }
}

// MARK: - Reads

extension NodeLoop {
    /// How long ago this node was last known to be current, in milliseconds; nil if it was not since its
    /// start.
    var lagMilliseconds: Int64? { node.replica.currentAsOf.map { max(0, (now - $0).milliseconds) } }

    private enum Freshly { case now, later, never }

    /// Whether something may be answered from this node's state now, after a read round, or not.
    private func freshly(
        _ freshness: Freshness, _ traits: RequestTraits, on connection: ConnectionID
    ) -> Freshly {
        switch freshness.level {
        case .linearizable where isRemoved:
            refuse(connection, .noLeader, traits, detail: "this node \(Self.removal): ask another one")
            return .never
        case .linearizable: return .later
        case .stale(let maxLag, let orLinearizable):
            guard let maxLag, node.replica.raft.role != .leader else { return .now }
            let current = node.replica.currentAsOf ?? (isPlanted(.oldCopyIsFresh) ? startedAt : nil)
            if let current, now - current <= maxLag { return .now }
            if orLinearizable { return .later }
            let reason = "no leader has confirmed this node's copy since its start: nobody knows its age"
            refuse(
                connection, .tooStale, traits, detail: current == nil ? reason : nil, lag: lagMilliseconds)
            return .never
        }
    }

    private func read(_ plan: ReadPlan, on connection: ConnectionID) {
        switch freshly(plan.freshness, plan.traits, on: connection) {
        case .now where plan.knownRevision <= node.replica.keyspace.revision:
            attempt(plan, on: connection, given: .stale, since: now)
        case .now, .later:
            let token = requests.insert(.read(connection, plan, since: now))
            step(.read(token: token, deadline: now + plan.freshness.timeout))
        case .never: break
        }
    }

    func finishRead(_ token: UInt64) {
        switch requests.remove(token) {
        case .read(let connection, let plan, let since):
            attempt(plan, on: connection, given: .linearizable, since: now, readIndex: now - since)
        case .local(let connection, let plan): attempt(plan, on: connection)
        case .message(let connection, let plan): message(plan, on: connection, isCurrent: true)
        case .messages(let connection, let plans, let traits):
            messages(plans, traits, on: connection, isCurrent: true)
        case .asking(let connection, let asking):
            callers.readiness.confirm()
            askAgain(asking, on: connection)
        case .arriving(let connection): rejectLargeBody(on: connection)
        case .write, .importing, .log, .renewal, .taking, .secret, .unattended, nil: break
        }
    }

    func failRead(_ token: UInt64, _ refusal: ReadRefusal) {
        let code: ProblemCode =
            switch refusal {
            case .noLeader: .noLeader
            case .noQuorum: .noQuorum
            case .overloaded: .overloaded
            }
        switch requests.remove(token) {
        case .read(let connection, let plan, let since):
            // It was only asked whether the client knows more than the cluster.
            if case .stale(nil, _) = plan.freshness.level {
                return attempt(plan, on: connection, given: .stale, since: since)
            }
            refuse(connection, code, plan.traits)
        case .local(let connection, let plan): refuse(connection, code, plan.traits)
        case .message(let connection, let plan): refuse(connection, code, plan.traits)
        case .messages(let connection, _, let traits): refuse(connection, code, traits)
        case .asking(let connection, let asking): askAgain(asking, on: connection, failure: code)
        case .arriving(let connection): rejectLargeBody(on: connection)
        case .write, .importing, .log, .renewal, .taking, .secret, .unattended, nil: break
        }
    }

    /// Answers a read, or holds it back until its revision is reached or its key has changed.
    func attempt(
        _ plan: ReadPlan, on connection: ConnectionID, given: AnswerContext.Consistency, since start: Instant,
        readIndex: Instant.Span? = nil
    ) {
        if given == .stale, let wanted = plan.freshness.minRevision, node.replica.keyspace.revision < wanted {
            return hold(
                connection, .revision(wanted, plan), until: start + plan.freshness.timeout, plan.traits)
        }
        var context = readContext(given)
        if plan.target.showsTimers { context.timeLeft = timeLeft() }
        if plan.traits.flags.contains(.explain) {
            context.explanation = explanation(ofReadOn: connection, readIndex: readIndex)
        }
        answer(plan, on: connection, context, until: start + (plan.wait ?? .zero))
    }

    /// Answers a read from the present state, now or when there is news, which it awaits until `deadline`.
    func answer(
        _ plan: ReadPlan, on connection: ConnectionID, _ context: AnswerContext, until deadline: Instant
    ) {
        switch render(plan, on: connection, context) {
        case .wait: hold(connection, .change(plan), until: deadline, plan.traits)
        case .long: readApart(plan, on: connection, context, until: deadline, isFinal: false)
        case let answer: take(answer, to: plan, on: connection)
        }
    }

    /// Gives a client what a read came to, if that is an answer.
    func take(_ answer: ReadAnswer, to plan: ReadPlan, on connection: ConnectionID) {
        switch answer {
        case .answer(let response) where !mayBuffer(response.body.count, on: connection):
            let detail = "too many large responses are waiting for their clients (--memory-limit)"
            refuse(connection, .overloaded, plan.traits, detail: detail)
        case .answer(let response): self.answer(connection, response)
        case .stream(let head, let lines):
            noteKeys(of: plan, on: connection)
            stream(connection, head, .lines(lines))
        case .watch(let head, let request): beginWatch(connection, head, request, plan)
        case .seatWatch(let head, let watch):
            staleness.set(maxLag: plan.freshness.maxLag, on: connection)
            begin(
                SeatSource(watch.view, in: self), head, most: watch.most, wait: watch.wait, plan.traits,
                on: connection)
        case .wait, .long: preconditionFailure("a read without an answer")
        }
    }

    /// For `?explain`: how long it took to be sure of the state, and all until now.
    func explanation(
        ofReadOn connection: ConnectionID, readIndex: Instant.Span? = nil
    ) -> AnswerContext.Explanation {
        var stages: [AnswerContext.Explanation.Stage] = []
        if let readIndex { stages.append(.init(name: "readindex", duration: readIndex)) }
        if let start = underWay[connection]?.began {
            stages.append(.init(name: "total", duration: Clock.now() - start))
        }
        return .init(stages: stages)
    }

    func readContext(_ given: AnswerContext.Consistency) -> AnswerContext {
        var context = context()
        context.time = wall
        context.consistency = given
        if given == .stale { context.lagMilliseconds = node.replica.raft.isReady ? 0 : lagMilliseconds }
        return context
    }

    func given(_ freshness: Freshness) -> AnswerContext.Consistency {
        freshness.level == .linearizable ? .linearizable : .stale
    }
}

// Long answers: made apart from the loop, and sent as the client takes them.
import API
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

extension NodeLoop {
    /// Answers those who have waited for history, once that is complete.
    func progressReadsOfThePast() {
        guard node.replica.keyspace.isHistoryComplete else { return }
        for (connection, plan, deadline) in readsOfThePast where server.isWaiting(connection) {
            answer(plan, on: connection, readContext(given(plan.freshness)), until: deadline)
        }
        readsOfThePast = []
    }

    /// Has a read answered from the present state without anybody waiting for it but the client.
    func readApart(
        _ plan: ReadPlan, on connection: ConnectionID, _ context: AnswerContext, until deadline: Instant,
        isFinal: Bool
    ) {
        guard node.replica.keyspace.isHistoryComplete || !plan.looksBack else {
            return readsOfThePast.append((connection, plan, deadline))
        }
        var read = LongRead(
            connection: connection, plan: plan, keyspace: state(on: connection), context: context,
            deadline: deadline, isFinal: isFinal)
        read.context.mayTakeLong = true
        guard longReads.post(read) else {
            return refuse(connection, .overloaded, plan.traits, detail: "too many long lists are being made")
        }
        longReadCount += 1
        noteKeys(of: plan, on: connection)
    }

    /// A long answer is made.
    func take(_ result: LongReadResult) {
        longReadCount -= 1
        guard server.isWaiting(result.connection) else { return }
        if case .wait = result.answer {
            let plan = result.plan
            // The next attempt is filtered by the permissions of its own time.
            callers[result.connection]?.sight = nil
            return hold(result.connection, .change(plan), until: result.deadline, plan.traits)
        }
        take(result.answer, to: result.plan, on: result.connection)
    }

    /// Begins an answer whose body comes in parts.
    func stream(
        _ connection: ConnectionID, _ head: consuming Response, length: Int? = nil, _ body: LongBody.Source
    ) {
        noteEnd(on: connection, head)
        dress(&head, for: connection)
        server.limitUnsent(connection, to: Self.largeOutputInKernel)
        if server.beginStream(connection, head, length: length, isFinite: true, at: now) {
            bodies[connection] = LongBody(body)
        }
    }

    /// Sends a long body that is there already: in parts too, for to copy all of it at once takes long.
    func stream(_ connection: ConnectionID, _ response: consuming Response) {
        let body = response.body
        response.body = []
        stream(connection, response, length: body.count, .bytes(body, given: 0))
    }

    /// Gives every long body its next part, if the client has taken most of the last one.
    func progressBodies() {
        guard !bodies.isEmpty else { return }
        for connection in bodies.keys.sorted(by: { $0.slot < $1.slot }) where isReady(connection) {
            guard let part = bodies[connection]?.next() else {
                bodies[connection] = nil
                server.endStream(connection, at: now, into: &inbound)
                continue
            }
            if server.write(connection, part, at: now) { continue }
            // A single value may need more room than there is beside what waits.
            if server.isWaiting(connection) {
                bodies[connection]?.putBack(part)
            } else {
                bodies[connection] = nil
            }
        }
    }

    /// Responds to a committed write. It can't be rejected, so a large response waits until there is memory.
    func respond(
        to plan: WritePlan, _ outcome: Outcome, _ context: AnswerContext, on connection: ConnectionID
    ) {
        let response = api.render(write: plan, outcome: outcome, context: context)
        guard response.body.count <= Self.smallOutput || hasSpareResponseMemory else {
            return deferredResponses.append((connection, plan, outcome, context))
        }
        answer(connection, response)
    }

    /// Whether a deferred response could be sent at once.
    var hasReadyResponse: Bool { !deferredResponses.isEmpty && hasSpareResponseMemory }

    func sendDeferredResponses() {
        deferredResponses.removeAll { !server.isWaiting($0.connection) }
        while hasReadyResponse {
            let next = deferredResponses.removeFirst()
            respond(to: next.plan, next.outcome, next.context, on: next.connection)
        }
    }

    /// Whether a long body could go on at once.
    var hasReadyBody: Bool { !bodies.isEmpty && bodies.keys.contains { isReady($0) } }

    private func isReady(_ connection: ConnectionID) -> Bool {
        guard let body = bodies[connection] else { return false }
        let unsent = server.outputCount(of: connection)
        guard body.waiting == nil ? unsent < Self.streamBuffer : unsent == 0 else { return false }
        return !body.needsMemory || hasSpareResponseMemory
    }

    /// Unsent bytes that the kernel takes of a large response. It would take megabytes, which count against a
    /// container's memory but not against the budget.
    static var largeOutputInKernel: Int32 { 256 << 10 }

    /// Bytes of a long body that may wait for a slow client.
    private static var streamBuffer: Int { 64 << 10 }
}

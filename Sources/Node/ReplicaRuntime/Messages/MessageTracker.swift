import API
import Clocks
import NodeServices
import NodeSettings
import Primitives
import Store

/// Stamps the messages that clients send through the log, and reports what became of any sent message.
final class MessageTracker: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let outbox: Outbox
    private let clocks: ClockService
    private let tracer: RequestTracer
    private let responder: Responder
    private let permissions: PermissionChecker
    private let longPolls: LongPollManager

    init(
        core: ReplicaCore, outbox: Outbox, clocks: ClockService, tracer: RequestTracer, responder: Responder,
        permissions: PermissionChecker, longPolls: LongPollManager
    ) {
        environment = core.environment
        self.core = core
        waiters = longPolls.waiters
        self.outbox = outbox
        self.clocks = clocks
        self.tracer = tracer
        self.responder = responder
        self.permissions = permissions
        self.longPolls = longPolls
    }

    func wakeSenders() {
        guard !outbox.changed.isEmpty else { return }
        for id in exchange(&outbox.changed, with: []) { waiters.wake(.delivery(id)) }
    }

    /// Returns the write with this node's timestamps and trace; nil if it has rejected the request.
    func stamped(_ plan: WritePlan, on handle: RequestHandle) -> WritePlan? {
        if case .pastState(let time) = plan.sending {
            do throws(ClockError) { try clocks.observe(Stamp(hybrid: time)) } catch {
                responder.send(
                    handle,
                    responder.api.render(
                        pastState: error, traits: plan.traits, context: core.responseContext()))
                return nil
            }
        }
        clocks.tick()
        var (plan, stamp): (WritePlan, Stamp) = (plan, memberList.peerStamp(clocks.stamp))
        // The replicas of a node count their events separately, and only the root's are the node's.
        if policy.isMovable { stamp.vector = nil }
        plan.attach(
            stamp, id: core.nextRequestID(), trace: tracer.trace(of: handle),
            hasInboxes: core.keyspace.hasInboxes)
        return plan
    }

    /// Whether the write has the key of a message that went over a link, which the log does not know.
    func wentOverLinks(_ plan: WritePlan, on handle: RequestHandle) -> Bool {
        (plan.sending?.messages ?? []).contains { message in
            let record: MessageRecord? = message.idempotencyKey.flatMap {
                outbox.record(under: $0.key, by: permissions.owner(on: handle))
            }
            return record.map { $0.delivery != .logged } ?? false
        }
    }

    /// Records the messages that a write has sent. Returns true if the response waits for their delivery.
    func track(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle) -> Bool {
        var (id, outcome, isReplay): (RequestID, Outcome, Bool) = (id, outcome, false)
        if case .replayed(let first, let original) = outcome {
            (id, outcome, isReplay) = (original, first, true)
        }
        guard let sent = outcome.sentMessages(id: id) else { return false }
        clocks.merge(Stamp(leading: sent.stamp))
        for (record, message) in zip(plan.records(of: sent, at: wall), sent.messages)
        where outbox.record(record.id) == nil {
            outbox.add(record, message.deliveries, by: permissions.owner(on: handle))
            if isReplay || message.isRepeat { endMissing(outbox.expectedLogged(of: record.id)) }
        }
        guard case .message(var message) = plan.sending, message.wait != nil, let first = sent.messages.first
        else { return false }
        message.isReplay = isReplay
        longPolls.awaitDelivery(of: first.id, message, on: handle)
        return true
    }

    func messageEnded(at offset: UInt64, wasTaken: Bool) {
        outbox.end(logged: offset, wasTaken: wasTaken, at: wall)
    }

    /// A snapshot reports no changes, so what it lacks has ended.
    func stateReplaced() { endMissing(outbox.expectedLogged) }

    private func endMissing(_ messages: [Outbox.LoggedMessage]) {
        for (offset, inbox, until) in messages where !core.keyspace.hasMessage(at: offset, in: inbox) {
            let exists: Bool = core.keyspace.exists(responder.api.recipient(inbox))
            outbox.end(logged: offset, wasTaken: exists && until.map { wall < $0 } ?? true, at: wall)
        }
    }

    func serveRecord(_ id: RequestID, _ traits: RequestTraits, on handle: RequestHandle) {
        responder.send(
            handle,
            responder.api.render(
                record: readableRecord(id, on: handle), of: id, traits: traits,
                context: core.responseContext()))
    }

    /// Resumes a request that waits for the delivery of its message.
    func resume(_ waiter: Waiter, plan: MessagePlan, id: RequestID, isOver: Bool) {
        let record: MessageRecord? = outbox.record(id)
        guard isOver || record?.isFinal ?? true else { return waiters.insert(waiter) }
        if !waiters.has(.delivery(id)) { outbox.endAwaiting(id) }
        var context: ResponseContext = core.responseContext()
        context.requestID = id
        responder.send(
            waiter.handle, responder.api.render(awaited: plan, record: record, of: id, context: context))
    }

    /// Returns a message's delivery record, if the caller sent the message or has read permission for all of
    /// its recipients.
    private func readableRecord(_ id: RequestID, on handle: RequestHandle) -> MessageRecord? {
        guard let record = outbox.record(id) else { return nil }
        let isOwn: Bool = record.user == permissions.owner(on: handle)
        let isReadable: Bool = record.recipients.allSatisfy { recipient in
            permissions.allows(RequiredPermission(.read, .participants, recipient.inbox), on: handle)
                || isOwn
                    && permissions.allows(
                        RequiredPermission(.write, .participants, recipient.inbox), on: handle)
        }
        return isReadable ? record : nil
    }
}

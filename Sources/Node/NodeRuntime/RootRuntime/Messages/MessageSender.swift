import API
import Clocks
import Consensus
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Sends messages and broadcasts over the links between nodes.
final class MessageSender: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let health: MemberHealth
    private let receiver: MessageReceiver
    private let outbox: Outbox
    private let datagrams: DatagramTransport
    private let tracer: RequestTracer
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let peerSender: PeerSender
    private let longPolls: LongPollManager
    private let directory: ParticipantDirectory

    /// The ways by which a message reaches its recipient.
    struct Routes {
        let datagrams: DatagramTransport
        let peerSender: PeerSender
        let directory: ParticipantDirectory
        let receiver: MessageReceiver
    }

    /// The components that serve the sender's request.
    struct Clients {
        let responder: Responder
        let permissions: PermissionChecker
        let longPolls: LongPollManager
        let tracer: RequestTracer
    }

    init(
        core: ReplicaCore, health: MemberHealth, outbox: Outbox, clocks: ClockService, routes: Routes,
        clients: Clients
    ) {
        environment = core.environment
        self.core = core
        self.health = health
        receiver = routes.receiver
        self.outbox = outbox
        datagrams = routes.datagrams
        tracer = clients.tracer
        self.clocks = clocks
        responder = clients.responder
        permissions = clients.permissions
        peerSender = routes.peerSender
        longPolls = clients.longPolls
        directory = routes.directory
    }

    /// Sends a message. If a recipient is unknown, the node first catches up with the leader, unless it has
    /// just done so (`isCurrent`).
    func send(_ plan: MessagePlan, on handle: RequestHandle, isCurrent: Bool) {
        if responder.rejectIfRemoved(handle, plan.traits) { return }
        let user = permissions.owner(on: handle)
        if let record = plan.idempotencyKey.flatMap({ outbox.record(under: $0.key, by: user) }) {
            return respondToRetry(plan, record, on: handle)
        }
        if !isCurrent, unknownRecipient(in: plan) != nil {
            let token = core.pending.insert(.message(handle, plan))
            return core.requestReadIndex(token: token, deadline: now + .seconds(5))
        }
        if plan.names.count == 1, let name = unknownRecipient(in: plan),
            let home = core.keyspace.participant(name)?.home
        {
            let detail: String = "the participant's home, \(home), was removed: it must register again"
            return responder.reject(handle, .participantNotFound, plan.traits, detail: detail)
        }
        do throws(LinkRejection) {
            let record = try post(plan, by: user, tracer.trace(of: handle))
            if plan.wait != nil { return longPolls.awaitDelivery(of: record.id, plan, on: handle) }
            var context = core.responseContext()
            context.requestID = record.id
            responder.send(
                handle, responder.api.render(message: plan, record: record, context: context))
        } catch {
            let maxBytes = StampedMessage.maxUnfragmentedBytes
            responder.send(
                handle, responder.api.tooLong(plan, maximum: maxBytes, context: core.responseContext()))
        }
    }

    /// Responds to a retry with the same idempotency key: nothing is sent, and the client gets the message's
    /// status.
    private func respondToRetry(
        _ plan: MessagePlan, _ record: MessageRecord, on handle: RequestHandle
    ) {
        guard plan.idempotencyKey == record.idempotencyKey else {
            return responder.reject(handle, .idempotencyKeyReused, plan.traits)
        }
        var plan = plan
        plan.isReplay = true
        if plan.wait != nil { return longPolls.awaitDelivery(of: record.id, plan, on: handle) }
        var context = core.responseContext()
        context.requestID = record.id
        responder.send(handle, responder.api.render(message: plan, record: record, context: context))
    }

    /// Sends messages in order, or none of them if any recipient is unknown.
    func send(
        _ plans: [MessagePlan], _ traits: RequestTraits, on handle: RequestHandle, isCurrent: Bool
    ) {
        if responder.rejectIfRemoved(handle, traits) { return }
        let user = permissions.owner(on: handle)
        let known = plans.map { plan in plan.idempotencyKey.flatMap { outbox.record(under: $0.key, by: user) }
        }
        if let index = plans.indices.first(where: {
            known[$0] != nil && known[$0]?.idempotencyKey != plans[$0].idempotencyKey
        }) {
            return responder.send(
                handle,
                responder.api.reusedKey(at: index, traits: traits, context: core.responseContext()))
        }
        var lastNames = MessagePlan.Recipients.named([])
        for (index, plan) in plans.enumerated() where plan.to != lastNames && known[index] == nil {
            lastNames = plan.to
            guard let name = unknownRecipient(in: plan) else { continue }
            guard isCurrent else {
                let token = core.pending.insert(.messages(handle, plans, traits))
                return core.requestReadIndex(token: token, deadline: now + .seconds(5))
            }
            let response = responder.api.unknownRecipient(
                name, at: index, traits: traits, context: core.responseContext())
            return responder.send(handle, response)
        }
        let trace = tracer.trace(of: handle)
        // Ignoring the error is safe: `post` throws only for an overlong message, in delivery modes that a
        // multi-message request never uses.
        let records = zip(plans, known).compactMap { plan, known in
            known ?? (try? post(plan, by: user, trace))
        }
        responder.send(
            handle,
            responder.api.render(messages: records, traits: traits, context: core.responseContext()))
    }

    /// Returns the first recipient that this node does not know.
    private func unknownRecipient(in plan: MessagePlan) -> String? {
        guard case .named(let names) = plan.to else { return nil }
        return names.first { directory.home(of: $0) == nil }
    }

    /// Sends a message to all its recipients. Throws only if the message is too long.
    private func post(
        _ plan: MessagePlan, by user: String?, _ trace: TraceContext?
    ) throws(LinkRejection) -> MessageRecord {
        let id = core.nextRequestID()
        clocks.tick()
        let stamp = memberList.peerStamp(clocks.stamp)
        var record = MessageRecord(id, of: plan, stamp, at: wall)
        record.user = user
        record.stamp.vector = nil
        var deliveries: [(index: Int, node: NodeID, numbers: [UInt64])] = []
        for (index, name) in plan.names.enumerated() {
            var recipient = MessageRecord.Recipient(
                name: name, node: directory.home(of: name), state: .unknown)
            defer {
                recipient.step(to: recipient.state, at: wall)
                record.recipients.append(recipient)
            }
            guard let destination = recipient.node else { continue }
            let inboxMessage = InboxMessage(
                sender: plan.from, recipient: recipient.inbox, channel: plan.channel, id: id,
                body: plan.body, trace: trace)
            do throws(LinkRejection) {
                let sent = try transmit(StampedMessage(inboxMessage, stamp), plan, to: destination)
                recipient.state = sent.state
                deliveries.append((index, destination, sent.numbers))
            } catch .tooLong {
                throw .tooLong
            } catch {
                recipient.state = .refused
            }
        }
        outbox.add(record)
        for delivery in deliveries {
            outbox.track(delivery.numbers, of: id, to: delivery.node, index: delivery.index)
        }
        return record
    }

    /// Sends a message to one node. Returns the delivery state, and the fragment numbers that identify the
    /// message in the link's outcome reports.
    private func transmit(
        _ stampedMessage: StampedMessage, _ plan: MessagePlan, to destination: NodeID
    ) throws(LinkRejection) -> (state: MessageRecord.State, numbers: [UInt64]) {
        guard destination != memberList.localID else {
            let name = stampedMessage.message.recipient
            guard receiver.put(stampedMessage.message, stampedMessage.stamp, into: name, wasAccepted: false)
            else {
                throw .full
            }
            return (.delivered, [])
        }
        let maxBytes = plan.delivery == .reliable ? Int.max : StampedMessage.maxUnfragmentedBytes
        let bytes = stampedMessage.encoded(within: maxBytes)
        if bytes.count > maxBytes {
            guard plan.delivery == .unreliable else { throw .tooLong }
            // A message too large for a datagram is sent in an HTTP peer request, still at most once.
            guard let index = core.node.linkIndex(destination), core.node.links[index].canQueueBestEffort
            else { throw .full }
            peerSender.send(.inbox(stampedMessage.message), to: destination)
            return (.sent, [])
        }
        let numbers = try datagrams.links.send(
            bytes, to: destination, on: plan.rung, expires: now + plan.linkTTL, at: now)
        return (.sent, plan.delivery == .unreliable ? [] : numbers)
    }

    /// Broadcasts a message that needs no total order.
    func broadcast(_ plan: BroadcastPlan, on handle: RequestHandle) {
        if responder.rejectIfRemoved(handle, plan.traits) { return }
        let id = core.nextRequestID()
        clocks.tick()
        let stampedMessage = StampedMessage(
            InboxMessage(
                sender: plan.sender, recipient: "", channel: plan.channel, id: id, body: plan.body),
            memberList.peerStamp(clocks.stamp))
        var outcome = BroadcastOutcome(id: id, stamp: clocks.stamp)
        if plan.abstraction == .uniform {
            receiver.updateVoters()
            let voters = Set(core.raft.configuration.voters)
            outcome.awaitsMajority = voters.subtracting(health.unreachable).count * 2 <= voters.count
        }
        do throws(BroadcastRejection) {
            _ = try datagrams.links.sendBroadcast(
                stampedMessage.encoded(within: Link.maxMessageBytes - 128), plan.abstraction.kind, at: now)
        } catch {
            outcome.rejection =
                switch error {
                case .tooLong: .tooLong(maximum: Link.maxMessageBytes)
                case .full: .full
                }
        }
        var context = core.responseContext()
        context.requestID = id
        responder.send(
            handle, responder.api.render(broadcast: plan, outcome: outcome, context: context))
    }
}

extension MessagePlan {
    /// The link guarantee that provides the requested delivery and ordering.
    fileprivate var rung: DeliveryGuarantee {
        switch (delivery, ordering) {
        case (.unreliable, _): .fairLoss
        case (.stubborn, _): .stubborn
        case (.reliable, .fifo): .fifo
        // The value for `.logged` is unused, because those messages travel through the Raft log rather than
        // over links.
        case (.reliable, _), (.logged, _): .perfect
        }
    }
}

extension BroadcastAbstraction {
    /// The corresponding broadcast kind in the link layer. Atomic broadcast has none, because it goes through
    /// the Raft log.
    fileprivate var kind: BroadcastKind {
        switch self {
        case .bestEffort: .bestEffort
        case .reliable: .reliable
        case .uniform: .uniform
        case .causal: .causal
        case .atomic: preconditionFailure("atomic broadcasts must go through the log")
        }
    }
}

import API
import Clocks
import HTTP
import Messaging
import Primitives
import Replication
import Store
import Testing

@testable import NodeRuntime
@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct MessagingTests {
    private let harness: ComponentHarness
    private let receiver: MessageReceiver
    private let reader: InboxReader
    private let sender: MessageSender

    init() throws {
        harness = try ComponentHarness()
        let directory = ParticipantDirectory(environment: harness.environment, core: harness.core)
        receiver = MessageReceiver(
            core: harness.base.core, inboxes: harness.main.inboxes, outbox: harness.base.outbox,
            datagrams: harness.main.datagrams, tracer: harness.base.tracer, clocks: harness.base.clocks,
            directory: directory)
        harness.base.delegates.links = receiver
        reader = InboxReader(
            core: harness.base.core, delegates: harness.base.delegates, submitter: harness.base.submitter,
            clocks: harness.base.clocks, tracer: harness.base.tracer, health: harness.base.health,
            responder: harness.base.responder)
        let peerSender = PeerSender(
            core: harness.base.core, transport: harness.base.transport, peerChannel: harness.base.peerChannel,
            clocks: harness.base.clocks, injector: nil,
            validator: PeerValidator(
                core: harness.base.core, gate: harness.base.gate, responder: harness.base.responder,
                submitter: harness.base.submitter),
            observers: PeerSender.Observers(
                metrics: harness.base.metrics, health: harness.base.health, explainer: harness.base.explainer)
        )
        sender = MessageSender(
            core: harness.base.core, health: harness.base.health, outbox: harness.base.outbox,
            clocks: harness.base.clocks,
            routes: MessageSender.Routes(
                datagrams: harness.main.datagrams, peerSender: peerSender, directory: directory,
                receiver: receiver),
            clients: MessageSender.Clients(
                responder: harness.base.responder, permissions: harness.base.permissions,
                longPolls: LongPollManager(
                    core: harness.base.core, waiters: harness.base.waiters, outbox: harness.base.outbox,
                    tracer: harness.base.tracer, responder: harness.base.responder,
                    submitter: harness.base.submitter, rateLimits: harness.base.rateLimits),
                tracer: harness.base.tracer))
    }

    @discardableResult
    private func send(_ body: String, to name: String, fields: [(name: String, value: String)] = []) throws
        -> RequestHandle
    {
        let (request, handle) = try harness.request(
            .post, "/messages/\(name)?delivery=reliable", fields: fields, body: body)
        guard case .message(let plan) = request.plan else { throw UnexpectedPlan() }
        sender.send(plan, on: handle, isCurrent: true)
        return handle
    }

    @Test func `a message stays in the inbox until it is acknowledged`() throws {
        try send("hello", to: "n1")
        let message = try #require(harness.main.inboxes["n1"].first(1, channel: nil).first).item
        #expect(message.body == Array("hello".utf8) && reader.depth(of: "n1") == 1)
        #expect(harness.base.outbox.record(message.id)?.isFinal == false)
        #expect(receiver.consume(harness.main.inboxes["n1"].messages, from: "n1", by: nil) == 1)
        #expect(reader.depth(of: "n1") == 0 && harness.base.outbox.record(message.id)?.isFinal == true)
    }

    @Test func `a retry with the same idempotency key sends nothing`() throws {
        let key = [(name: "Idempotency-Key", value: "k1")]
        try send("hello", to: "n1", fields: key)
        #expect(harness.status(of: try send("hello", to: "n1", fields: key)).map { $0 < 300 } == true)
        let conflict = try send("other", to: "n1", fields: key)
        #expect(harness.transport.responses[conflict]?.problem == .idempotencyKeyReused)
        #expect(reader.depth(of: "n1") == 1)
    }

    private func log(_ body: UInt8, on channel: String, at lamport: UInt64 = 1) {
        var message = OutgoingMessage()
        (message.to, message.channel, message.body) = ([reader.recipient("n1")], channel, [body])
        let stamp = Stamp(lamport: lamport).encoded(within: .max)
        harness.commit(.act(SendLoggedMessage(message, context: stamp)))
    }

    private func view(_ method: HTTP.Method, _ target: String) throws -> LocalPlan.View {
        guard case .local(let plan) = try harness.request(method, target).0.plan else {
            throw UnexpectedPlan()
        }
        return plan.view
    }

    private func items() throws -> [InboxItem] {
        guard case .inbox(let query) = try view(.get, "/inbox/n1") else { throw UnexpectedPlan() }
        return reader.show(reader.peek(query, limit: 9), query)
    }

    @Test func `reading counts attempts, and moves the clocks past those of the sender`() throws {
        log(1, on: "c", at: 1_000)
        #expect(try items().map(\.attempt) == [1] && items().map(\.attempt) == [2])
        #expect(try #require(harness.base.clocks.stamp.lamport) > 1_000)
    }

    @Test func `upto covers the earlier messages of its channel, logged or not`() throws {
        log(1, on: "default")
        log(2, on: "other")
        try send("3", to: "n1")
        log(4, on: "default")
        try send("5", to: "n1")
        let all = try items()
        #expect(all.map(\.body) == [[1], [2], Array("3".utf8), [4], Array("5".utf8)])
        for (last, logged) in [(2, [0]), (3, [0, 3])] {
            guard case .acknowledge(let request) = try view(.post, "/inbox/n1/ack?upto=\(all[last].id)")
            else {
                throw UnexpectedPlan()
            }
            let found = try #require(reader.find(request))
            #expect(
                found.offsets == logged.map { all[$0].order } && found.fromLinks.map(\.item.id) == [all[2].id]
            )
        }
    }

    @Test func `a repeated message is marked while the original is in the inbox`() throws {
        let note = InboxMessage(
            sender: "n2", recipient: "n1", channel: "c", id: .init(high: 1, low: 1), body: [])
        for _ in 0..<2 { receiver.deliver(note, on: .stubborn) }
        #expect(try items().map(\.isDuplicate) == [false, true])
        for _ in 0..<200 { receiver.deliver(note, on: .stubborn) }
        #expect(receiver.inboxes["n1"].messages.count == 101)
    }

    @Test func `only messages for local inboxes are stored`() {
        for recipient in ["", "nobody"] {
            receiver.deliver(
                InboxMessage(
                    sender: "n2", recipient: recipient, channel: "c", id: harness.core.nextRequestID(),
                    body: [1]))
        }
        #expect(reader.depth(of: "n1") == 1 && reader.depth(of: "nobody") == 0)
    }
}

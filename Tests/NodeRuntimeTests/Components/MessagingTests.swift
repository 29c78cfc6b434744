import API
import Clocks
import HTTP
import Links
import Primitives
import Replication
import Store
import Testing
import Wire

@testable import NodeServices
@testable import ReplicaRuntime
@testable import RootRuntime

@Suite struct MessagingTests {
    private let harness: ComponentHarness
    private let receiver: MessageReceiver
    private let reader: InboxReader
    private let sender: MessageSender

    init() throws {
        harness = try ComponentHarness()
        let directory = ParticipantDirectory(environment: harness.environment, core: harness.core)
        let recorder = GlobalSnapshotRecorder(services: harness.services, directory: directory)
        receiver = MessageReceiver(
            services: harness.services, directory: directory, snapshotRecorder: recorder)
        reader = InboxReader(
            services: harness.services, directory: directory, snapshotRecorder: recorder, receiver: receiver)
        let peerSender = PeerSender(
            services: harness.services, injector: nil, validator: PeerValidator(services: harness.services))
        sender = MessageSender(
            services: harness.services, peerSender: peerSender,
            longPolls: LongPollManager(services: harness.services), directory: directory)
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
        let message = try #require(harness.services.inboxes["n1"].first(1, channel: nil).first).content
        #expect(message.body == Array("hello".utf8) && reader.depth(of: "n1") == 1)
        #expect(harness.services.outbox.record(message.id)?.isFinal == false)
        #expect(reader.acknowledge(message.id.description, of: "n1", andAllBefore: false) == 1)
        #expect(reader.depth(of: "n1") == 0 && harness.services.outbox.record(message.id)?.isFinal == true)
    }

    @Test func `a retry with the same idempotency key sends nothing`() throws {
        let key = [(name: "Idempotency-Key", value: "k1")]
        try send("hello", to: "n1", fields: key)
        #expect(harness.status(of: try send("hello", to: "n1", fields: key)).map { $0 < 300 } == true)
        let conflict = try send("other", to: "n1", fields: key)
        #expect(harness.transport.responses[conflict]?.problem == .idempotencyKeyReused)
        #expect(reader.depth(of: "n1") == 1)
    }

    @Test func `a global snapshot omits the clock of a logged message that was sent after it`() throws {
        let links = harness.datagrams.links
        let now = harness.environment.now
        let id = try #require(links.beginSnapshot(without: [], at: now))
        let sentAt: UInt64 = 1_000
        var message = OutgoingMessage(
            to: [.init(inbox: "n1", isNode: true)], sender: "n1", channel: "c", body: [1], timeToLive: 60_000)
        let marker = GlobalSnapshotStamp(node: id.origin, process: links.snapshots.process, snapshots: [id])
        message.context = LoggedContext(Stamp(lamport: sentAt), marker).encoded()
        harness.commit(.act(SendLoggedMessage(message)))

        let (request, _) = try harness.request(.get, "/inbox/n1")
        guard case .local(let plan) = request.plan, case .inbox(let query) = plan.view else {
            throw UnexpectedPlan()
        }
        #expect(reader.next(in: "n1", query, limit: 1).logged.count == 1)

        let snapshot = GlobalSnapshot(
            try #require(links.endSnapshot(id, at: now)), harness.environment.memberList, [],
            at: harness.environment.wall)
        #expect(try #require(snapshot.processes.first?.state?.stamp.lamport) < sentAt)
        #expect(try #require(harness.services.clocks.stamp.lamport) > sentAt)
    }

    @Test(arguments: [true, false])
    func `a global snapshot has an atomic broadcast only if it was sent before`(isBefore: Bool) throws {
        let links = harness.datagrams.links
        let now = harness.environment.now
        let id = try #require(links.beginSnapshot(without: [], at: now))
        let sentAt: UInt64 = 1_000
        var announcement = Announcement(sender: "n1", channel: "c", body: [1])
        let marker = GlobalSnapshotStamp(
            node: id.origin, process: links.snapshots.process, snapshots: isBefore ? [] : [id])
        announcement.context = LoggedContext(Stamp(lamport: sentAt), marker).encoded()
        receiver.deliver(announcement, id: harness.core.nextRequestID())

        let snapshot = GlobalSnapshot(
            try #require(links.endSnapshot(id, at: now)), harness.environment.memberList, [],
            at: harness.environment.wall)
        #expect(snapshot.messages.map(\.item.stamp.lamport) == (isBefore ? [sentAt] : []))
        #expect(try #require(snapshot.processes.first?.state?.stamp.lamport) < sentAt)
        #expect(try #require(harness.services.clocks.stamp.lamport) > sentAt)
        #expect(reader.depth(of: "n1") == 1)
    }

    @Test func `an atomic broadcast has timestamps`() throws {
        let (request, _) = try harness.request(.post, "/broadcast?abstraction=atomic", body: "x")
        guard case .write(let plan) = request.plan, plan.needsSendContext else { throw UnexpectedPlan() }
        let operation = sender.stamped(plan).operation(at: harness.core.keyspace.revision)
        guard case .coordinate(.announce(let announcement)) = operation else { throw UnexpectedPlan() }
        #expect(LoggedContext(announcement.context).stamp.lamport != nil)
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

import Primitives
import Testing

@testable import Store

@Suite struct AtomicBroadcastTests {
    private static func said(_ text: String) -> Announcement {
        Announcement(sender: "n1", channel: "news", body: Array(text.utf8))
    }

    @Test func `level 5 reports announcements once, in log order, without changing the revision`() {
        var store = TimedStore(level: .oldestServed)
        store.apply(.put(key: [1], value: [2], guard: nil, returnPrevious: false))
        let revision = store.keyspace.revision
        let first = store.apply(.announce(Self.said("a")))
        let second = store.apply(.announce(Self.said("b")))
        #expect(first == .coordinated(.announced(LogIndex(2))))
        #expect(second == .coordinated(.announced(LogIndex(3))))
        #expect(store.announced.map(\.said) == [Self.said("a"), Self.said("b")])
        #expect(store.announced.map(\.request.low) == [2, 3])
        #expect(store.keyspace.revision == revision)
    }

    @Test func `an announcement retried with the same idempotency key is not delivered again`() {
        var store = TimedStore()
        func say(_ request: UInt64) -> Outcome {
            let id = RequestID(high: 1, low: request)
            let command = Command(
                requestID: id, time: WallTime(milliseconds: 1),
                operation: .coordinate(.announce(Self.said("a"))),
                idempotencyKey: IdempotencyKey(key: "k", fingerprint: 7))
            return store.keyspace.apply(command, index: store.keyspace.appliedIndex.next, term: Term(1))
        }
        let outcome = say(1)
        #expect(outcome == .coordinated(.announced(LogIndex(1))))
        let repeated = say(2)
        #expect(repeated == .replayed(outcome, original: RequestID(high: 1, low: 1)))
        #expect(store.bodies(in: "n1") == ["a"])
    }

    @Test func `a node that is behind the retention gets one gap`() throws {
        var store = TimedStore()
        for number in 0...Limits.inboxMessages + 1 { store.apply(.announce(Self.said("\(number)"))) }
        #expect(
            store.bodies(in: "n1").prefix(2) == ["gap", "2"] && store.bodies(in: "n1", on: "x") == ["gap"])
        let node = MessageRecipient(named: "n1")
        let (gap, second) = (try #require(store.unread(in: "n1")[0].envelope?.id), store.unread(in: "n1")[1])
        store.apply(.act(AcknowledgeInbox(inbox: "n1", [second.offset])))
        store.apply(.announce(Self.said("more")))
        store.apply(
            .act(AcknowledgeInbox(inbox: "n1", Array(store.keyspace.offsets(of: [gap], to: node).values))))
        #expect(store.keyspace.depth(of: node) == Limits.inboxMessages && store.bodies(in: "n2")[0] == "gap")
        store.advance(8 * 86_400_000)
        #expect(store.bodies(in: "n1") == ["gap"] && store.keyspace.depth(of: node) == 0)
    }

    @Test func `the reader of a channel leaves the gap of broadcasts to the other readers`() {
        var store = TimedStore()
        store.apply(
            .act(BootstrapMembers { $0.members = [ClusterMember(id: NodeID(1), name: "n1", url: "u")] }))
        for _ in 0..<3 {
            store.apply(.announce(Self.said("old")))
            store.advance(8 * 86_400_000)
            store.apply(.announce(Self.said("new")))
            let gap = AcknowledgeInbox(inbox: "n1", store.unread(in: "n1", on: "x").map(\.offset))
            store.apply(.act(AcknowledgeChannel { ($0.acknowledgement, $0.channel) = (gap, "x") }))
            #expect(
                store.bodies(in: "n1", on: "x").isEmpty
                    && store.bodies(in: "n1", on: "news") == ["gap", "new"])
        }
    }

    @Test func `a removed node gets no broadcast again, but a later one of its name gets all`() {
        var store = TimedStore()
        let members = (1...2).map { ClusterMember(id: NodeID($0), name: "n\($0)", url: "http://n\($0):1") }
        store.apply(.act(BootstrapMembers { $0.members = members }))
        for text in ["a", "b"] { store.apply(.announce(Self.said(text))) }
        let offsets = store.unread(in: "n2").map(\.offset)
        store.apply(.act(AcknowledgeInbox(inbox: "n2", [offsets[0]])))
        store.apply(.act(ChangeMembers { $0.specs = [MemberSpec { ($0.name, $0.role) = ("n2", .leaver) }] }))
        #expect(store.bodies(in: "n2").isEmpty && store.bodies(in: "n1") == ["a", "b"])
        // It was on its way during the removal.
        store.apply(.act(AcknowledgeInbox(inbox: "n2", [offsets[1]])))
        store.apply(
            .act(ChangeMembers { $0.specs = [MemberSpec { ($0.name, $0.url) = ("n2", "http://n2:2") }] }))
        #expect(store.bodies(in: "n2") == ["a", "b"])
    }

    @Test(arguments: 1...4) func `each node reads broadcasts and its own messages in log order`(seed: Int)
        throws
    {
        var (store, random) = (TimedStore(), TestRandom(seed: UInt64(seed)))
        var model: [String: [String]] = ["n1": [], "n2": []]
        for number in 0..<300 {
            let node = "n\(1 + random.below(2))"
            switch random.below(4) {
            case 0:
                store.apply(.announce(Self.said("\(number)")))
                for name in model.keys { model[name]?.append("\(number)") }
            case 1:
                store.apply(.act(SendLoggedMessage(OutgoingMessage(Array("\(number)".utf8), to: [node]))))
                model[node]?.append("\(number)")
            default:
                let unread = store.unread(in: node)
                guard !unread.isEmpty else { continue }
                let index = random.below(unread.count)
                for count in [1, 0] {
                    let outcome = store.apply(.act(AcknowledgeInbox(inbox: node, [unread[index].offset])))
                    #expect(outcome == .coordinated(.participant(.consumed(count))))
                }
                model[node]?.remove(at: index)
            }
            #expect(store.bodies(in: node) == model[node])
            #expect(store.keyspace.depth(of: MessageRecipient(named: node)) == model[node]?.count)
        }
        #expect(try store.restore())
        for node in model.keys {
            store.apply(.act(AcknowledgeInbox(inbox: node, store.unread(in: node).map(\.offset) + [1])))
        }
        #expect(store.keyspace.coordination.count(RowKey(.acknowledgedBroadcast)) == 0)
    }

    @Test func `an announcement keeps its context in the log`() throws {
        var said = Self.said("a")
        said.context = [1, 2, 3]
        let command = CommandTests.command(.coordinate(.announce(said)))
        #expect(try Command(decoding: command.encode()).operation == command.operation)
    }

    @Test func `an announcement with an overlong sender or channel is malformed`() {
        for said in [
            Announcement(sender: String(repeating: "s", count: 257), channel: "c", body: []),
            Announcement(sender: "s", channel: String(repeating: "c", count: 257), body: []),
        ] {
            let payload = CommandTests.command(.coordinate(.announce(said))).encode()
            #expect(throws: CommandError.malformed) { try Command(decoding: payload) }
        }
    }
}

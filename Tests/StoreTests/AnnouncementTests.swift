import Primitives
import Testing

@testable import Store

@Suite struct AnnouncementTests {
    private static func said(_ text: String) -> Announcement {
        Announcement(sender: "n1", channel: "news", body: Array(text.utf8))
    }

    @Test func `announcements are delivered once, in log order, without changing the revision`() {
        var store = TimedStore()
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
        let told = store.keyspace.takeNotifications().count {
            if case .announced = $0 { true } else { false }
        }
        #expect(told == 1)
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

import Consensus
import Primitives
import Store
import Testing

@testable import Replication

private func put(_ key: String, _ value: String, number: UInt64) -> Command {
    Command(
        requestID: RequestID(high: 1, low: number), time: WallTime(milliseconds: Int64(number)),
        operation: .put(key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false))
}

private func sign(_ round: UInt64) -> Message {
    Message(from: NodeID(1), to: NodeID(2), term: Term(1), body: .heartbeatResponse(round: round))
}

extension Instant {
    fileprivate static func milliseconds(_ count: Int) -> Instant { .zero + .milliseconds(count) }
}

/// A ``PeerLink`` behind a reference, because `#expect` can't call mutating methods.
@dynamicMemberLookup private final class LinkBox {
    private var link = PeerLink(NodeID(2))

    subscript<Value>(dynamicMember path: WritableKeyPath<PeerLink, Value>) -> Value {
        get { link[keyPath: path] }
        set { link[keyPath: path] = newValue }
    }
    subscript<Value>(dynamicMember path: KeyPath<PeerLink, Value>) -> Value { link[keyPath: path] }

    func enqueue(_ message: PeerMessage, at now: Instant = .zero) -> [RequestID] {
        link.enqueue(message, at: now)
    }
    func note(_ envelope: Envelope, at now: Instant) -> Bool { link.record(envelope, at: now) }
    func hold(_ request: PeerLink.HeldRequest) { link.hold(request) }
    func scheduleHeld(after sequence: UInt64) { link.scheduleHeld(after: sequence) }
    func forget(_ request: PeerRequestID) { link.forget(request) }
    func nextAnswer(durable: UInt64, at now: Instant) -> (PeerLink.HeldRequest, [PeerMessage], batch: UInt64)?
    {
        link.nextResponse(durable: durable, at: now)
    }
    func nextBatch(at now: Instant) -> (messages: [PeerMessage], batch: UInt64)? { link.nextBatch(at: now) }
    func answered(_ batch: UInt64, at now: Instant) { link.responded(batch, at: now) }
    func thinness(at now: Instant) -> Int? { link.lowBandwidthEstimate(at: now) }
    func failed(_ batch: UInt64, reached: Bool) -> [RequestID] { link.failed(batch, reached: reached) }
    func lost(_ batch: UInt64, isPartitioned: Bool) { link.lost(batch, isPartitioned: isPartitioned) }
}

/// A ``BatchWindow`` behind a reference.
private final class Window {
    private var window = BatchWindow()
    func insert(_ batch: UInt64, of incarnation: UInt64 = 1) -> Bool { window.insert(batch, of: incarnation) }
}

@Suite struct PeerLinkTests {
    private let link = LinkBox()

    private func note(_ number: UInt64, bytes: Int = 1) -> PeerMessage {
        let body = [UInt8](repeating: 0, count: bytes)
        let id = RequestID(high: 0, low: number)
        return .inbox(InboxMessage(sender: "n1", recipient: "n2", channel: "c", id: id, body: body))
    }

    private func forward(_ numbers: ClosedRange<UInt64>) -> PeerMessage {
        .forward(Forward(term: Term(3), commands: numbers.map { put("k", "v", number: $0).encode() }))
    }

    private func numbers(_ requests: [RequestID]) -> [UInt64] { requests.map(\.low) }

    private func hold(_ number: UInt64, at now: Int) {
        link.hold(
            PeerLink.HeldRequest(
                id: PeerRequestID(number), since: .milliseconds(now), releaseAfter: .max)
        )
    }

    private func envelope(_ batch: UInt64, incarnation: UInt64 = 9) -> Envelope {
        Envelope(
            cluster: ClusterID(1), from: NodeID(2), to: NodeID(1), incarnation: incarnation, batch: batch,
            messages: [note(1), note(2)])
    }

    // MARK: Deliberately dropped batches

    @Test(arguments: [false, true])
    func `a lost batch frees its slot, and its writes are not reported as undelivered`(
        isCut isPartitioned: Bool
    ) throws {
        _ = link.enqueue(forward(1...2))
        let (_, batch) = try #require(link.nextBatch(at: .milliseconds(0)))
        #expect(link.inFlight.count == 1)
        link.lost(batch, isPartitioned: isPartitioned)
        #expect(link.inFlight.isEmpty)
        #expect(link.roundTrip == nil && link.lastContact == nil)
        // Its writes may have arrived, so a later failure returns none of them.
        #expect(link.failed(batch, reached: false).isEmpty)
        #expect(link.failures == (isPartitioned ? 2 : 1))
        #expect(link.isFailing)
        link.answered(batch, at: .milliseconds(9))
        #expect(link.roundTrip == nil)
    }

    // MARK: Held responses

    @Test func `a leadership transfer bypasses slow requests through one reserved slot`() {
        for number in UInt64(1)...4 {
            _ = link.enqueue(note(number))
            #expect((link.nextBatch(at: .zero) != nil) == (number < 4))
        }
        let handOver = Message(from: NodeID(1), to: NodeID(2), term: Term(1), body: .timeoutNow)
        _ = link.enqueue(.consensus(handOver), at: .milliseconds(500))
        #expect(link.nextBatch(at: .milliseconds(500))?.messages == [.consensus(handOver)])
        _ = link.enqueue(.consensus(handOver), at: .milliseconds(600))
        #expect(link.nextBatch(at: .milliseconds(600)) == nil)
    }

    @Test func `a response is held until its turn's writes are durable`() throws {
        hold(1, at: 0)
        link.scheduleHeld(after: 7)
        #expect(link.nextAnswer(durable: 6, at: .milliseconds(1)) == nil)
        #expect(link.enqueue(.consensus(sign(1))).isEmpty)
        let (held, messages, _) = try #require(link.nextAnswer(durable: 7, at: .milliseconds(1)))
        #expect(held.id == PeerRequestID(1))
        #expect(messages == [.consensus(sign(1))])
        #expect(link.held.isEmpty && link.outbox.isEmpty)
        #expect(link.nextAnswer(durable: 100, at: .milliseconds(100)) == nil)
    }

    @Test func `a later turn's writes do not delay an earlier turn's responses`() throws {
        hold(1, at: 0)
        link.scheduleHeld(after: 7)
        hold(2, at: 1)
        link.scheduleHeld(after: 9)
        hold(3, at: 1)
        link.scheduleHeld(after: 0)
        // A request that wrote nothing need not wait, although it came last.
        #expect(link.nextAnswer(durable: 6, at: .milliseconds(1))?.0.id == PeerRequestID(3))
        #expect(link.nextAnswer(durable: 8, at: .milliseconds(1))?.0.id == PeerRequestID(1))
        #expect(link.nextAnswer(durable: 8, at: .milliseconds(1)) == nil)
        #expect(link.nextAnswer(durable: 9, at: .milliseconds(1))?.0.id == PeerRequestID(2))
    }

    @Test func `a response is not held longer than the limit`() {
        #expect(link.deadline == .never)
        hold(1, at: 10)
        hold(2, at: 12)
        link.scheduleHeld(after: 7)
        #expect(link.deadline == .milliseconds(15))
        #expect(link.nextAnswer(durable: 0, at: .milliseconds(14)) == nil)
        #expect(link.nextAnswer(durable: 0, at: .milliseconds(15))?.0.id == PeerRequestID(1))
        #expect(link.deadline == .milliseconds(17))
        #expect(link.nextAnswer(durable: 0, at: .milliseconds(15)) == nil)
        #expect(link.nextAnswer(durable: 0, at: .milliseconds(17))?.0.id == PeerRequestID(2))
    }

    @Test func `a response to a closed connection is dropped`() {
        hold(1, at: 0)
        hold(2, at: 0)
        link.forget(PeerRequestID(1))
        link.scheduleHeld(after: 0)
        #expect(link.nextAnswer(durable: 0, at: .zero)?.0.id == PeerRequestID(2))
        #expect(link.nextAnswer(durable: 0, at: .milliseconds(9)) == nil)
    }

    // MARK: Requests

    @Test func `messages are piggybacked on a held response rather than sent in a new request`() throws {
        hold(1, at: 0)
        link.scheduleHeld(after: 7)
        _ = link.enqueue(note(1))
        #expect(link.nextBatch(at: .zero) == nil)
        let (_, messages, batch) = try #require(link.nextAnswer(durable: 7, at: .zero))
        #expect(messages == [note(1)])
        #expect(link.nextBatch(at: .zero) == nil)
        _ = link.enqueue(note(2))
        let request = try #require(link.nextBatch(at: .zero))
        #expect(request.messages == [note(2)])
        #expect(request.batch > batch)
        #expect(link.inFlight.count == 1)
        #expect(link.sent == 2)
    }

    @Test func `at the in-flight limit, messages accumulate for the next request`() throws {
        var batches: [UInt64] = []
        for number in 1...3 as ClosedRange<UInt64> {
            _ = link.enqueue(note(number))
            batches.append(try #require(link.nextBatch(at: .zero)).batch)
        }
        for number in 4...6 as ClosedRange<UInt64> {
            _ = link.enqueue(note(number))
            #expect(link.nextBatch(at: .zero) == nil)
        }
        #expect(batches == [1, 2, 3])
        link.answered(2, at: .milliseconds(1))
        let next = try #require(link.nextBatch(at: .zero))
        #expect(next.messages == [note(4), note(5), note(6)])
        #expect(next.batch == 4)
        _ = link.enqueue(note(7))
        #expect(link.nextBatch(at: .zero) == nil)
    }

    @Test func `one request carries a bounded number of bytes, and at least one message`() throws {
        let large = link.limits.batchBytes - 1000
        for (number, bytes) in [(1, 10), (2, large), (3, 10), (4, 2 * large), (5, 10)] {
            _ = link.enqueue(note(UInt64(number), bytes: bytes))
        }
        var carried: [[UInt64]] = []
        while let (messages, batch) = link.nextBatch(at: .zero) {
            link.answered(batch, at: .zero)
            carried.append(messages.map { if case .inbox(let note) = $0 { note.id.low } else { 0 } })
        }
        #expect(carried == [[1, 2, 3], [4], [5]])
    }

    @Test(arguments: [(1, 1), (40, 2), (80, 4)])
    func `requests are only as large as the latency requires`(milliseconds: Int, messages: Int) throws {
        _ = link.enqueue(note(1))
        link.answered(try #require(link.nextBatch(at: .zero)).batch, at: .milliseconds(milliseconds))
        for number in 2...9 { _ = link.enqueue(note(UInt64(number), bytes: 1_000_000)) }
        #expect(link.nextBatch(at: .milliseconds(milliseconds))?.messages.count == messages)
    }

    // MARK: Low-bandwidth links

    private func append(_ indices: ClosedRange<UInt64>, term: UInt64 = 3, bytes: Int) -> PeerMessage {
        let entries = indices.map {
            Entry(
                index: LogIndex($0), term: Term(term), kind: .command,
                payload: [UInt8](repeating: 0, count: bytes))
        }
        let previous = LogPosition(index: LogIndex(indices.lowerBound - 1), term: Term(1))
        let append = Append(previous: previous, entries: entries, commit: .zero)
        return .consensus(
            Message(from: NodeID(1), to: NodeID(2), term: Term(term), body: .append(append)))
    }

    @Test func `heartbeats bypass queued large messages`() throws {
        var batches: [UInt64] = []
        for number in 1...2 as ClosedRange<UInt64> {
            _ = link.enqueue(note(number, bytes: 200_000))
            batches.append(try #require(link.nextBatch(at: .zero)).batch)
        }
        _ = link.enqueue(note(3, bytes: 200_000))
        #expect(link.nextBatch(at: .zero) == nil)
        _ = link.enqueue(.consensus(sign(1)))
        #expect(try #require(link.nextBatch(at: .zero)).messages == [.consensus(sign(1))])
        #expect(link.outbox == [note(3, bytes: 200_000)])
        link.answered(batches[0], at: .milliseconds(500))
        #expect(try #require(link.nextBatch(at: .zero)).messages == [note(3, bytes: 200_000)])
    }

    @Test func `a large message is never piggybacked on a response`() throws {
        hold(1, at: 0)
        _ = link.enqueue(note(1, bytes: 200_000))
        _ = link.enqueue(note(2))
        #expect(try #require(link.nextAnswer(durable: 0, at: .milliseconds(9))).1 == [note(2)])
        #expect(try #require(link.nextBatch(at: .zero)).messages == [note(1, bytes: 200_000)])
    }

    @Test func `entries in flight in a large request are not resent`() throws {
        _ = link.enqueue(append(5...6, bytes: 100_000))
        let (_, batch) = try #require(link.nextBatch(at: .zero))
        _ = link.enqueue(append(7...7, bytes: 100))
        for again in [5...5, 6...9, 7...8] as [ClosedRange<UInt64>] {
            _ = link.enqueue(append(again, bytes: 100))
        }
        #expect(link.outbox == [append(7...7, bytes: 100)])
        // Other entries are queued, as are those of another leader.
        _ = link.enqueue(append(4...6, bytes: 100))
        _ = link.enqueue(append(5...6, term: 4, bytes: 100))
        #expect(link.outbox.count == 3)
        // The request did not arrive.
        _ = link.failed(batch, reached: true)
        _ = link.enqueue(append(5...6, bytes: 100))
        #expect(link.outbox.count == 4)
    }

    @Test func `delivered entries are not resent while the peer persists them`() throws {
        func arrives(_ indices: ClosedRange<UInt64>, at now: Int) throws {
            #expect(link.enqueue(append(indices, bytes: 100_000), at: .milliseconds(now)).isEmpty)
            link.answered(try #require(link.nextBatch(at: .milliseconds(now))).batch, at: .milliseconds(now))
        }
        func isSentAgain(_ indices: ClosedRange<UInt64>, at now: Int) -> Bool {
            let count = link.outbox.count
            _ = link.enqueue(append(indices, bytes: 100), at: .milliseconds(now))
            return link.outbox.count > count
        }
        try arrives(5...6, at: 10)
        try arrives(7...8, at: 20)
        #expect(!isSentAgain(5...5, at: 1000) && !isSentAgain(8...9, at: 1000))
        #expect(isSentAgain(9...9, at: 1000))
        #expect(isSentAgain(5...5, at: 2010) && !isSentAgain(7...7, at: 2010))
        // The peer lacks earlier entries.
        let rejection = AppendResponse(previous: .origin, outcome: .rejected(hint: .origin, last: .zero))
        var envelope = envelope(1)
        envelope.messages = [
            .consensus(
                Message(from: NodeID(2), to: NodeID(1), term: Term(3), body: .appendResponse(rejection)))
        ]
        #expect(link.note(envelope, at: .milliseconds(2011)))
        #expect(isSentAgain(7...7, at: 2012))
    }

    @Test func `on a low-bandwidth link, large requests are sent one at a time`() throws {
        for number in 1...3 as ClosedRange<UInt64> { _ = link.enqueue(note(number, bytes: 3_000_000)) }
        let first = try #require(link.nextBatch(at: .zero))
        let second = try #require(link.nextBatch(at: .zero))
        link.answered(first.batch, at: .milliseconds(3000))
        #expect(link.nextBatch(at: .milliseconds(3000)) == nil)
        link.answered(second.batch, at: .milliseconds(6000))
        #expect(link.nextBatch(at: .milliseconds(6000)) != nil)
    }

    @Test func `entries in flight in a small request can be resent`() throws {
        _ = link.enqueue(append(5...6, bytes: 100))
        _ = try #require(link.nextBatch(at: .zero))
        _ = link.enqueue(append(5...6, bytes: 100))
        #expect(link.outbox.count == 1)
    }

    @Test func `on a high-latency link, entries in small requests are not resent for a short time`() throws {
        _ = link.enqueue(note(1))
        link.answered(try #require(link.nextBatch(at: .zero)).batch, at: .milliseconds(200))
        _ = link.enqueue(append(5...6, bytes: 10_000), at: .milliseconds(200))
        _ = try #require(link.nextBatch(at: .milliseconds(200)))
        _ = link.enqueue(append(5...7, bytes: 10_000), at: .milliseconds(899))
        #expect(link.outbox.isEmpty)
        _ = link.enqueue(append(5...7, bytes: 10_000), at: .milliseconds(900))
        #expect(link.outbox.count == 1)
    }

    @Test func `the batch size limit adapts to about one second of link bandwidth`() throws {
        func capacity(after milliseconds: Int, bytes: Int = 200_000) throws -> Int {
            _ = link.enqueue(note(1, bytes: bytes))
            link.answered(try #require(link.nextBatch(at: .zero)).batch, at: .milliseconds(milliseconds))
            return link.batchLimit
        }
        let limit = link.limits.batchBytes
        #expect(try capacity(after: 100) == limit)
        #expect(try capacity(after: 2_000) == limit / 2)
        #expect(try capacity(after: 500) == limit / 2)
        #expect(try capacity(after: 5_000, bytes: 10) == limit / 2, "that was not for its size")
        for _ in 0..<9 { _ = try capacity(after: 2_000) }
        #expect(link.batchLimit == link.limits.large)
        let carried = try #require(link.thinness(at: .milliseconds(60_000)))
        #expect((100_000..<101_000).contains(carried) && link.thinness(at: .milliseconds(62_000)) == nil)
        #expect(try capacity(after: 100) == 2 * link.limits.large)
    }

    @Test func `forwarded writes are returned when their request certainly never arrived`() throws {
        _ = link.enqueue(forward(1...2))
        _ = link.enqueue(note(50))
        _ = link.enqueue(forward(3...3))
        let first = try #require(link.nextBatch(at: .zero))
        _ = link.enqueue(forward(4...5))
        let second = try #require(link.nextBatch(at: .zero))
        #expect(!link.isFailing)
        #expect(numbers(link.failed(first.batch, reached: false)) == [1, 2, 3])
        #expect(link.isFailing)
        // Only once, and not if it may have arrived.
        #expect(link.failed(first.batch, reached: false).isEmpty)
        #expect(link.failed(second.batch, reached: true).isEmpty)
        #expect(link.failed(second.batch, reached: false).isEmpty)
        #expect(link.failed(99, reached: false).isEmpty)
        #expect(link.inFlight.isEmpty && link.failures == 5)
        link.answered(first.batch, at: .milliseconds(1))
        #expect(!link.isFailing)
        #expect(link.roundTrip == nil)
    }

    @Test func `writes piggybacked on a response are never reported as undelivered`() throws {
        hold(1, at: 0)
        _ = link.enqueue(forward(1...2))
        let (_, messages, batch) = try #require(link.nextAnswer(durable: 0, at: .milliseconds(9)))
        #expect(messages.count == 1)
        #expect(link.inFlight.isEmpty)
        #expect(link.failed(batch, reached: false).isEmpty)
    }

    @Test func `a full outbox drops its oldest half and returns the writes among them`() {
        #expect(link.canQueueBestEffort)
        #expect(link.enqueue(forward(1...2)).isEmpty)
        for number in 2...link.limits.outbox { #expect(link.enqueue(note(UInt64(number))).isEmpty) }
        #expect(!link.canQueueBestEffort)
        #expect(numbers(link.enqueue(forward(3...3))) == [1, 2])
        let retained = link.limits.outbox + 1 - (link.limits.outbox + 1) / 2
        #expect(link.outbox.count == retained)
        #expect(link.dropped == UInt64(link.limits.outbox + 1 - retained))
        #expect(link.outbox.last == forward(3...3))
    }

    // MARK: Received batches

    @Test func `a duplicate batch is ignored`() {
        #expect(link.note(envelope(1), at: .milliseconds(3)))
        #expect(!link.note(envelope(1), at: .milliseconds(4)))
        #expect(link.note(envelope(2), at: .milliseconds(5)))
        #expect(link.received == 4)
        #expect(link.duplicates == 1)
        #expect(link.lastContact == .milliseconds(5))
    }

    @Test func `a batch from a peer clears the link's failing state`() {
        _ = link.failed(1, reached: false)
        #expect(link.isFailing)
        #expect(link.note(envelope(1), at: .zero))
        #expect(!link.isFailing)
    }

    @Test func `the round-trip estimate is smoothed`() throws {
        func roundTrip(_ milliseconds: Int) throws -> Int64 {
            _ = link.enqueue(note(1))
            let batch = try #require(link.nextBatch(at: .milliseconds(100))).batch
            link.answered(batch, at: .milliseconds(100 + milliseconds))
            return try #require(link.roundTrip).microseconds
        }
        #expect(try roundTrip(8) == 8_000)
        #expect(try roundTrip(16) == 9_000)
        #expect(try roundTrip(1) == 8_000)
    }
}

@Suite struct BatchWindowTests {
    /// A naive reference model of the window.
    private struct Model {
        var seen: Set<UInt64> = []
        var newest: UInt64 = 0

        mutating func insert(_ batch: UInt64) -> Bool {
            newest = max(newest, batch)
            return newest - batch < 1024 && seen.insert(batch).inserted
        }
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `the batch window matches a reference set of the newest batches`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let window = Window()
        var model = Model()
        for _ in 0..<4_000 {
            let reach: UInt64 =
                switch random.next(below: 100) {
                case 0..<60: 8
                case 60..<90: 300
                case 90..<99: 1_100
                default: 5_000
                }
            let back = random.next(below: reach)
            let ahead = random.next(below: 2) == 0 ? random.next(below: max(1, reach / 8)) : 0
            let batch = model.newest + ahead - min(back, model.newest)
            #expect(window.insert(batch) == model.insert(batch), "batch \(batch), newest \(model.newest)")
        }
    }

    @Test func `the batch window is exact at its boundaries`() {
        for newest in [1023, 1024, 1025, 2047, 2048, 5000] as [UInt64] {
            let window = Window()
            #expect(window.insert(newest))
            for batch in (newest > 1100 ? newest - 1100 : 0)..<newest {
                #expect(window.insert(batch) == (newest - batch < 1024))
                #expect(!window.insert(batch))
            }
            #expect(window.insert(newest + 1023))
            #expect(!window.insert(newest))
        }
        let window = Window()
        #expect(window.insert(0) && !window.insert(0))
        #expect(window.insert(.max) && !window.insert(.max))
        #expect(window.insert(.max - 1023) && !window.insert(.max - 1024))
    }

    @Test func `the batch window tracks each peer incarnation separately, even when interleaved`() {
        let window = Window()
        for incarnation in 1...5 as ClosedRange<UInt64> {
            for batch in 1...3 as ClosedRange<UInt64> { #expect(window.insert(batch, of: incarnation)) }
            for former in 1..<incarnation {
                #expect(!window.insert(3, of: former))
                #expect(window.insert(100 + incarnation, of: former))
            }
            #expect(!window.insert(3, of: incarnation))
            #expect(window.insert(4, of: incarnation))
        }
    }

    @Test func `a new incarnation evicts the least recently seen one from the batch window`() {
        let window = Window()
        #expect(window.insert(1, of: 1))
        for stranger in 2...8 as ClosedRange<UInt64> { #expect(window.insert(1, of: stranger)) }
        #expect(!window.insert(1, of: 1))
        #expect(window.insert(1, of: 9) && !window.insert(1, of: 1) && window.insert(1, of: 2))
    }
}

import API
import Primitives
import Store
import Testing
import Watches

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct StreamsTests {
    /// Emits its lines in order or, for a state, only the last one.
    private final class Source: StreamSource {
        let topic: StreamTopic
        var lines: [String] = []
        var pieceSize = Int.max
        var isLast = false

        init(_ topic: StreamTopic = .events, _ lines: [String] = []) {
            (self.topic, self.lines) = (topic, lines)
        }

        func next(limit: Int) -> StreamChunk {
            let next = lines.prefix(min(limit, pieceSize))
            lines.removeFirst(next.count)
            return StreamChunk(
                lines: Array(next.joined().utf8), count: next.count, hasMore: !lines.isEmpty, isLast: isLast)
        }
        func heartbeat() -> [UInt8] { Array("hb".utf8) }
        func trailer(isStopping: Bool) -> [UInt8] { Array((isStopping ? "bye" : "end").utf8) }
    }

    private let streams = Streams()
    private let one = handle(1), two = handle(2)

    /// Returns the stream's output, followed by "|" and its trailer if it has ended.
    private func step(
        _ handle: RequestHandle, at now: Int = 0, canTake: Bool = true, isStopping: Bool = false
    ) -> String {
        let step = streams.step(
            handle, isWritable: canTake, isStopping: isStopping, at: .milliseconds(now))
        guard let step else { return "" }
        return String(decoding: step.lines, as: UTF8.self)
            + (step.isOver ? "|" + String(decoding: step.trailer, as: UTF8.self) : "")
    }

    @Test func `a stream is due when it starts, when it is woken and when a heartbeat is due`() {
        #expect(streams.deadline == .never)
        streams.add(one, Source(.inbox("a")), at: .zero)
        streams.add(two, Source(.inbox("b")), at: .zero)
        #expect(streams.deadline == .zero)
        #expect(streams.takeDue(at: .zero) == [one, two])
        #expect(step(one) == "" && step(two) == "")
        #expect(streams.deadline == Instant.zero + Streams.heartbeatInterval)
        streams.wake(.events)
        #expect(streams.takeDue(at: .milliseconds(1)) == [])
        streams.wake(.inbox("b"))
        #expect(streams.deadline == .zero)
        #expect(streams.takeDue(at: .milliseconds(1)) == [two])
        #expect(streams.takeDue(at: .milliseconds(9_499)) == [])
        #expect(streams.takeDue(at: .milliseconds(9_500)) == [one, two])
        #expect(step(one, at: 9_500) == "hb")
        #expect(streams.count == 2 && streams.count(of: .inbox) == 2 && streams.count(of: .lock) == 0)
        streams.remove(one)
        streams.remove(two)
        #expect(streams.deadline == .never && streams.count(of: .inbox) == 0)
    }

    @Test func `a stream ends at its item limit, its deadline, its source's end or shutdown`() {
        streams.add(one, Source(.events, ["a", "b", "c"]), limit: 2, at: .zero)
        #expect(step(one) == "ab|")
        streams.add(one, Source(.events, ["a"]), wait: .zero, at: .zero)
        #expect(step(one) == "a|end")
        let source = Source(.events, ["a", "b"])
        source.pieceSize = 1
        streams.add(one, source, wait: .zero, at: .zero)
        #expect(step(one) == "a", "what there was is told first")
        #expect(step(one, at: 1) == "b|end")
        streams.add(one, Source(.events, ["a"]), at: .zero)
        #expect(step(one, canTake: false, isStopping: true) == "a|bye")
        source.isLast = true
        streams.add(one, source, at: .zero)
        #expect(step(one) == "|")
        #expect(streams.count == 0)
    }

    @Test func `a stream with a backlog ends soon after its deadline`() {
        let source = Source(.events, [String](repeating: "x", count: 100))
        source.pieceSize = 1
        streams.add(one, source, wait: .seconds(1), at: .zero)
        #expect(step(one, at: 1_000) == "x")
        #expect(step(one, at: 11_000) == "x|end")
    }

    @Test func `a stream whose client is not reading is retried after a delay`() {
        streams.add(one, Source(.lock(RowKey(.lock, "a")), ["a"]), at: .zero)
        #expect(streams.takeDue(at: .zero) == [one])
        #expect(step(one, canTake: false) == "")
        #expect(streams.deadline == Instant.zero + Streams.retryDelay)
        #expect(streams.skipCounts == [.lock: 1])
        #expect(streams.takeDue(at: .milliseconds(50)) == [one])
        #expect(step(one, at: 50) == "a")
    }

    @Test func `a source may remove its own stream while it is being read`() {
        final class Gone: StreamSource {
            let topic = StreamTopic.events
            var streams: Streams?
            func next(limit: Int) -> StreamChunk {
                streams?.remove(handle(1))
                return StreamChunk()
            }
            func heartbeat() -> [UInt8] { [] }
        }
        let source = Gone()
        source.streams = streams
        streams.add(one, source, at: .zero)
        #expect(step(one, isStopping: true) == "")
        #expect(streams.count == 0)
        source.streams = nil
    }

    @Test(arguments: 1...4) func `no stream is missed when streams are added and removed at random`(
        seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        var sources: [RequestHandle: Source] = [:]
        var now = 0
        for number in 0..<2_000 {
            let id = handle(UInt32(random.next(below: 12)))
            switch random.next(below: 4) {
            case 0 where sources[id] == nil:
                let source = Source(.inbox("\(random.next(below: 3))"))
                sources[id] = source
                streams.add(id, source, at: .milliseconds(now))
            case 0:
                streams.remove(id)
                sources[id] = nil
            case 1, 2:
                let topic = StreamTopic.inbox("\(random.next(below: 3))")
                for source in sources.values where source.topic == topic { source.lines.append("\(number) ") }
                streams.wake(topic)
            default: now += Int(random.next(below: 300))
            }
            let isFull = random.next(below: 3) == 0
            for id in streams.takeDue(at: .milliseconds(now)) { _ = step(id, at: now, canTake: !isFull) }
            #expect(streams.entryCount <= 2 * streams.count + 65)
        }
        for id in streams.takeDue(at: .milliseconds(now + 100)) { _ = step(id, at: now + 100) }
        #expect(streams.count == sources.count && sources.values.allSatisfy(\.lines.isEmpty))
    }

    @Test func `a lock's state is encoded once per turn for all watchers of the same view`() {
        let lines = LockStateCache()
        let view = LockView(LockID(.lock, "a"), limit: 100, format: .lines)
        for state in [UInt8](1...3) { #expect(lines.line(of: view) { [state] } == [1]) }
        lines.beginTurn()
        #expect(lines.line(of: view) { [4] } == [4])
        #expect(lines.encodedCount == 2)
    }
}

import API
import Clocks
import Messaging
import Primitives
import Store
import Testing
import Transport
import Watches

@testable import ReplicaRuntime

@Suite struct `Transition log` {
    private let trail = TransitionLog(process: 0x10)
    private let api = HTTPAPI(
        settings: HTTPAPI.Settings(
            nodeName: "n1", advertisedURL: "http://n1:1", clusterName: "test", version: "0.1.0"))

    private func grant(_ id: String) {
        trail.add(
            .lease(id, .granted), taskKind: nil, time: WallTime(milliseconds: 0),
            hybrid: HybridTime(WallTime(milliseconds: 0)))
    }

    private func lock(_ name: String) {
        trail.add(
            .lock(LockID(.lock, name), owner: "me", token: 9, from: .waiting, to: .holding, .turn),
            taskKind: nil,
            time: WallTime(milliseconds: 0), hybrid: HybridTime(WallTime(milliseconds: 0)))
    }

    private func numbers(_ query: TransitionQuery, after index: UInt64 = 0, limit: Int = 10) -> [UInt64] {
        trail.records(query, after: index, limit: limit).records.map(\.id.number)
    }

    @Test func `subjects are compared as bytes`() {
        lock("caf\u{e9}")
        lock("cafe\u{301}")
        #expect(numbers(TransitionQuery(subject: "cafe\u{301}")) == [2])
    }

    @Test func `each algorithm has its own capacity and drops its oldest transitions`() {
        lock("x")
        for number in 0..<(TransitionLog.capacity + 10) { grant("l\(number)") }
        #expect(trail.placed == UInt64(TransitionLog.capacity) + 11)
        #expect(numbers(TransitionQuery(algorithms: ["lock"])) == [1])
        #expect(trail.dropped(TransitionQuery(algorithms: ["lock"])) == 0)
        #expect(trail.dropped(TransitionQuery(algorithms: ["lease"])) == 11)
        #expect(trail.dropped(TransitionQuery()) == 11)
        #expect(trail.dropped(TransitionQuery(algorithms: ["lease", "lock"])) == 11)
        #expect(numbers(TransitionQuery(algorithms: ["lease"]), limit: 2) == [12, 13])
        #expect(trail.newest(2, of: .lease).map(\.id.number) == [trail.placed - 1, trail.placed])
        #expect(trail.last(of: .lease) == trail.placed && trail.last(of: .membership) == 0)
    }

    @Test func `transitions are listed in order and can be filtered by algorithm and subject`() {
        for name in ["a", "b", "a"] {
            lock(name)
            grant(name)
        }
        #expect(numbers(TransitionQuery()) == [1, 2, 3, 4, 5, 6])
        #expect(numbers(TransitionQuery(), after: 2, limit: 3) == [3, 4, 5])
        #expect(trail.records(TransitionQuery(), after: 2, limit: 3).isCut)
        #expect(!trail.records(TransitionQuery(), after: 2, limit: 4).isCut)
        #expect(numbers(TransitionQuery(subject: "a")) == [1, 2, 5, 6])
        #expect(numbers(TransitionQuery(algorithms: ["lock"], subject: "a")) == [1, 5])
        #expect(numbers(TransitionQuery(subject: "a"), after: 1, limit: 1) == [2])
    }

    @Test func `an ID from another process or beyond the last record is unknown`() {
        grant("l")
        #expect(trail.position(after: TransitionID(process: 0x10, number: 1)) == (1, true))
        #expect(trail.position(after: TransitionID(process: 0x11, number: 1)) == (0, false))
        #expect(trail.position(after: TransitionID(process: 0x10, number: 2)) == (0, false))
        #expect(trail.position(after: nil) == (0, true))
    }

    // MARK: Streams

    private func follow(after index: UInt64 = 0, isKnown: Bool = true) -> LogSource<ReadableTransitions> {
        LogSource(ReadableTransitions(trail) { nil }, TransitionQuery(), after: (index, isKnown), .lines, api)
    }

    private func lines(_ chunk: StreamChunk) -> Int { chunk.lines.split(separator: 10).count }

    @Test func `a stream delivers existing and new transitions in bounded chunks`() {
        for number in 0..<100 { grant("l\(number)") }
        let source = follow()
        let first = source.next(limit: .max)
        #expect(lines(first) == 64 && first.count == 64 && first.hasMore)
        let second = source.next(limit: .max)
        #expect(lines(second) == 36 && !second.hasMore)
        #expect(source.next(limit: .max).lines.isEmpty)
        grant("new")
        grant("newer")
        #expect(source.next(limit: 1).count == 1)
        #expect(source.next(limit: 1).count == 1)
    }

    @Test func `a stream is notified when transitions were, or may have been, dropped`() {
        grant("l")
        let source = follow()
        #expect(source.next(limit: .max).count == 1)
        for number in 0...TransitionLog.capacity { grant("l\(number)") }
        let chunk = source.next(limit: .max)
        #expect(lines(chunk) == 1 && chunk.count == 0 && chunk.isLast, "an error ends the stream")
        #expect(lines(follow(after: trail.placed, isKnown: false).next(limit: .max)) == 1)
        #expect(follow().next(limit: .max).count == 64, "what went before is not missed")
    }

    @Test func `a position is refused by another log, and after a gap`() {
        func resume(_ numbers: [UInt64], in history: UInt32) -> LogSource<ReadableTransitions> {
            LogSource(
                ReadableTransitions(trail) { nil }, TransitionQuery(), after: (0, true),
                from: StreamPosition(numbers, history: history), .lines, api)
        }
        for name in ["a", "b", "c"] { grant(name) }
        let source = resume([1], in: trail.history)
        #expect(source.refusal == nil && source.next(limit: .max).count == 2)
        #expect(resume([1], in: trail.history &+ 1).refusal?.code == .compacted)
        for number in 0..<TransitionLog.capacity { grant("l\(number)") }
        #expect(resume([1], in: trail.history).refusal?.code == .compacted)
        #expect(resume([3], in: trail.history).refusal == nil)
        #expect(resume([1, 3], in: trail.history).refusal == nil, "they were gone at the first request")
    }
}

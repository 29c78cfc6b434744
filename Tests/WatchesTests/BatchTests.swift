import JSON
import Primitives
import Store
import Testing
import Watches

@Suite struct `Revisions of one step` {
    @Test func `reach each stream of a group in one write`() {
        var reference = ReferenceLog()
        var member = Member()
        for token in 1...3_000 as ClosedRange<UInt64> { member.add(token, .key("k")) }
        _ = member.take()
        for number in 1...8 { reference.put("k", "\(number)") }
        member.apply(reference.log)
        member.step()
        let effects = member.take()
        #expect(effects.count == 3_000)
        #expect(effects.revisions(3_000) == Array(2...9))
        #expect(member.watches.unsyncedCount == 0)
        #expect(member.watches.counters.chunks == 24_000)
    }

    /// Late starts, revision limits, large revisions, full buffers and the step's limits all cut batches.
    @Test(arguments: 1...100 as ClosedRange<UInt64>)
    func `arrive once and in order wherever a batch ends`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var limits = WatchTable.Limits()
        limits.unsent = 4_000
        limits.minUnsent = 4_000
        limits.line = 1_000
        limits.sharedChanges = 20
        limits.sharedChunks = 1 + Int(random.next(below: 60))
        var reference = ReferenceLog()
        var member = Member(limits: limits)
        var streams: [(request: WatchRequest, first: UInt64)] = []
        for token in 0..<12 as Range<UInt64> {
            let first = 2 + random.next(below: 2) * random.next(below: 40)
            var request = WatchRequest.prefix(token % 2 == 0 ? "a" : "", from: .from(Revision(first)))
            if token % 3 == 0 { request.maxRevisions = 1 + Int(random.next(below: 20)) }
            member.add(token, request)
            streams.append((request, first))
        }
        var effects: [WatchEffect] = []
        for number in 1...80 {
            switch random.next(below: 30) {
            case 0: reference.batch((10..<40).map { ("a\($0)", "v") })
            case 1: reference.put("a", String(repeating: "v", count: 2_000))
            case 2..<10: reference.put("b", "v")
            default: reference.put("a", "v")
            }
            guard number % 10 == 0 else { continue }
            member.apply(reference.log)
            if number % 40 == 0 { effects += member.settle() } else { member.step() }
        }
        for (token, stream) in zip(UInt64(0)..., streams) {
            let expected = (stream.first...reference.revision)
                .filter { !reference.expected($0, stream.request.filter.parts[0]).isEmpty }
                .prefix(stream.request.maxRevisions ?? .max)
            let received = effects.lines(token).filter { $0["more"] == nil }.map { $0["revision"]?.unsigned }
            #expect(received == Array(expected))
            #expect(effects.contains(.end(token)) == (expected.count == stream.request.maxRevisions))
        }
    }
}

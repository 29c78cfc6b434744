import JSON
import Primitives
import Store
import Testing
import Watches

@Suite struct StreamPositionTests {
    @Test(arguments: ["045", "p4.5", "p45-9f", "p0.18446744073709551615-ffffffff"])
    func `a position's text survives parsing`(text: String) {
        #expect(StreamPosition(text)?.description == text)
    }

    @Test(arguments: ["", "0", "45", "p", "p4.", "p4-", "p4-x", "p4-1-1", "p4-100000000", "18f2a-7"])
    func `other text is no position`(text: String) { #expect(StreamPosition(text) == nil) }

    /// A store whose next revision and snapshot take many steps to send.
    private func slowMember() -> Member {
        var limits = WatchTable.Limits()
        (limits.line, limits.slice, limits.sliceChanges, limits.sharedChanges) = (500, 500, 5, 5)
        var account = ReferenceLog()
        var member = Member(limits: limits)
        account.batch((100..<200).map { ("k\($0)", "value") })
        member.apply(account.log)
        return member
    }

    @Test(arguments: [WatchRequest.Start.snapshot, .from(Revision(2))])
    func `a time limit waits for the line with the position`(start: WatchRequest.Start) {
        var member = slowMember()
        var request = WatchRequest.prefix("", from: start)
        request.wait = .zero
        member.add(1, request)
        let effects = member.settle(at: .zero + .seconds(1)) + member.settle(at: .zero + .seconds(2))
        let parts = effects.lines(1).prefix { $0["position"] == nil }
        #expect(parts.count > 5 && parts.allSatisfy { $0["more"]?.bool == true })
        #expect(effects.lines(1).flatMap { ($0["items"] ?? $0["events"])?.elements ?? [] }.count == 100)
        #expect(effects.lines(1).last?["position"]?.string == "03" && effects.last == .end(1))
    }

    @Test(arguments: [WatchRequest.Start.snapshot, .from(Revision(2))])
    func `a shutdown gives no position to incomplete data`(start: WatchRequest.Start) {
        var member = slowMember()
        member.add(1, .prefix("", from: start))
        member.step()
        member.watches.endAll(at: .zero, wall: WallTime(milliseconds: 0), into: &member.effects)
        let lines = member.take().lines(1)
        #expect(lines.count > 1 && lines.last?["bye"] != nil && lines.allSatisfy { $0["position"] == nil })
    }
}

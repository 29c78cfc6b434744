import Linearizability
import Primitives
import Testing

@Suite struct LookaheadTests {
    /// Returns a history in which 12 puts were lost, and 14 later ones were applied without a response. Only
    /// the versions that follow the `gap` of unreported revisions show which.
    private func outage(gap: UInt64) -> History {
        var script: Script = Script()
        script.isExclusive = true
        for client in 0..<26 {
            let key: String = client < 12 ? "lost\(client)" : "k\(client % 7)"
            script.add(
                client, 0...1, .put(bytes(key), value: bytes("v\(client)"), if: nil), .unknown("timeout"))
        }
        let first: UInt64 = script.history.startRevision.rawValue + gap + 1
        for key in 0..<7 { script.put(30 + key, 2...3, "k\(key)", "last", first + UInt64(key), version: 3) }
        return script.history
    }

    @Test(arguments: [14, 16] as [UInt64])
    func `a long run of unreported revisions takes few steps`(gap: UInt64) {
        #expect(checkRevisions(outage(gap: gap), budget: 5000, shortening: 0) == .linearizable)
    }

    @Test func `too few revisions for the reported versions are a violation`() {
        #expect(checkRevisions(outage(gap: 13), budget: 5000, shortening: 0).isViolation)
    }
}

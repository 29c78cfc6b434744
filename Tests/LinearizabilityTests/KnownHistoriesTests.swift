import Linearizability
import Testing

/// Histories that are valid or invalid by construction.
@Suite struct KnownHistoriesTests {
    @Test(arguments: smallHistories)
    func `each small known history gets its expected verdict`(known: KnownHistory) {
        let history = known.history
        #expect(BruteForce.isLinearizable(history, .revisions) == known.isGood)
        expect(history, known.isGood, known.testDescription)
        if known.isExclusive { return }
        // Later or indeterminate operations on another key do not change the verdict.
        for line in [
            known.line + "; put z=1 r1000", "put z=1 lost; " + known.line,
            "get z=-; " + known.line + "; put z=1 no; get z=-",
        ] { expect(HistoryLine.history(line), known.isGood, line) }
    }

    @Test(arguments: families.map(\.name))
    func `each family of known histories gets its expected verdicts`(name: String) throws {
        let family = try #require(families.first { $0.name == name })
        for size in 1...8 {
            for isGood in [true, false] {
                let line = family.make(size, isGood)
                expect(HistoryLine.history(line), isGood, line)
            }
        }
    }

    @Test func `there are at least 150 valid and 150 invalid known histories`() {
        let good = smallHistories.count(where: \.isGood) + families.count * 8
        let bad = smallHistories.count { !$0.isGood } + families.count * 8
        #expect(good >= 150 && bad >= 150 && good + bad >= 320)
    }

    private func expect(_ history: History, _ isGood: Bool, _ name: String) {
        let verdicts = checkHistory(history, shortening: 0)
        #expect(verdicts.agreement != .contradiction, "\(name)")
        if isGood {
            #expect(verdicts.verdict == .linearizable, "\(name)")
            #expect(!verdicts.search.isViolation, "\(name)")
        } else {
            #expect(verdicts.verdict.isViolation, "\(name)")
        }
    }
}

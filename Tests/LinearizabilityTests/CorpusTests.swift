import Linearizability
import Testing

/// Histories that Jepsen recorded from etcd, with Porcupine's verdicts.
@Suite struct CorpusTests {
    @Test(.enabled(if: !JepsenLog.verdicts.isEmpty, "the corpus is not beside the repository"))
    func `every history in the Jepsen corpus gets its expected verdict`() throws {
        #expect(JepsenLog.verdicts.count == 52)
        let start = ContinuousClock.now
        for (file, isLinearizable) in JepsenLog.verdicts {
            let verdict = checkLinearizability(try JepsenLog.history(file))
            if isLinearizable {
                #expect(verdict == .linearizable, "\(file)")
            } else {
                #expect(verdict.isViolation, "\(file)")
            }
        }
        #expect(ContinuousClock.now - start < .seconds(60))
    }

    @Test(.enabled(if: !JepsenLog.verdicts.isEmpty, "the corpus is not beside the repository"))
    func `each counterexample is short and is itself a violation`() throws {
        for (file, isLinearizable) in JepsenLog.verdicts where !isLinearizable {
            let example = try #require(checkLinearizability(try JepsenLog.history(file)).counterexample)
            #expect(example.operations.count <= 20, "\(file)")
            #expect(example.culprit.map { id in example.operations.contains { $0.id == id } } == true)
            #expect(checkLinearizability(History(example.operations)).isViolation, "\(file)")
        }
    }

    @Test(.enabled(if: !JepsenLog.verdicts.isEmpty, "the corpus is not beside the repository"))
    func `the replay is undecided on a history without revisions`() throws {
        guard case .undecided(.noRevisions) = checkRevisions(try JepsenLog.history("etcd_002.log")) else {
            Issue.record("decided")
            return
        }
    }
}

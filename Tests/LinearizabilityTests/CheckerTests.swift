import Linearizability
import Primitives
import Testing

/// Histories small enough to verify by inspection.
@Suite struct CheckerTests {
    @Test func `an empty history is linearizable`() {
        #expect(checkHistory(History([])).verdict == .linearizable)
    }

    @Test func `a read may or may not see a concurrent write`() {
        for value in ["1", nil] {
            var script = Script()
            script.put(0, 0...10, "a", "1", 2)
            script.get(1, 5...8, "a", value, value == nil ? nil : 2, at: value == nil ? 1 : 2)
            #expect(checkHistory(script.history).verdict == .linearizable)
        }
    }

    @Test func `a read may not miss a write that completed before it began`() throws {
        var script = Script()
        script.put(0, 0...10, "a", "1", 2)
        let read = script.get(1, 11...12, "a", nil, at: 1)
        let verdicts = checkHistory(script.history)
        #expect(verdicts.agreement == .agreed)
        #expect(verdicts.revisions.counterexample?.kind == .order)
        let example = try #require(verdicts.search.counterexample)
        #expect(example.kind == .answer && example.culprit == read)
        #expect(example.alternatives == ["\"1\""])
    }

    @Test func `two readers may not see two writes in different orders`() {
        var script = Script()
        script.put(0, 0...100, "a", "1")
        script.put(1, 0...100, "a", "2")
        script.get(2, 10...20, "a", "1")
        script.get(2, 30...40, "a", "2")
        #expect(checkLinearizability(script.history) == .linearizable)
        script.get(3, 50...60, "a", "1")
        #expect(checkLinearizability(script.history).isViolation)
    }

    @Test func `operations with equal timestamps are treated as concurrent`() {
        var script = Script()
        script.put(0, 0...10, "a", "1", 2)
        script.get(1, 10...20, "a", nil, at: 1)
        #expect(checkHistory(script.history).verdict == .linearizable)
    }

    @Test func `a write of unknown outcome may take effect at any later time, but only once`() {
        var script = Script()
        script.add(0, 0...10, .put(bytes("a"), value: bytes("late")), .unknown("timeout"))
        script.get(1, 20...30, "a", nil, at: 1)
        script.put(1, 40...50, "a", "1", 2)
        script.get(1, 60...70, "a", "late", 3, at: 3)
        #expect(checkHistory(script.history).verdict == .linearizable)
        script.put(1, 80...90, "a", "2", 4)
        script.get(1, 100...110, "a", "late", 5, at: 5)
        let verdicts = checkHistory(script.history)
        #expect(verdicts.revisions.isViolation && verdicts.search.isViolation)
    }

    @Test func `a write of unknown outcome does not take effect before it was sent`() {
        var script = Script()
        script.get(1, 0...10, "a", "early", 2, at: 2)
        script.add(0, 20...30, .put(bytes("a"), value: bytes("early")), .unknown("timeout"))
        let verdicts = checkHistory(script.history)
        #expect(verdicts.revisions.isViolation && verdicts.search.isViolation)
    }

    @Test func `a write reported as failed but later observed is named as the culprit`() throws {
        var script = Script()
        let liar = script.add(0, 0...10, .put(bytes("a"), value: bytes("x")), .failed("no_leader"))
        script.put(1, 20...30, "a", "1", 2)
        script.get(1, 40...50, "a", "x", 3, at: 3)
        let verdicts = checkHistory(script.history)
        for verdict in [verdicts.revisions, verdicts.search] {
            let example = try #require(verdict.counterexample)
            #expect(example.kind == .label && example.culprit == liar)
        }
    }

    @Test func `an unrecorded write is detected from key versions alone`() {
        var script = Script()
        script.put(0, 0...10, "a", "1", 2, version: 1)
        script.put(0, 20...30, "a", "2", 5, version: 3)
        let verdicts = checkHistory(script.history)
        #expect(verdicts.revisions.isViolation && verdicts.search.isViolation)
        script.add(1, 12...14, .put(bytes("a"), value: bytes("?")), .unknown(""))
        #expect(checkHistory(script.history).verdict == .linearizable)
    }

    @Test func `an unobserved write needs an unused revision`() {
        var script = Script()
        script.put(0, 0...10, "a", "1", 2, version: 1)
        script.put(0, 20...30, "a", "2", 3, version: 3)
        script.add(1, 12...14, .put(bytes("a"), value: bytes("?")), .unknown(""))
        let verdicts = checkHistory(script.history)
        #expect(verdicts.revisions.isViolation)
        #expect(verdicts.search == .linearizable && verdicts.agreement == .revisionsAlone)
    }

    @Test func `two writes with the same revision are a violation`() {
        var script = Script()
        script.put(0, 0...10, "a", "1", 2)
        script.put(1, 0...10, "b", "2", 2)
        #expect(checkRevisions(script.history).counterexample?.kind == .duplicateRevision)
    }

    @Test func `keys share a revision only if they were written in one batch`() {
        for isTogether in [false, true] {
            var script = Script()
            if isTogether {
                script.add(
                    0, 0...10,
                    .batch([
                        .init(key: bytes("a"), value: bytes("1")), .init(key: bytes("b"), value: bytes("2")),
                    ]),
                    .unknown(""))
            } else {
                script.add(0, 0...10, .put(bytes("a"), value: bytes("1")), .unknown(""))
                script.add(1, 0...10, .put(bytes("b"), value: bytes("2")), .unknown(""))
            }
            script.get(2, 20...30, "a", "1", 2, at: 2)
            script.get(2, 40...50, "b", "2", 2, at: 2)
            #expect(checkRevisions(script.history).isViolation != isTogether)
        }
    }

    @Test func `a partly visible batch is detected by the replay and the whole-history search`() {
        var script = Script()
        script.add(
            0, 0...10,
            .batch([.init(key: bytes("a"), value: bytes("1")), .init(key: bytes("b"), value: bytes("2"))]),
            .ok(.batch([.written(Revision(2)), .written(Revision(2))])))
        script.add(
            1, 5...8, .list(.prefix([])),
            .ok(
                .items([.init(key: bytes("a"), .init(value: bytes("1"), revision: Revision(2)))]),
                at: Revision(2)))
        #expect(checkRevisions(script.history).isViolation)
        #expect(checkLinearizability(script.history) == .linearizable)
        #expect(checkLinearizability(script.history, scope: .whole).isViolation)
    }

    @Test func `a stale read may return an old value, but not one that was never written`() {
        for (value, revision, isGood) in [("1", 2, true), ("2", 3, true), ("2", 2, false), ("3", 3, false)] {
            var script = Script()
            script.put(0, 0...10, "a", "1", 2)
            script.put(0, 20...30, "a", "2", 3)
            let seen = UInt64(revision)
            script.get(1, 40...50, "a", value, seen, at: seen, .stale)
            let verdicts = checkHistory(script.history)
            #expect(verdicts.verdict.isViolation != isGood, "\(value) at \(revision)")
            #expect(verdicts.search == .linearizable)
        }
    }

    @Test func `a stale read may not see the future`() {
        var script = Script()
        script.get(1, 0...10, "a", nil, at: 5, .stale)
        script.put(0, 20...30, "a", "1", 5)
        #expect(checkRevisions(script.history).counterexample?.kind == .order)
    }

    @Test func `in an exclusive history, every revision must belong to a recorded write`() {
        var script = Script()
        script.isExclusive = true
        script.put(0, 0...10, "a", "1", 2)
        script.put(0, 20...30, "b", "2", 4)
        #expect(checkRevisions(script.history).counterexample?.kind == .gap)
        #expect(checkLinearizability(script.history) == .linearizable)
        script.add(1, 0...10, .delete(bytes("a")), .unknown(""))
        #expect(checkRevisions(script.history) == .linearizable)
    }

    @Test func `increment results must add up`() {
        var script = Script()
        for step in 0..<5 as Range<Int64> {
            let time = step * 20
            script.add(
                Int(step), time...time + 15, .increment(bytes("n"), by: 2),
                .ok(.incremented(2 * step + 2, revision: Revision(UInt64(step) + 2))))
        }
        #expect(checkHistory(script.history).verdict == .linearizable)
        script.add(9, 200...210, .increment(bytes("n"), by: 2), .ok(.incremented(10, revision: Revision(9))))
        let verdicts = checkHistory(script.history)
        #expect(verdicts.revisions.isViolation && verdicts.search.isViolation)
    }

    @Test func `a response that does not fit its operation is a violation`() {
        let responses: [(HistoryOperation.Action, HistoryOperation.Response)] = [
            (.get(bytes("a")), .deleted(1)),
            (.delete(bytes("a")), .deleted(2)),
            (.list(.prefix(bytes("a"))), .items([.init(key: bytes("b"), .init())])),
            (
                .list(.prefix(bytes("a"))),
                .items([.init(key: bytes("ab"), .init()), .init(key: bytes("aa"), .init())])
            ),
            (.batch([.init(key: bytes("a"), value: [])]), .batch([])),
            (.batch([.init(key: bytes("a"), value: [])]), .batch([.exists])),
            (.put(bytes("a"), value: []), .written(revision: Revision(1 << 60))),
        ]
        for (action, response) in responses {
            var script = Script()
            script.add(0, 0...1, action, .ok(response))
            #expect(checkRevisions(script.history).counterexample?.kind == .malformedAnswer, "\(action)")
            #expect(
                checkLinearizability(script.history).counterexample?.kind == .malformedAnswer, "\(action)")
        }
    }

    @Test func `the search is undecided when its budget is too small`() {
        var script = Script()
        for client in 0..<8 { script.put(client, 0...100, "a", "\(client)") }
        script.get(9, 200...210, "a", "nobody's")
        #expect(checkLinearizability(script.history).isViolation)
        guard case .undecided(.budget) = checkLinearizability(script.history, budget: 2) else {
            Issue.record("decided")
            return
        }
    }

    @Test func `the recorder preserves call order when timestamps are equal`() {
        var recorder = HistoryRecorder(isExclusive: true)
        let put = recorder.invoke(.put(bytes("a"), value: bytes("1")), client: 0, at: 5)
        recorder.finish(put, .ok(.written(revision: Revision(2))), at: 5)
        let get = recorder.invoke(.get(bytes("a")), client: 0, at: 5)
        recorder.finish(get, .ok(.absent, at: Revision(1)), at: 5)
        #expect(checkHistory(recorder.history).verdict.isViolation)
    }
}

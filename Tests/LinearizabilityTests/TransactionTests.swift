import Foundation
import Linearizability
import Primitives
import Testing

/// Transactions in explicit histories, and in random ones compared with brute force.
@Suite struct TransactionTests {
    private static let trials = ProcessInfo.processInfo.environment["PARLEY_TRIALS"].flatMap(UInt64.init)

    private static func options(_ seed: UInt64) -> Generator.Options {
        var options = Generator.Options()
        options.clients = 2 + Int(seed % 3)
        options.keys = 1 + Int(seed / 3 % 3)
        options.operations = 4 + Int(seed / 2 % 4)
        options.unknown = Int(seed % 4) * 20
        options.isExclusive = seed % 5 < 3
        options.idle = 30 + Int(seed / 5 % 3) * 15
        options.transactions = 30 + Int(seed % 3) * 25
        options.isRegister = seed % 7 == 6
        return options
    }

    @Test func `the combined verdict on transaction histories agrees with brute force`() {
        let count = Self.trials ?? 300
        var bad: UInt64 = 0
        for seed in 0..<count {
            var random = SeededRandom(seed: seed)
            let history = Mutation.mutated(Generator.history(Self.options(seed), seed: seed), &random)
            let isGood = BruteForce.isLinearizable(history, .revisions)
            if !isGood { bad += 1 }
            let verdicts = checkHistory(history, shortening: 0)
            let isRight =
                isGood ? verdicts.verdict == .linearizable : verdicts.verdict.isViolation
            // Neither checker rejects a valid history.
            let isSound =
                !isGood
                || !verdicts.revisions.isViolation && !verdicts.search.isViolation
                    && !checkLinearizability(history, scope: .whole, shortening: 0).isViolation
            if isRight, isSound { continue }
            Issue.record(
                """
                seed \(seed): good is \(isGood), the verdict is \(verdicts.verdict)
                \(String(decoding: history.encode(), as: UTF8.self))
                \(verdicts.verdict.counterexample?.text ?? "")
                """)
        }
        print("transactions: \(bad) of \(count) are bad")
        #expect(bad > count / 10 && bad < count * 9 / 10)
    }

    @Test func `longer generated transaction histories show no violation and round-trip as files`() throws {
        for seed in 0..<(Self.trials.map { $0 / 20 } ?? 20) {
            var options = Self.options(seed)
            options.operations = 60
            options.unknown = 8
            let history = Generator.history(options, seed: seed)
            #expect(!checkHistory(history, shortening: 0).verdict.isViolation, "seed \(seed)")
            #expect(try History(parsing: history.encode()) == history)
        }
    }

    // MARK: Explicit histories

    private typealias Transaction = HistoryOperation.Transaction
    private typealias Answer = HistoryOperation.Response

    private static func written(_ revision: UInt64, _ version: UInt64? = nil) -> Answer {
        .written(revision: Revision(revision), version: version)
    }

    private static func done(
        _ results: [Answer], _ revision: UInt64? = nil, held succeeded: Bool = true
    ) -> HistoryOperation.Outcome {
        .ok(
            .transaction(
                HistoryOperation.TransactionResponse(succeeded: succeeded, results: results),
                revision: revision.map { Revision($0) }))
    }

    /// If a is 1, sets both a and b to 2.
    private static let swap = Transaction(
        conditions: [.value(bytes("a"), .equal, bytes("1"))],
        then: [.put(bytes("a"), value: bytes("2")), .put(bytes("b"), value: bytes("2"))],
        otherwise: [.get(bytes("a"))])

    private static func isGood(
        _ transaction: Transaction, _ outcome: HistoryOperation.Outcome, dry isDry: Bool = false,
        then: (inout Script) -> Void = { _ in }
    ) -> Bool {
        var script = Script()
        script.isExclusive = true
        script.put(0, 0...5, "a", "1", 2)
        script.add(1, 10...20, .transaction(transaction, dry: isDry), outcome)
        then(&script)
        let isGood = BruteForce.isLinearizable(script.history, .revisions)
        let verdict = checkHistory(script.history).verdict
        #expect(isGood ? verdict == .linearizable : verdict.isViolation)
        if let example = verdict.counterexample { #expect(!example.text.isEmpty) }
        return isGood
    }

    @Test func `a transaction must take the branch that its conditions select`() {
        #expect(Self.isGood(Self.swap, Self.done([Self.written(3, 2), Self.written(3, 1)], 3)))
        let old = HistoryOperation.ObservedValue(value: bytes("1"))
        #expect(!Self.isGood(Self.swap, Self.done([.found(old)], held: false)))
        var other = Self.swap
        other.conditions = [.value(bytes("a"), .equal, bytes("7"))]
        #expect(Self.isGood(other, Self.done([.found(old)], held: false)))
        #expect(!Self.isGood(other, Self.done([Self.written(3, 2), Self.written(3, 1)], 3)))
        other.otherwise = nil
        let failed = HistoryOperation.FailedCondition(index: 0, revision: 2)
        #expect(Self.isGood(other, .ok(.rejected(.conditions([failed])))))
        #expect(!Self.isGood(other, .ok(.rejected(.conditions([.init(index: 0, revision: 0)])))))
        #expect(!Self.isGood(Self.swap, .ok(.rejected(.conditions([failed])))))
    }

    @Test func `a transaction has one revision and is applied atomically`() {
        #expect(!Self.isGood(Self.swap, Self.done([Self.written(3), Self.written(4)])))
        let outcome = Self.done([Self.written(3, 2), Self.written(3, 1)], 3)
        #expect(Self.isGood(Self.swap, outcome) { $0.get(0, 30...35, "b", "2", 3, at: 3) })
        #expect(!Self.isGood(Self.swap, outcome) { $0.get(0, 30...35, "b", nil, at: 3) })
        #expect(!Self.isGood(Self.swap, outcome) { $0.get(0, 30...35, "b", "2", 4, at: 4) })
        #expect(!Self.isGood(Self.swap, outcome) { $0.get(0, 30...35, "a", "1", 2, at: 3) })
    }

    @Test func `a transaction of unknown outcome is applied entirely or not at all`() {
        let lost = HistoryOperation.Outcome.unknown("")
        #expect(Self.isGood(Self.swap, lost) { $0.get(0, 30...35, "b", nil, at: 2) })
        #expect(
            Self.isGood(Self.swap, lost) {
                $0.get(0, 30...35, "b", "2", 3, at: 3)
                $0.get(0, 40...45, "a", "2", 3, at: 3)
            })
        #expect(
            !Self.isGood(Self.swap, lost) {
                $0.get(0, 30...35, "b", "2", 3, at: 3)
                $0.get(0, 40...45, "a", "1", 2, at: 3)
            })
        // The transaction's condition no longer holds.
        #expect(
            !Self.isGood(Self.swap, lost) {
                $0.put(0, 30...35, "a", "5", 3)
                $0.get(0, 40...45, "b", "2", 4, at: 4)
            })
    }

    @Test func `a failed condition can be the only evidence of a key's create revision`() {
        let renewal = Transaction(
            conditions: [.number(bytes("a"), .createRevision, .equal, 0)], then: [.get(bytes("a"))],
            otherwise: [.delete(bytes("a"))])
        func isGood(made: UInt64, changed: UInt64) -> Bool {
            var script = Script()
            script.isExclusive = true
            script.put(0, 0...5, "a", "1", 2)
            script.add(1, 6...9, .delete(bytes("a"), if: nil, mustExist: false), .unknown(""))
            script.add(1, 10...15, .put(bytes("a"), value: bytes("2"), if: nil), .unknown(""))
            script.add(1, 16...19, .put(bytes("a"), value: bytes("3"), if: nil), .unknown(""))
            let failed = HistoryOperation.FailedCondition(index: 0, found: made, revision: changed)
            let response = HistoryOperation.TransactionResponse(
                succeeded: false, results: [.deleted(1, revision: Revision(changed + 1))],
                failed: [failed])
            script.add(
                0, 20...25, .transaction(renewal, dry: false),
                .ok(.transaction(response, revision: Revision(changed + 1))))
            let isGood = BruteForce.isLinearizable(script.history, .revisions)
            let verdict = checkHistory(script.history).verdict
            #expect(isGood ? verdict == .linearizable : verdict.isViolation)
            return isGood
        }
        #expect(isGood(made: 4, changed: 5))
        #expect(isGood(made: 4, changed: 4))
        #expect(isGood(made: 2, changed: 3))
        #expect(isGood(made: 5, changed: 5))
        #expect(!isGood(made: 3, changed: 4))
        #expect(!isGood(made: 4, changed: 6))
    }

    @Test func `a nested condition sees the pre-transaction state, and a read sees earlier steps`() {
        let nested = Transaction(
            then: [
                .put(bytes("a"), value: bytes("2")), .get(bytes("a")),
                .transaction(
                    Transaction(
                        conditions: [.value(bytes("a"), .equal, bytes("1"))],
                        then: [.put(bytes("c"), value: bytes("x"))])),
            ])
        func outcome(_ seen: String, _ seenRevision: UInt64, _ held: Bool) -> HistoryOperation.Outcome {
            let observed = HistoryOperation.ObservedValue(
                value: bytes(seen), revision: Revision(seenRevision))
            let inner = HistoryOperation.TransactionResponse(
                succeeded: held, results: held ? [Self.written(3)] : [])
            return Self.done([Self.written(3, 2), .found(observed), .transaction(inner)], 3)
        }
        #expect(Self.isGood(nested, outcome("2", 3, true)))
        #expect(!Self.isGood(nested, outcome("1", 2, true)))
        #expect(!Self.isGood(nested, outcome("2", 3, false)))
    }

    @Test func `a dry-run transaction reports its results but changes nothing`() {
        let dry = Self.done([.written(version: 2), .written(version: 1)])
        #expect(Self.isGood(Self.swap, dry, dry: true) { $0.get(0, 30...35, "a", "1", 2, at: 2) })
        #expect(!Self.isGood(Self.swap, dry, dry: true) { $0.get(0, 30...35, "a", "2", 3, at: 3) })
        #expect(!Self.isGood(Self.swap, Self.done([.written(version: 3), .written(version: 1)]), dry: true))
        #expect(!Self.isGood(Self.swap, Self.done([Self.written(3), .written()]), dry: true))
    }

    @Test func `count and number conditions and increments are checked against the state`() {
        var counts = Transaction(
            conditions: [
                .count(.prefix([]), .atLeast, 1), .number(bytes("a"), .version, .equal, 1),
                .number(bytes("b"), .version, .equal, 0), .number(bytes("a"), .revision, .atMost, 2),
                .number(bytes("a"), .createRevision, .greater, 1),
            ], then: [.increment(bytes("a"), by: 4), .list(.prefix([]), limit: 1)])
        let item = HistoryOperation.Item(
            key: bytes("a"), .init(value: bytes("5"), revision: Revision(3), version: 2))
        let responses: [Answer] = [.incremented(5, revision: Revision(3), version: 2), .items([item])]
        #expect(Self.isGood(counts, Self.done(responses, 3)))
        #expect(!Self.isGood(counts, Self.done([responses[0], .items([])], 3)))
        #expect(!Self.isGood(counts, .ok(.rejected(.step(at: [0], .notAnInteger)))))
        counts.then[0] = .increment(bytes("a"), by: .max)
        #expect(Self.isGood(counts, .ok(.rejected(.step(at: [0], .overflow)))))
        #expect(!Self.isGood(counts, .ok(.rejected(.step(at: [1], .overflow)))))
        for index in counts.conditions.indices {
            var wrong = counts
            switch wrong.conditions[index] {
            case .count(let selection, _, let number):
                wrong.conditions[index] = .count(selection, .less, number)
            case .number(let key, let property, _, let number):
                wrong.conditions[index] = .number(key, property, .notEqual, number)
            case .value: break
            }
            if index == 4 { wrong.conditions[4] = .number(bytes("a"), .createRevision, .less, 2) }
            if index == 3 { wrong.conditions[3] = .number(bytes("a"), .revision, .less, 2) }
            let found: [UInt64] = [1, 1, 0, 2, 2]
            let failed = HistoryOperation.FailedCondition(index: index, found: found[index])
            #expect(Self.isGood(wrong, .ok(.rejected(.conditions([failed])))), "\(index)")
            #expect(!Self.isGood(wrong, Self.done(responses, 3)), "\(index)")
        }
    }

    @Test func `a response that does not fit its transaction is a violation`() {
        #expect(!Self.isGood(Self.swap, Self.done([Self.written(3)], 3)))
        #expect(!Self.isGood(Self.swap, Self.done([.absent, .absent])))
        #expect(!Self.isGood(Self.swap, .ok(.deleted(0))))
        #expect(!Self.isGood(Self.swap, .ok(.rejected(.notFound))))
    }

    @Test func `a counterexample is short and names the offending transaction`() {
        var script = Script()
        script.isExclusive = true
        for number in 0..<30 as Range<UInt64> {
            script.put(0, Int64(number) * 10...Int64(number) * 10 + 5, "z", "\(number)", 2 + number)
        }
        script.put(0, 1000...1005, "a", "1", 32)
        let wrong = Self.done([.found(HistoryOperation.ObservedValue(value: bytes("1")))], held: false)
        let culprit = script.add(1, 1010...1020, .transaction(Self.swap), wrong)
        let example = checkHistory(script.history).verdict.counterexample
        #expect(example?.culprit == culprit && (example?.operations.count ?? 99) <= 3)
        #expect(
            example?.text.contains("if a = \"1\" then [put a = \"2\"; put b = \"2\"] else [get a]") == true)
    }

    @Test(arguments: [
        (#""if":[{"key":"a","of":"value","is":"~","value":""}],"then":[]"#, "unknown relation \"~\""),
        (#""if":[{"key":"a","of":"size","is":"=","number":1}],"then":[]"#, "unknown key property \"size\""),
        (#""if":[{"key":"a","of":"value","is":"="}],"then":[]"#, "missing member \"value\""),
        (
            #""if":[{"of":"count","is":"=","number":1}],"then":[]"#,
            "exactly one of \"prefix\" and \"start\" is required"
        ),
        (#""if":[]"#, "missing member \"then\""),
        (#""then":[{"op":"list","prefix":""}]"#, "missing member \"limit\""),
        (#""then":[{"op":"list","prefix":"","limit":0}]"#, "\"limit\" must be at least 1"),
        (#""then":[{"op":"get","key":"a","limit":1}]"#, "unexpected member \"limit\""),
        (
            #""then":[{"op":"put","key":"a","value":"","if_absent":true}]"#,
            "this operation is not allowed in a transaction"
        ),
        (#""then":[{"op":"get","key":"a"}]"#, "there are 0 results for 1 steps"),
        (#""then":[],"else":[{"op":"get","key":"a","x":1}]"#, "unexpected member \"x\""),
    ])
    func `an invalid transaction in a history file is rejected with a reason`(members: String, reason: String)
    {
        let text = """
            {"parley_history":1}
            {"id":1,"client":1,"invoked":1,"op":"transaction",\(members),"returned":2,"outcome":"ok",\
            "answer":{"succeeded":true,"results":[]}}
            """
        #expect {
            try History(parsing: bytes(text))
        } throws: { error in
            "\(error)" == "line 2: \(reason)"
        }
    }

    @Test func `a history file with transactions nested too deeply is rejected`() throws {
        func text(_ depth: Int) -> String {
            let open = String(repeating: #"{"op":"transaction","then":["#, count: depth - 1)
            let close = String(repeating: "]}", count: depth - 1)
            return """
                {"parley_history":1}
                {"id":1,"client":1,"invoked":1,"op":"transaction","then":[\(open)\(close)],\
                "outcome":"unknown"}
                """
        }
        #expect(try History(parsing: bytes(text(8))).operations.count == 1)
        #expect(throws: HistoryError.self) { try History(parsing: bytes(text(9))) }
    }
}

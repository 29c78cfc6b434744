import Foundation
import Linearizability
import Primitives
import Testing

/// Compares the checkers with brute force on small histories, both valid and randomly mutated.
///
/// `PARLEY_TRIALS` sets the number of histories of each kind. A release build checks 20,000 in minutes.
@Suite struct BruteForceTests {
    private static let trials = ProcessInfo.processInfo.environment["PARLEY_TRIALS"].flatMap(UInt64.init)

    private static func options(_ seed: UInt64) -> Generator.Options {
        var options = Generator.Options()
        options.clients = 2 + Int(seed % 3)
        options.keys = 1 + Int(seed / 3 % 3)
        options.operations = 5 + Int(seed / 2 % 4)
        options.unknown = Int(seed % 4) * 20
        options.isExclusive = seed % 5 < 2
        options.idle = 30 + Int(seed / 5 % 3) * 15
        return options
    }

    private static func history(_ options: Generator.Options, _ seed: UInt64) -> History {
        var random = SeededRandom(seed: seed)
        return Mutation.mutated(Generator.history(options, seed: seed), &random)
    }

    /// Generates a history without revisions.
    private static func register(_ options: Generator.Options, _ seed: UInt64) -> History {
        var options = options
        options.isRegister = true
        return history(options, seed).withoutRevisions
    }

    @Test func `the two checkers' combined verdict agrees with brute force`() {
        let count = Self.trials ?? 250
        var stats = Stats()
        for seed in 0..<count {
            var options = Self.options(seed)
            options.isRegister = seed % 7 == 6
            options.past = 10
            let history = Self.history(options, seed)
            let isGood = BruteForce.isLinearizable(history, .revisions)
            let verdicts = checkHistory(history, shortening: 0)
            stats.add(isGood, verdicts)
            expect(verdicts.verdict, isGood, history, seed)
            // Neither checker rejects a valid history, and they never contradict each other.
            if isGood {
                #expect(!verdicts.revisions.isViolation && !verdicts.search.isViolation, "seed \(seed)")
                #expect(!checkLinearizability(history, scope: .whole, shortening: 0).isViolation)
            }
            #expect(verdicts.agreement != .contradiction, "seed \(seed)")
            // The replay alone is exact whenever it reaches a verdict.
            switch verdicts.revisions {
            case .undecided(.budget), .undecided(.memory):
                Issue.record("seed \(seed): the replay is in doubt")
            default: break
            }
        }
        print(stats.text)
        #expect(stats.bad > count / 10 && stats.bad < count * 9 / 10)
    }

    @Test func `the search agrees with brute force on registers`() {
        let count = Self.trials ?? 150
        var bad: UInt64 = 0
        for seed in 0..<count {
            var options = Self.options(seed)
            options.isUnique = seed % 2 == 0
            options.usesRanges = false
            options.usesBatches = false
            let history = Self.register(options, seed)
            let isGood = BruteForce.isLinearizable(history, .values)
            if !isGood { bad += 1 }
            expect(checkLinearizability(history, shortening: 0), isGood, history, seed)
            expect(checkLinearizability(history, scope: .whole, shortening: 0), isGood, history, seed)
        }
        print("registers: \(bad) of \(count) are bad")
        #expect(bad > count / 10 && bad < count * 9 / 10)
    }

    @Test func `the whole-history search agrees with brute force`() {
        let count = Self.trials ?? 150
        var bad: UInt64 = 0
        for seed in 0..<count {
            var options = Self.options(seed)
            options.keys = 2
            let history = Self.register(options, seed)
            let isGood = BruteForce.isLinearizable(history, .values)
            if !isGood { bad += 1 }
            expect(checkLinearizability(history, scope: .whole, shortening: 0), isGood, history, seed)
            // Per-key checking may miss violations but never reports a false one.
            if isGood { expect(checkLinearizability(history, shortening: 0), true, history, seed) }
        }
        print("several keys: \(bad) of \(count) are bad")
        #expect(bad > count / 10 && bad < count * 9 / 10)
    }

    @Test func `the search reports no violation if renumbering revisions makes the history valid`() {
        let count = Self.trials ?? 150
        var convicted: UInt64 = 0
        for seed in 0..<count {
            var options = Self.options(seed)
            options.stale = 0
            let history = Self.history(options, seed)
            guard checkLinearizability(history, scope: .whole, shortening: 0).isViolation else { continue }
            convicted += 1
            #expect(!BruteForce.isLinearizable(history, .names), "seed \(seed)")
        }
        print("renamed: \(convicted) of \(count) are convicted")
        #expect(convicted > count / 10)
    }

    private func expect(_ verdict: Verdict, _ isGood: Bool, _ history: History, _ seed: UInt64) {
        let isRight = isGood ? verdict == .linearizable : verdict.isViolation
        if isRight { return }
        Issue.record(
            """
            seed \(seed): good is \(isGood), the verdict is \(verdict)
            \(String(decoding: history.encode(), as: UTF8.self))
            \(verdict.counterexample?.text ?? "")
            """)
    }
}

/// Counts the violations that each checker found.
private struct Stats {
    private(set) var all: UInt64 = 0
    private(set) var bad: UInt64 = 0
    private var byReplay = 0
    private var bySearch = 0
    private var byBoth = 0
    private var byRemainder = 0

    mutating func add(_ isGood: Bool, _ verdicts: CombinedVerdict) {
        all += 1
        if !isGood { bad += 1 }
        switch (verdicts.revisions.isViolation, verdicts.search.isViolation) {
        case (true, true): byBoth += 1
        case (true, false): byReplay += 1
        case (false, true): bySearch += 1
        case (false, false): if verdicts.verdict.isViolation { byRemainder += 1 }
        }
    }

    var text: String {
        "pair: \(bad) of \(all) are bad; convicted by both \(byBoth), by the replay alone \(byReplay), "
            + "by the search alone \(bySearch), by what remains \(byRemainder)"
    }
}

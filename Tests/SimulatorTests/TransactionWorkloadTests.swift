import Linearizability
import Primitives
import Store
import Testing

@testable import Simulator

/// The transactions that simulated clients generate.
@Suite struct TransactionWorkloadTests {
    private static func drawn(_ count: Int) -> [Transaction] {
        var random = SeededRandom(seed: 7)
        var values = ValueGenerator(client: 3)
        var keys = KeyPlan()
        keys.counters = 2
        let known = [
            KnownKey(key: SimulatedClient.plainKey(0), revision: Revision(4), value: [0x63, 0x31]),
            KnownKey(key: SimulatedClient.plainKey(1)),
        ]
        return (0..<count).map { _ in
            var drawing = TransactionGenerator(
                keys: keys, known: known, latest: Revision(9), random: random, values: values)
            defer { (random, values) = (drawing.random, drawing.values) }
            return drawing.draw()
        }
    }

    @Test func `clients generate transactions of all kinds, few of them with overlapping steps`() {
        let all = Self.drawn(2_000)
        #expect(all.allSatisfy { $0.isEncodable })
        let overlapping = all.count { $0.overlap != nil }
        #expect(overlapping > 10 && overlapping < 100)
        #expect(all.contains { $0.isReadOnly })
        let steps = all.flatMap { $0.then + ($0.otherwise ?? []) }
        func has(_ isSo: (Transaction.Step) -> Bool) -> Bool { steps.contains(where: isSo) }
        #expect(has { if case .transaction = $0 { true } else { false } })
        #expect(has { if case .deleteRange = $0 { true } else { false } })
        #expect(has { if case .increment = $0 { true } else { false } })
        #expect(has { if case .list = $0 { true } else { false } })
        let conditions = all.flatMap(\.conditions)
        #expect(conditions.contains { if case .count = $0 { true } else { false } })
        #expect(conditions.contains { if case .value(_, .equal, _) = $0 { true } else { false } })
        #expect(conditions.contains { if case .revision(_, .equal, 4) = $0 { true } else { false } })
    }

    @Test func `the store's transaction results satisfy the linearizability checkers`() {
        // Requests run sequentially on one store, so each has only one valid response.
        var keyspace = Keyspace()
        var operations: [HistoryOperation] = []
        for (number, transaction) in Self.drawn(400).enumerated() {
            let isDry = number % 10 == 9
            let command = Command(
                requestID: RequestID(high: 1, low: UInt64(number)), time: WallTime(milliseconds: 5),
                operation: .transaction(transaction))
            let before = keyspace.revision
            let outcome =
                isDry
                ? keyspace.evaluate(transaction)
                : keyspace.apply(
                    encoded: command.encode(), index: keyspace.appliedIndex.next, term: Term(1))
            var record = OperationRecord(
                number: number, client: 0, node: 0,
                action: isDry ? .evaluate(transaction) : .write(.transaction(transaction), forwards: true),
                invoked: .zero + .milliseconds(2 * number))
            record.returned = .zero + .milliseconds(2 * number + 1)
            record.outcome = isDry ? .evaluated(outcome, at: before) : .written(outcome)
            operations.append(record.recorded)
        }
        let history = History(operations, isExclusive: true)
        #expect(checkHistory(history, shortening: 0).verdict == .linearizable)
        #expect(keyspace.revision > Revision(50))
        // Omitting a transaction is detected.
        guard
            let index = operations.firstIndex(where: {
                if case .ok(.transaction(_, revision: .some), _) = $0.outcome { true } else { false }
            })
        else {
            Issue.record("nothing was changed")
            return
        }
        operations.remove(at: index)
        #expect(checkHistory(History(operations, isExclusive: true), shortening: 0).verdict.isViolation)
    }
}

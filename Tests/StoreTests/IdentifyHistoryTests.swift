import Primitives
import Testing

@testable import Store

@Suite struct IdentifyHistoryTests {
    /// 2026-01-01, in milliseconds since 1970.
    private static let epoch: Int64 = 1_767_225_600_000
    private static let day: Int64 = 86_400_000

    @discardableResult
    private func apply(_ operation: Store.Operation, to keyspace: inout Keyspace) -> Outcome? {
        let index = keyspace.appliedIndex.next
        let command = Command(
            requestID: RequestID(high: 1, low: index.rawValue), time: WallTime(milliseconds: 1),
            operation: operation)
        return keyspace.apply(encoded: command.encode(), index: index, term: Term(1))
    }

    private func identified(_ keyspace: Keyspace, as id: UInt64, clock: Int64) -> Keyspace {
        var keyspace = keyspace
        apply(.act(IdentifyHistory { ($0.id, $0.clock) = (HistoryID(id), clock) }), to: &keyspace)
        return keyspace
    }

    private func restored(_ backup: Keyspace, as id: UInt64, clock: Int64) -> Keyspace {
        var keyspace = backup
        keyspace.beginNewHistory()
        return identified(keyspace, as: id, clock: clock)
    }

    private func counters(_ keyspace: Keyspace) -> [UInt64] {
        [keyspace.revision.rawValue, keyspace.coordination.lastNumber]
    }

    /// A bootstrapped state with one key and one lease.
    private var backup: Keyspace {
        var keyspace = Keyspace()
        apply(.coordinate(.agree(.newest)), to: &keyspace)
        apply(.put(key: [1], value: [2], guard: nil, returnPrevious: false), to: &keyspace)
        apply(.act(GrantLease(LeaseSettings(timeToLive: 1_000))), to: &keyspace)
        return keyspace
    }

    @Test func `a bootstrap assigns a history id and keeps the counters`() {
        let state = identified(backup, as: 7, clock: Self.epoch + Self.day)
        #expect(state.history == HistoryStamp(id: HistoryID(7), since: LogIndex(4)))
        #expect(counters(state) == counters(backup))
    }

    @Test func `a restore advances the counters to the microseconds since 2026`() {
        let state = restored(backup, as: 7, clock: Self.epoch + Self.day)
        #expect(counters(state) == [86_400_000_000, 86_400_000_000])
        #expect(state.history.origin != nil && state.history.id == HistoryID(7))
        #expect(state.compactRevision == state.revision && state.count == 1)
    }

    @Test func `the restored state can be read by time after the first write`() throws {
        var keyspace = backup
        keyspace.beginNewHistory()
        keyspace.apply(.act(IdentifyHistory { ($0.id, $0.clock) = (HistoryID(7), Self.epoch) }), time: 100)
        let first = keyspace.revision
        keyspace.put("a", "1", time: 200)
        for state in [keyspace, try keyspace.restored()] {
            let revisions = [99, 100, 199, 200].map { state.revision(notAfter: WallTime(milliseconds: $0)) }
            #expect(revisions == [nil, first, first, first.next])
        }
        keyspace.apply(.compact(first.next), time: 300)
        #expect(keyspace.revision(notAfter: WallTime(milliseconds: 199)) == nil)
    }

    @Test func `only the first proposal of a history id takes effect`() {
        let first = restored(backup, as: 7, clock: Self.epoch + Self.day)
        let second = identified(first, as: 8, clock: Self.epoch + 2 * Self.day)
        #expect(second.history == first.history && counters(second) == counters(first))
    }

    /// The clocks are behind the backup's, before 2026, and too far ahead.
    @Test(arguments: [epoch + day, epoch - day, 0, -1, epoch + 200 * 365 * day, Int64.max])
    func `two restores of one backup get distant counters even with a wrong clock`(clock: Int64) {
        let source = restored(backup, as: 1, clock: Self.epoch + 2 * Self.day)
        let one = counters(restored(source, as: 0x1234_5678_9abc_def0, clock: clock))
        let other = counters(restored(source, as: 0x0fed_cba9_8765_4321, clock: clock))
        for (old, (a, b)) in zip(counters(source), zip(one, other)) {
            #expect(min(a, b) >= old + Keyspace.countersBetweenHistories)
            #expect(max(a, b) - min(a, b) > Keyspace.countersBetweenHistories)
            #expect(max(a, b) < 1 << 53)
        }
    }

    @Test func `counters stay below 2^53 after a restore with a clock a century ahead`() {
        var state = restored(backup, as: 1, clock: Self.epoch + 140 * 365 * Self.day)
        for _ in 0..<100 {
            let next = restored(state, as: .max, clock: Self.epoch + Self.day)
            #expect(zip(counters(state), counters(next)).allSatisfy { $0 < $1 && $1 < 1 << 53 })
            state = next
        }
    }
}

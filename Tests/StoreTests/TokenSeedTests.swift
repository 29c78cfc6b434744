import Primitives
import Testing

@testable import Store

@Suite struct TokenSeedTests {
    private static let now: Int64 = 1_800_000_000_000
    private let lock = LockID(.lock, "x")

    /// Returns a store that starts as a new cluster does.
    private func bootstrap(at clock: Int64) -> TimedStore {
        var store = TimedStore(level: .oldestServed)
        store.clockOffset = clock - store.now
        store.apply(.agree(.newest))
        return store
    }

    private func claimToken(_ store: inout TimedStore) throws -> UInt64 {
        _ = store.add()
        return try #require(store.claim().first).token
    }

    @Test func `a rebuilt store issues greater tokens, but ids and revisions start again`() throws {
        var (old, new) = (bootstrap(at: Self.now), bootstrap(at: Self.now + 1_000))
        #expect(new.add() == TaskID(1) && new.keyspace.revision == Keyspace().revision)
        var last: UInt64 = 0
        for _ in 0..<100 { last = try claimToken(&old) }
        let isSame = try new.restore()
        let first = try claimToken(&new)
        #expect(isSame && first > last && first < 1 << 53)
    }

    @Test func `a release tells old tokens from those that were never issued`() throws {
        var store = TimedStore(level: .oldestServed)
        store.clockOffset = Self.now
        let before = try claimToken(&store)
        store.apply(.agree(.newest))
        let after = try claimToken(&store)
        #expect(before < 100 && after > 1 << 40)
        for token in [before, after] {
            let outcome = store.apply(.act(ReleaseLock(lock, token: token)) as Store.Operation)
            #expect(outcome == .coordinated(.lock(.released(false))))
        }
        for token in [1_000, after + 1_000] {
            let outcome = store.apply(.act(ReleaseLock(lock, token: token)) as Store.Operation)
            #expect(outcome == .rejected(.coordination(.lock(.notHolder(lock, token: token)))))
        }
    }

    @Test(arguments: [now + 1_000, now - 1_000, 0])
    func `tokens grow across a restore, whatever its clock`(clock: Int64) throws {
        var store = bootstrap(at: Self.now)
        let old = try claimToken(&store)
        store.keyspace.advanceCounters(byClock: clock, entropy: 0)
        let restored = try claimToken(&store)
        var rebuilt = bootstrap(at: Self.now + 3_600_000)
        let next = try claimToken(&rebuilt)
        #expect(old < restored && restored < next)
    }

    @Test(arguments: [0, Int64.max / 4])
    func `an implausible clock is no seed`(clock: Int64) {
        #expect(bootstrap(at: clock).keyspace.coordination.lastToken == 0)
    }
}

import Primitives
import Testing

@testable import Store

@Suite struct RoomTests {
    private static let put = Transaction.Step.put(key: [1], value: [2], returnPrevious: false)
    private static let delete = Transaction.Step.delete(key: [1], returnPrevious: false)

    @Test(arguments: [
        (Operation.put(key: [1], value: [2], guard: nil, returnPrevious: false), true),
        (.increment(key: [1], by: 1), true),
        (.delete(key: [1], guard: nil, returnPrevious: false, mustExist: false), false),
        (.deleteRange(.all), false), (.compact(Revision(3)), false),
        (.transaction(Transaction(then: [delete])), false),
        (.transaction(Transaction(then: [delete], otherwise: [put])), true),
        (.transaction(Transaction(then: [.transaction(Transaction(then: [put]))])), true),
        (.act(GrantLease(LeaseSettings(timeToLive: 1_000))), true),
        (.act(RenewLease(id: "a", timeToLive: nil)), false),
        (.act(RevokeLease(id: "a")), false), (.coordinate(.queue(.purge("q"))), false),
        (.fenced([Fence(LockID(.lock, "l"), token: 1)], .deleteRange(.all)), false),
    ])
    func `operations that free space or renew something do not count as consuming space`(
        _ operation: Operation, _ consumesSpace: Bool
    ) {
        #expect(operation.consumesSpace == consumesSpace)
        let command = Command(requestID: .none, time: WallTime(milliseconds: 1), operation: operation)
        #expect(Command.consumesSpace(encoded: command.encode()) == consumesSpace)
    }

    @Test func `no-op commands free compacted history and change nothing else`() {
        var keyspace = Keyspace()
        for number in 0..<100 { keyspace.put("k\(number)", "value") }
        keyspace.apply(.deleteRange(.all))
        #expect(!keyspace.hasHistoryToFree(at: keyspace.lastTime))
        #expect(keyspace.middleOfHistory == Revision(102))
        keyspace.apply(.compact(keyspace.revision))
        let revision = keyspace.revision
        var commands = 0
        while keyspace.hasHistoryToFree(at: keyspace.lastTime) {
            keyspace.apply(.compact(.zero))
            commands += 1
        }
        #expect(commands == 49)
        #expect(keyspace.historyBytes == 0 && keyspace.changeCount == 0 && keyspace.middleOfHistory == nil)
        #expect(keyspace.revision == revision && keyspace.compactRevision == revision)
    }

    @Test func `freeing is the same on a replica that has yet to record a large deletion`() throws {
        var limits = Limits()
        limits.deletionBatchSize = 8
        var lagging = Keyspace(limits: limits)
        for number in 0..<100 { lagging.put("k\(number)", "value") }
        lagging.apply(.deleteRange(.all))
        lagging.apply(.compact(lagging.revision))
        var other = lagging
        other.continueHistory(1_000)
        #expect(other.isHistoryComplete && !lagging.isHistoryComplete)
        let free = Store.Operation.act(FreeHistory { $0.count = 70 })
        #expect(!free.consumesSpace)
        #expect(
            Command(requestID: .none, time: lagging.lastTime, operation: free).encode().suffix(3) == [
                115, 2, 70,
            ])
        for remaining in [126, 56, 0] {
            lagging.apply(free)
            other.apply(free)
            #expect(lagging.changeCount == remaining && lagging.digest == other.digest)
        }
    }

    @Test func `history older than the maximum age is reported as ready to free`() {
        var limits = Limits()
        limits.minimumRevisions = 1
        var keyspace = Keyspace(limits: limits)
        for _ in 0..<3 { keyspace.put("a", "b", time: 1_000) }
        #expect(!keyspace.hasHistoryToFree(at: WallTime(milliseconds: 300_999)))
        #expect(keyspace.hasHistoryToFree(at: WallTime(milliseconds: 301_000)))
    }
}

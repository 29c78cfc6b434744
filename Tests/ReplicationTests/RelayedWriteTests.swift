import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct RelayedWriteTests {
    private let id = ReplicaHarness.request(1)
    private let increment = Store.Operation.increment(key: [1], by: 1)

    private func write(token: UInt64, copy: UInt32) -> ReplicaEvent {
        var write = Write(token: token, requestID: id, operation: increment, deadline: .never)
        write.stamp = WriteStamp(session: 1, sequence: 0, copy: copy)
        return .write(write)
    }

    private func payload(copy: UInt32) -> [UInt8] {
        var command = Command(requestID: id, time: WallTime(milliseconds: 1), operation: increment)
        command.stamp = WriteStamp(session: 1, sequence: 0, copy: copy)
        return command.encode()
    }

    @Test func `a replica does not take another replica's copy for its own`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(write(token: 9, copy: 2))
        func apply(copy: UInt32) -> [Outcome] {
            let effects = owner.turn(owner.append([payload(copy: copy)], from: NodeID(2), term: Term(1)))
            return (effects + owner.sync()).compactMap {
                if case .applied(9, _, let outcome) = $0 { outcome } else { nil }
            }
        }
        #expect(apply(copy: 1).isEmpty)
        #expect(apply(copy: 2) == [.duplicate])
        let first = owner.replica.firstOutcome(of: id)
        #expect(first == .incremented(value: 1, revision: Revision(2), version: 1))
    }

    @Test func `a copy of a pending write has an unknown outcome`() {
        var owner = ReplicaHarness()
        owner.lead()
        #expect(owner.turn(write(token: 1, copy: 1), write(token: 2, copy: 2)).rejected == [2: .unknown])
        #expect(owner.commit().answered == [1])
    }

    @Test func `only the latest outcomes are kept`() {
        var outcomes = RecentOutcomes()
        for number: UInt64 in 1...5_000 {
            outcomes.record(.compacted(Revision(number)), of: ReplicaHarness.request(number))
        }
        #expect(outcomes[ReplicaHarness.request(1)] == nil)
        #expect(outcomes[ReplicaHarness.request(4_000)] == .compacted(Revision(4_000)))
    }
}

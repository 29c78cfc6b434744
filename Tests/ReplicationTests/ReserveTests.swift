import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct ReserveTests {
    private let renewal: RenewLease = RenewLease(id: "a", timeToLive: nil)
    private let bulk: [UInt8] = Array(repeating: 0, count: 1_000)
    private var limits: Replica.Limits {
        var limits = Replica.Limits()
        limits.batchDelay = .zero
        limits.reservedWrites = 2
        limits.logWindowBytes = 1_000
        return limits
    }

    @Test func `a full follower forwards a bounded number of renewals, ahead of other writes`() {
        var limits: Replica.Limits = limits
        limits.pendingWrites = 1
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        let effects = owner.turn([owner.put(1), owner.put(2)] + [3, 4, 5].map { owner.lease($0, renewal) })
        #expect(effects.rejected == [2: .overloaded, 5: .overloaded])
        #expect(effects.forwards.map(\.tokens) == [[3, 4], [1]])
    }

    @Test func `a full log accepts a bounded number of renewals, also forwarded ones`() {
        var owner = ReplicaHarness(limits: limits, tune: { $0.maxUncommittedEntries = 1 })
        owner.lead()
        for base: UInt64 in [10, 20] {
            owner.turn(owner.put(base))
            let command = Command(
                requestID: ReplicaHarness.request(base + 1), time: owner.wall, operation: .act(renewal))
            let forward = Forward(term: owner.replica.raft.term, commands: [command.encode()])
            let effects = owner.turn(
                .received(.forward(forward), from: NodeID(2)), owner.put(base + 2),
                owner.lease(base + 3, renewal), owner.lease(base + 4, renewal))
            #expect(effects.appended.count == 2 && effects.forwardRejections.isEmpty)
            #expect(effects.rejected == [base + 2: .overloaded, base + 4: .overloaded])
            #expect(owner.commit().answered == [base, base + 3])
        }
    }

    @Test func `a renewal overtakes the writes that wait for the log`() {
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        owner.turn([1, 2, 3].map { owner.put($0, "key", bulk) })
        owner.turn(owner.lease(4, renewal))
        #expect((0..<3).flatMap { _ in owner.commit().answered } == [1, 4, 2, 3])
    }

    @Test func `new entries leave half of the pipeline to a follower that lags`() {
        var limits: Replica.Limits = limits
        limits.logWindowBytes = 400_000
        var owner = ReplicaHarness(limits: limits, tune: { $0.maxBytesInFlight = 400_000 })
        owner.lead()
        owner.turn(owner.acknowledgement(of: owner.replica.raft.lastIndex, from: NodeID(3)))
        let value: [UInt8] = Array(repeating: 0, count: 100_000)
        var counts: [Int] = []
        for base: UInt64 in [10, 20, 30] {
            let writes = (base..<base + 3).map { owner.put($0, "key", value) }
            counts.append(owner.turn(writes).appended.count)
            owner.commit()
        }
        #expect(counts == [3, 3, 2])
    }

    @Test func `writes that wait for the log go to the next leader`() {
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        owner.turn([1, 2].map { owner.put($0, "key", bulk) })
        var effects = owner.turn(owner.append([nil], from: NodeID(2), term: owner.replica.raft.term.next))
        effects += owner.turn(.timeout)
        #expect(effects.answered == [1] && effects.forwarded == [2])
    }
}

import Primitives
import Store
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct LeaseHoldsTests {
    private func handle(_ slot: Int) -> RequestHandle { RequestHandle(slot: UInt32(slot), generation: 1) }

    private func hold(_ lease: String, renewAt: Int, safeUntil: Int) -> LeaseHold {
        LeaseHold(
            lease: lease, timeToLive: .seconds(1), onDisconnect: nil, renewAt: at(renewAt),
            validUntil: at(safeUntil))
    }

    private func at(_ milliseconds: Int) -> Instant { Instant.zero + .milliseconds(milliseconds) }

    @Test func `a hold can be looked up by connection, lease and due time`() {
        var holds = LeaseHolds()
        holds[handle(2)] = hold("a", renewAt: 30, safeUntil: 90)
        holds[handle(1)] = hold("a", renewAt: 60, safeUntil: 20)
        holds[handle(3)] = hold("b", renewAt: 10, safeUntil: 90)
        #expect(holds.handles == [handle(1), handle(2), handle(3)])
        #expect(holds.handles(holding: RowKey(.lease, "a")) == [handle(2), handle(1)])
        #expect(holds.handles(holding: RowKey(.lease, "c")).isEmpty)
        #expect(holds.nextDue() == at(10))
        #expect(holds.takeDue(at: at(9)).isEmpty)
        #expect(holds.takeDue(at: at(20)) == [handle(3), handle(1)])
        holds[handle(3)] = nil
        #expect(holds.handles(holding: RowKey(.lease, "b")).isEmpty && holds.count == 2)
        holds[handle(2)]?.renewAt = at(70)
        #expect(holds.nextDue() == at(70))
        holds[handle(2)] = nil
        #expect(holds.nextDue() == .never)
    }

    @Test(arguments: 1...4) func `LeaseHolds matches a reference model under random operations`(seed: UInt64)
    {
        var random = SeededRandom(seed: seed)
        var (holds, list): (LeaseHolds, [RequestHandle: LeaseHold]) = (LeaseHolds(), [:])
        var now = 0
        for _ in 0..<3_000 {
            let id = handle(Int(random.next(below: 30)))
            let later = now + 1 + Int(random.next(below: 500))
            switch random.next(below: 6) {
            case 0...2:
                let new = hold("l\(random.next(below: 4))", renewAt: later, safeUntil: later + 50)
                holds[id] = new
                list[id] = new
            case 3:
                holds[id] = nil
                list[id] = nil
            default:
                now += Int(random.next(below: 40))
                let due = holds.takeDue(at: at(now))
                #expect(
                    Set(due) == Set(list.filter { $0.value.due <= at(now) }.keys)
                        && Set(due).count == due.count)
                // The next due time must be in the future.
                let next = max(later, now + 1)
                for id in due {
                    holds[id]?.renewAt = at(next)
                    holds[id]?.validUntil = at(next + 9)
                    list[id]?.renewAt = at(next)
                    list[id]?.validUntil = at(next + 9)
                }
            }
            #expect(holds.nextDue() == list.values.map(\.due).min() ?? .never)
            #expect(holds.count == list.count)
            for lease in 0..<4 {
                let found = holds.handles(holding: RowKey(.lease, "l\(lease)"))
                #expect(Set(found) == Set(list.filter { $0.value.lease == "l\(lease)" }.keys))
            }
            #expect(holds.entryCount <= 4 * holds.count + 64)
        }
    }
}

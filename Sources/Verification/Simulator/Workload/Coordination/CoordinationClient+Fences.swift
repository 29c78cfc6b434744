// The workload for barriers and for fenced writes (writes that carry a lock's fencing token).

import Primitives
import Store

extension CoordinationClient {
    /// Returns a fencing token that the client was granted: usually the newest, which may still be stale.
    mutating func fence() -> Fence? {
        guard let last = fences.last else { return nil }
        if let current = held.last, random.happens(600_000) {
            return Fence(current.seat, token: current.token)
        }
        return random.coinFlip() ? last : random.pick(fences)
    }

    /// Returns a fenced write, or an unfenced one if the client has no token yet.
    mutating func fencedWrite() -> Store.Operation {
        let operation: Store.Operation =
            switch random.below(10) {
            case 0...3:
                .put(
                    key: key(), value: Array(uniqueName().utf8),
                    guard: random.happens(200_000) ? .exists : nil,
                    returnPrevious: random.coinFlip())
            case 4...5: .increment(key: Self.counter, by: 1)
            case 6: .delete(key: key(), guard: nil, returnPrevious: false, mustExist: random.coinFlip())
            case 7: leasedPut()
            default: .act(queue())
            }
        guard let fence = fence() else { return leasedPut() }
        guard random.happens(300_000), let other = self.fence(), other != fence else {
            return .fenced([fence], operation)
        }
        return .fenced([fence, other], operation)
    }

    /// Returns a random barrier action. Each client usually uses its own member name, but sometimes another
    /// client's.
    mutating func barrier() -> any Action {
        let (name, parties) = barrierName()
        switch random.below(20) {
        case 0...12: return arrival()
        case 13...15: return leave(name)
        case 16:
            var put = PutBarrier { $0.barrier = name }
            put.settings.parties = random.coinFlip() ? parties : random.number(in: 1...3)
            put.settings.generations = random.happens(300_000) ? .once : .cyclic
            if random.happens(300_000) { put.settings.timeToLive = span() }
            return put
        case 17...18: return ResetBarrier { $0.barrier = name }
        default: return random.coinFlip() ? DeleteBarrier { $0.barrier = name } : arrival()
        }
    }

    /// Returns a request to leave a barrier, which usually waits for the others to leave.
    mutating func leave(_ barrier: String) -> LeaveBarrier {
        var leave = LeaveBarrier { $0.barrier = barrier }
        leave.member = member()
        leave.wait = random.happens(700_000) ? longSpan() : 0
        return leave
    }

    mutating func arrival() -> ArriveAtBarrier {
        let (name, parties) = barrierName()
        var arrival = Arrival()
        arrival.member = member()
        arrival.parties = random.happens(900_000) ? parties : 0
        if random.happens(750_000) { arrival.wait = longSpan() }
        if random.happens(350_000) { arrival.lease = leaseID() }
        if random.happens(80_000) { arrival.generation = UInt64(random.number(in: 1...4)) }
        return ArriveAtBarrier { ($0.barrier, $0.arrival) = (name, arrival) }
    }

    private mutating func barrierName() -> (String, parties: Int) {
        random.happens(700_000) ? ("b0", 2) : ("b1", 3)
    }

    private mutating func member() -> String {
        random.happens(800_000) ? "m\(client)" : "m\(random.below(3))"
    }
}

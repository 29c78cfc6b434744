import Primitives
import Testing

@testable import Store

/// Checks that the reported transitions of leases and lock contenders match their specifications.
struct TransitionTests {
    private let lock = LockID(.lock, "x")

    /// Formats and clears the recorded transitions.
    private func steps(_ store: inout TimedStore) -> String {
        defer { store.steps.removeAll() }
        return store.steps.map(Self.text).joined(separator: "; ")
    }

    private static func text(_ step: CoordinationTransition) -> String {
        switch step {
        case .lease(let id, let cause): "lease \(id) \(cause)"
        case .lock(_, let owner, let token, let from, let to, let cause):
            "\(owner) \(from)->\(to) \(cause)\(token > 0 ? " with" : "")"
        case .task(let id, let worker, let token, let from, let to, let cause):
            "\(id) \(from)->\(to) \(cause)\(worker.isEmpty ? "" : " \(worker)")\(token > 0 ? " with" : "")"
        case .part(let id, let part, let worker, _, let from, let to, let cause):
            "\(id)/\(part) \(from)->\(to) \(cause) \(worker)"
        case .member(_, let member, let from, let to, let cause): "\(member.worker) \(from)->\(to) \(cause)"
        }
    }

    private func acquire(
        _ owner: String, of lockID: LockID? = nil, permits: UInt64 = 1, lease: String? = "l",
        wait: Int64 = 0
    ) -> Operation {
        .act(
            AcquireLock(
                LockRequest(lockID ?? lock, owner: owner, permits: permits, lease: lease, wait: wait)))
    }

    private func token(_ store: TimedStore, _ lockID: LockID? = nil) -> UInt64 {
        store.keyspace.holders(of: lockID ?? lock, limit: 1).first?.token ?? 0
    }

    @Test func `each transition of a lock passing between holders and waiters is reported`() {
        var store = TimedStore()
        for id in ["l", "m"] { store.apply(.act(GrantLease(LeaseSettings(id: id, timeToLive: 60_000)))) }
        #expect(steps(&store) == "lease l granted; lease m granted")
        store.apply(acquire("a"))
        #expect(steps(&store) == "a outside->holding granted with")
        store.apply(acquire("b", lease: "m", wait: 60_000))
        #expect(steps(&store) == "b outside->waiting queued")
        store.apply(acquire("c"))
        #expect(steps(&store) == "", "who is refused takes no step")
        store.apply(.act(ReleaseLock(lock, token: token(store))))
        #expect(steps(&store) == "a holding->outside released with; b waiting->holding turn with")
        store.apply(acquire("d", wait: 1_000))
        store.advance(1_100)
        #expect(steps(&store) == "d outside->waiting queued; d waiting->outside waitOver")
        store.apply(acquire("e", wait: 60_000))
        store.apply(.act(RevokeLease(id: "m")))
        #expect(
            steps(&store)
                == "e outside->waiting queued; lease m revoked; b holding->outside leaseEnded with; "
                + "e waiting->holding turn with")
        store.apply(.act(BreakLock(lock)))
        #expect(steps(&store) == "e holding->outside takenAway with")
    }

    @Test func `a lease's end is reported as a transition, on expiry and when it becomes unused`() {
        var store = TimedStore()
        store.apply(.act(GrantLease(LeaseSettings(id: "t", timeToLive: 1_000))))
        store.apply(.act(RenewLease(id: "t", timeToLive: nil)))
        store.apply(acquire("w", lease: "t", wait: 0))
        store.apply(acquire("q", lease: "t", wait: 60_000))
        #expect(
            steps(&store) == "lease t granted; w outside->holding granted with; q outside->waiting queued",
            "a renewal is no step")
        store.advance(1_500)
        #expect(Set(steps(&store).split(separator: ";").map { $0.drop { $0 == " " } }).count == 3)
        #expect(store.keyspace.lease("t") == nil)
        // A private lease ends with its lock.
        store.apply(acquire("p", lease: nil))
        #expect(store.steps.count == 2)
        store.apply(.act(ReleaseLock(lock, token: token(store))))
        #expect(steps(&store).hasSuffix("unused"))
    }

    @Test func `shrinking a semaphore rejects waiters that need more permits than it has`() {
        var store = TimedStore()
        let semaphore = LockID(.semaphore, "s")
        store.apply(.act(PutSemaphore("s", permits: 2)))
        store.apply(.act(GrantLease(LeaseSettings(id: "l", timeToLive: 60_000))))
        store.apply(acquire("a", of: semaphore, permits: 2))
        store.apply(acquire("b", of: semaphore, permits: 2, wait: 60_000))
        store.steps.removeAll()
        store.apply(.act(PutSemaphore("s", permits: 1)))
        #expect(steps(&store) == "b waiting->outside refused")
    }

    @Test func `every transition taken under random operations is in the specification`() {
        var seen: Set<String> = []
        for seed in 1...20 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            var store = TimedStore()
            var waiting: [RequestID] = []
            store.apply(.act(PutSemaphore("x", permits: 2)))
            for _ in 0..<300 {
                let kind = LockKind.allCases[Int(random.next(below: 3))]
                let lock = LockID(kind, "x")
                switch random.next(below: 9) {
                case 0: store.apply(.act(GrantLease(LeaseSettings(id: "l", timeToLive: 1_000))))
                case 1: store.apply(.act(RevokeLease(id: "l")))
                case 2, 3, 4:
                    let id = store.nextRequest()
                    let lease: String? = random.next(below: 2) == 0 ? "l" : nil
                    store.apply(
                        acquire(
                            "o", of: lock, permits: kind == .semaphore ? 1 + random.next(below: 2) : 1,
                            lease: lease, wait: Int64(random.next(below: 3)) * 700), id: id)
                    waiting.append(id)
                case 5: store.apply(.act(ReleaseLock(lock, token: token(store, lock))))
                case 6: store.advance(Int64(random.next(below: 900)))
                case 7:
                    if let id = waiting.popLast() { store.apply(.abandon(id)) }
                default:
                    if random.next(below: 4) == 0 { store.apply(.act(BreakLock(lock))) }
                    store.apply(.act(PutSemaphore("x", permits: 1 + random.next(below: 2))))
                }
                for step in store.steps {
                    if case .lock(_, _, let token, let from, let to, let cause) = step {
                        #expect(cause.leads(from: from, to: to), "\(step)")
                        #expect((token > 0) == (from == .holding || to == .holding))
                        seen.insert(cause.name)
                    } else if case .lease(_, let cause) = step {
                        seen.insert(cause.name)
                    }
                }
                store.steps.removeAll()
            }
        }
        let stated = Set(LockCause.allCases.map(\.name) + LeaseCause.allCases.map(\.name))
        #expect(stated.subtracting(seen) == ["renewed"], "stated, but never taken")
    }
}

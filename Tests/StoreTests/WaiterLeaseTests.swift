import Primitives
import Testing

@testable import Store

private let lock = LockID(.lock, "x")
private let node = RequestID(high: 9, low: 1)
private let otherNode = RequestID(high: 9, low: 2)

extension TimedStore {
    fileprivate static func holding(level: FormatLevel = .newest) -> TimedStore {
        var store = TimedStore(level: level)
        store.apply(.act(AcquireLock(LockRequest(lock, owner: "first", timeToLive: 1 << 30))))
        return store
    }

    fileprivate mutating func queue(_ owner: String, ttl: Int64 = 10_000, lease: String? = nil) -> RequestID {
        let id = nextRequest()
        let request = LockRequest(lock, owner: owner, lease: lease, timeToLive: ttl, wait: 1 << 30)
        apply(.act(AcquireLock(request)), id: id)
        return id
    }

    fileprivate mutating func renew(_ lease: RequestID, joining: [RequestID] = [], leaving: [RequestID] = [])
    {
        apply(
            .act(
                RenewWaiters {
                    ($0.lease, $0.lifetime, $0.joining, $0.leaving) = (lease, 10_000, joining, leaving)
                }))
    }

    fileprivate mutating func release() {
        apply(.act(ReleaseLock(lock, token: keyspace.holders(of: lock, limit: 1)[0].token)))
    }

    fileprivate mutating func arrive(_ member: String, wait: Int64 = 0, lease: String? = nil) -> RequestID {
        let id = nextRequest()
        barrier(.arrive("b", Arrival(member: member, wait: wait, lease: lease, parties: 9)), id: id)
        return id
    }

    fileprivate var holder: String? { keyspace.holders(of: lock, limit: 1).first?.owner }
    fileprivate var queued: [String] { keyspace.queue(of: lock, limit: 100).map(\.owner) }
    fileprivate var arrived: [String] { keyspace.coordination.members(of: "b", 1).map(\.name) }
}

struct WaiterLeaseTests {
    @Test(arguments: [(1_000, 5_000), (10_500, 10_000), (86_400_000, 60_000)] as [(Int64, Int64)])
    func `a waiter that no node renews loses its place`(ttl: Int64, retention: Int64) {
        var store = TimedStore.holding()
        let request = store.queue("gone", ttl: ttl)
        store.advance(retention - 1)
        #expect(store.queued == ["gone"])
        store.advance(1)
        #expect(store.settled[request] == .lock(.waitFailed(.waiterExpired(lock))))
        store.release()
        #expect(store.keyspace.coordination.resourceRowCount == 0)
    }

    @Test(arguments: [false, true])
    func `a waiter that has disconnected gets the lock only if it returns in time`(returns: Bool) {
        var store = TimedStore.holding()
        let (left, moved) = (store.queue("left", ttl: 60_000), store.queue("moved", ttl: 60_000))
        store.renew(otherNode, joining: [moved])
        for waiter in [left, moved] {
            store.apply(.act(SuspendWaiter { ($0.waiter, $0.lease) = (waiter, node) }))
        }
        store.release()
        store.advance(4_999)
        #expect(store.holder == nil && store.queued == ["left", "moved"])
        if returns { store.renew(node, joining: [left]) }
        store.renew(otherNode)
        store.advance(1)
        #expect(store.holder == (returns ? "left" : "moved"))
    }

    @Test func `a waiter expires although its own lease is renewed`() {
        var store = TimedStore.holding()
        store.apply(.act(GrantLease(LeaseSettings(id: "l", timeToLive: 8_000))))
        _ = store.queue("gone", lease: "l")
        store.advance(7_000)
        store.apply(.act(RenewLease(id: "l", timeToLive: nil)))
        store.advance(1_000)
        #expect(store.queued.isEmpty && store.keyspace.lease("l") != nil)
    }

    @Test func `one entry renews all waiters of a node, but not those that left or moved`() throws {
        var store = TimedStore.holding()
        let requests = ["live", "left", "moved"].map { store.queue($0) }
        store.renew(node, joining: requests)
        store.renew(otherNode, joining: [requests[2]])
        store.renew(node, leaving: [requests[1], requests[2]])
        let isSame = try store.restore()
        #expect(isSame)
        for _ in 0..<30 {
            store.advance(1_000)
            store.renew(node)
            store.renew(otherNode)
        }
        #expect(store.queued == ["live", "moved"])
        for _ in 0..<3 { store.release() }
        #expect(store.keyspace.coordination.resourceRowCount == 0)
    }

    @Test(arguments: [false, true])
    func `a free lock waits for an unconfirmed waiter, until it is renewed or expires`(isRenewed: Bool) {
        var store = TimedStore.holding()
        let (head, next) = (store.queue("head"), store.queue("next"))
        store.renew(node, joining: [head])
        store.renew(otherNode, joining: [next])
        // As after an outage, no timer has fired yet.
        store.clockOffset = 3_600_000
        store.release()
        store.renew(otherNode)
        #expect(store.holder == nil && store.queued == ["head", "next"])
        if isRenewed { store.renew(node) }
        for _ in 0..<10 where store.holder == nil {
            store.advance(1_000)
            store.renew(otherNode)
        }
        #expect(store.holder == (isRenewed ? "head" : "next"))
    }

    @Test func `an arrival lasts only as long as its wait, its client or its lease`() {
        var store = TimedStore()
        store.apply(.act(GrantLease(LeaseSettings(id: "l", timeToLive: 1 << 30))))
        let timedOut = store.arrive("a", wait: 500, lease: "l")
        store.renew(node, joining: [store.arrive("connected", wait: 60_000)])
        _ = (store.arrive("gone", wait: 60_000), store.arrive("leased", lease: "l"), store.arrive("polling"))
        store.advance(500)
        #expect(store.settled[timedOut] == .barrier(.withdrawn(generation: 1, arrived: 4, parties: 9)))
        store.advance(9_000)
        store.renew(node)
        #expect(store.arrived == ["connected", "gone", "leased", "polling"])
        store.advance(500)
        #expect(store.arrived == ["connected", "leased"] && store.keyspace.barrier("b")?.arrived == 2)
    }

    @Test(arguments: [0, 60_000] as [Int64])
    func `a barrier does not open for an arrival whose timer is late`(wait: Int64) {
        var store = TimedStore()
        store.barrier(.arrive("b", Arrival(member: "gone", wait: wait, parties: 2)))
        store.clockOffset = 10_000
        #expect(
            store.barrier(.arrive("b", Arrival(member: "last")))
                == .barrier(.arrived(generation: 1, arrived: 1, parties: 2)))
    }

    @Test func `waiters and arrivals of level 5 expire once the level is raised`() {
        var store = TimedStore.holding(level: .oldestServed)
        _ = (store.queue("old"), store.arrive("timed out", wait: 1), store.arrive("waits", wait: 1 << 30))
        store.advance(60_000)
        #expect(store.queued == ["old"] && store.arrived == ["timed out", "waits"])
        store.apply(.agree(.newest))
        store.advance(10_000)
        #expect(store.queued.isEmpty && store.arrived.isEmpty)
    }
}

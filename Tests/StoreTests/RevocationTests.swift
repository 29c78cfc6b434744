import Primitives
import Testing

@testable import Store

@Suite struct `Revocations` {
    private let lock = LockID(.lock, "x")

    private func acquire(_ request: LockRequest, in store: inout TimedStore) -> LockGrant? {
        guard case .coordinated(.lock(.granted(let grant))) = store.apply(.act(AcquireLock(request))) else {
            return nil
        }
        return grant
    }

    private func succeeds(_ action: any Action, in store: inout TimedStore) -> Bool {
        if case .rejected = store.apply(.act(action)) { false } else { true }
    }

    private func join(_ worker: String, in store: inout TimedStore) -> (partitions: [Int], lease: String) {
        var claim = ClaimMembership()
        claim.join = JoinGroup { ($0.group, $0.worker, $0.timeToLive) = ("g", worker, 5_000) }
        guard case .joined(let assignment, let lease, _)? = store.apply(.act(claim)).output(GroupOutcome.self)
        else { return ([-1], "") }
        return (assignment.partitions.map(\.number), lease.id)
    }

    @Test(arguments: [false, true])
    func `a broken lock passes on at its release, or at the end of its TTL`(releases: Bool) throws {
        var store = TimedStore()
        let request = LockRequest(lock, timeToLive: 5_000)
        let first = acquire(request, in: &store)
        let grant = try #require(first)
        store.advance(1_000)
        store.apply(.act(RevokeLock(lock)))
        let isRestored = try store.restore()
        #expect(isRestored && !store.keyspace.isHeld(lock, token: grant.token))
        let renewals = [
            succeeds(RenewLock(lock, token: grant.token), in: &store),
            succeeds(RenewLease(id: grant.lease.id, timeToLive: nil), in: &store),
        ]
        #expect(renewals == [false, false])
        store.advance(3_999)
        let early = acquire(request, in: &store)
        if releases { store.apply(.act(ReleaseLock(lock, token: grant.token))) } else { store.advance(1) }
        let next = acquire(request, in: &store)
        #expect(early == nil && next != nil)
    }

    @Test func `a broken lock stays closed while its holder renews a lease with other contents`() throws {
        var store = TimedStore()
        let other = LockID(.lock, "y")
        store.apply(.act(GrantLease(LeaseSettings(id: "s", timeToLive: 5_000))))
        let grants = [lock, other].compactMap { acquire(LockRequest($0, lease: "s"), in: &store) }
        store.apply(.act(RevokeLock(lock)))
        store.advance(4_999)
        let renewals = grants.map { succeeds(RenewLock($0.lock, token: $0.token), in: &store) }
        store.advance(4_999)
        let early = acquire(LockRequest(lock), in: &store)
        #expect(store.keyspace.isHeld(other, token: grants[1].token))
        store.advance(1)
        let next = acquire(LockRequest(lock), in: &store)
        #expect(renewals == [false, true] && early == nil && next != nil)
    }

    @Test func `the permits of a deleted semaphore count against a new one`() {
        var store = TimedStore()
        let request = LockRequest(LockID(.semaphore, "s"), timeToLive: 5_000)
        store.apply(.act(PutSemaphore("s", permits: 1)))
        let first = acquire(request, in: &store)
        store.apply(.act(RevokeLock(request.lock)))
        store.apply(.act(PutSemaphore("s", permits: 1)))
        let early = acquire(request, in: &store)
        store.advance(5_000)
        let next = acquire(request, in: &store)
        #expect(first != nil && early == nil && next != nil)
    }

    @Test func `a removed worker's task stays claimed until the claim expires`() throws {
        var store = TimedStore()
        store.apply(.act(RegisterWorker(worker: "w", timeToLive: 600_000, capacity: 1, labels: [])))
        store.apply(.act(AddTask(NewTask(kind: "k"))))
        let outcome = store.apply(.act(ClaimTasks(worker: "w", kinds: [], maximum: 1)))
        guard case .coordinated(.task(.claimed(let tasks))) = outcome, let task = tasks.first else {
            Issue.record("no task was claimed")
            return
        }
        store.apply(.act(RevokeWorker(worker: "w")))
        let isRestored = try store.restore()
        let isExtended = succeeds(HeartbeatTask(task.id, token: task.token), in: &store)
        #expect(isRestored && !isExtended && store.keyspace.worker("w") == nil)
        store.advance(task.timeout - 1)
        #expect(store.keyspace.task(task.id)?.state == .claimed)
        store.advance(1)
        #expect(store.keyspace.task(task.id)?.state == .ready)
    }

    @Test(arguments: [false, true])
    func `a fenced member's partitions wait for its lease`(isDeleted: Bool) throws {
        var store = TimedStore()
        let put = PutGroup { ($0.group, $0.partitions) = ("g", 2) }
        store.apply(.act(put))
        let old = join("a", in: &store)
        store.advance(1_000)
        if isDeleted {
            store.apply(.act(DeleteGroup { $0.group = "g" }))
            store.apply(.act(put))
        }
        let new = join("a", in: &store)
        let isRenewed = succeeds(RenewLease(id: old.lease, timeToLive: nil), in: &store)
        let isRestored = try store.restore()
        #expect(old.partitions == [0, 1] && new.partitions.isEmpty && !isRenewed && isRestored)
        store.advance(3_999)
        #expect(store.keyspace.currentToken(ofPartition: 0, of: "g") == nil)
        store.advance(1)
        #expect(store.keyspace.assignment(of: "a", in: "g")?.partitions.map(\.number) == [0, 1])
    }

    @Test func `at level 5, a replacement takes effect at once and older actions are proposed`() {
        var store = TimedStore(level: FormatLevel(5))
        store.apply(.act(PutGroup { ($0.group, $0.partitions) = ("g", 2) }))
        let joins = [join("a", in: &store), join("a", in: &store)]
        #expect(joins.map(\.partitions) == [[0, 1], [0, 1]])
        #expect(store.keyspace.fallback(for: RevokeLock(lock)) is BreakLock)
        #expect(TimedStore().keyspace.fallback(for: RevokeLock(lock)) == nil)
    }
}

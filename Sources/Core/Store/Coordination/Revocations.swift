// Takes a resource away from a holder that may still be working. The holder learns of it from its next
// renewal, which is rejected. The resource passes on when the holder releases it, or at the end of its TTL.

package import Primitives

enum RevocationActions {
    static let all: [any Action.Type] = [RevokeLock.self, RevokeWorker.self, SyncMembership.self]
}

/// An action of level 6 that refines an older one with the same output.
protocol RefinedAction: Action {
    var fallback: any Action { get }
}

extension Keyspace {
    /// Returns the action to propose instead while some members cannot decode this one.
    package func fallback(for action: any Action) -> (any Action)? {
        rules.revokesGracefully ? nil : (action as? any RefinedAction)?.fallback
    }

    /// Rejects all further renewals of a lease.
    mutating func letExpire(_ id: String) {
        guard var lease = lease(id) else { return }
        lease.isExpiring = true
        coordination.set(RowKey(.lease, id), lease)
        coordination.notifications.append(.changed(RowKey(.lease, id)))
    }

    /// A lease with other contents stays renewable. Its holder may not notice, so the lock stays closed.
    fileprivate mutating func revokeHold(_ row: RowKey) {
        guard var hold: LockHolderRow = coordination.value(row), let lease = lease(hold.lease) else { return }
        if hold.request != .none { coordination.untrackRequest(hold.request) }
        hold.request = .none
        // This makes the fencing token stale.
        coordination.remove(RowKey(token: row.lastNumber))
        let isShared: Bool =
            holds(ofLease: lease.id, limit: 2).count > 1 || hasSession(lease.id)
            || coordination.first(RowKey(.leasedKey, lease.id)) != nil
        coordination.set(row, hold)
        if !isShared { letExpire(hold.lease) }
    }

    /// Removes a group member. Its partitions get no other owner until its lease ends.
    mutating func fence(_ member: GroupMember, of group: String) {
        let assignments: [PartitionAssignment] = coordination.assignments(of: group)
        let owned: [Int] = assignments.indices.filter { assignments[$0].owner == member.number }
        guard !owned.isEmpty else { return _ = endLeases([member.lease]) }
        let row: RowKey = RowKey.member(member.worker, of: group)
        coordination.detachHold(row, of: member.lease)
        coordination.removeGroupMember(row)
        let fenced: RowKey = RowKey(.fencedMember, group, member.number)
        coordination.set(fenced, FencedMember(partitions: owned))
        coordination.attachHold(fenced, under: member.lease)
        letExpire(member.lease)
    }
}

/// The partitions on which a replaced member, or one of a deleted group, may still be working.
struct FencedMember: FieldCodable {
    var partitions: [Int] = []

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&partitions) }
}

/// Breaks a lock or deletes a semaphore. Unlike ``BreakLock``, it lets the holders stop first.
package struct RevokeLock: LockAction, RefinedAction {
    package static let code: ActionCode = ActionCode(185, 1)
    package var lock: LockID = LockID(.lock, "")
    package init() {}
    package init(_ lock: LockID) { self.lock = lock }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&lock) }

    package var permission: RequiredPermission { RequiredPermission(.write, lock) }
    var fallback: any Action { BreakLock(lock) }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> LockOutcome {
        guard var row = state.coordination.lock(lock), row.holders > 0 else {
            return try BreakLock(lock).apply(in: &state, for: request)
        }
        let (holders, waiters): (Int, Int) = (Int(row.holders), Int(row.waiters))
        if lock.kind == .semaphore {
            for key in state.coordination.keys(lock.queue) {
                state.coordination.rejectWaiter(key, .notFound(lock))
            }
            // The held permits also count against a new semaphore of this name.
            row.permits = 0
            row.waiters = 0
            state.coordination.set(lock, row)
        }
        for key in state.coordination.keys(lock.holds) { state.revokeHold(key) }
        return .cleared(holders: holders, waiters: lock.kind == .semaphore ? waiters : 0)
    }
}

/// Removes a worker. Unlike ``RemoveWorker``, it leaves each task claimed until the worker reports its
/// outcome or the claim expires.
package struct RevokeWorker: TaskAction, RefinedAction {
    package static let code: ActionCode = ActionCode(185, 2)
    package var name: String = ""
    package init() {}
    package init(worker name: String) { self.name = name }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("worker", &name, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .workers, name) }
    var fallback: any Action { RemoveWorker(worker: name) }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> TaskOutcome {
        let claims: [RowKey] =
            state.worker(name)?.isPassive == false ? state.coordination.keys(RowKey(.workerClaim, name)) : []
        for key in claims {
            state.coordination.remove(key)
            guard var task = state.coordination.task(TaskID(key.lastNumber)),
                case .claimed(var claim) = task.status
            else { continue }
            claim.isRegistered = false
            claim.isRevoked = true
            task.status = .claimed(claim)
            state.coordination.set(.task(task.id), task)
        }
        _ = try RemoveWorker(worker: name).apply(in: &state, for: request)
        return .removed(name, claims: claims.count)
    }
}

/// Acknowledges an assignment as one specific process. The lease may be omitted only while no other process
/// has had the member's name.
package struct SyncMembership: AuthorizedAction, RefinedAction {
    package static let code: ActionCode = ActionCode(185, 3)
    package var sync: SyncGroup = SyncGroup()
    package var lease: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try sync.fields(&f)
        try f("lease", &lease, .lease)
    }

    package var permission: RequiredPermission { sync.permission }
    var fallback: any Action { sync }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> GroupOutcome {
        if let member = state.groupMember(sync.worker, of: sync.group),
            lease.map({ $0 != member.lease }) ?? member.isSuccessor
        {
            throw .coordination(.group(.fenced(sync.group, worker: sync.worker)))
        }
        return try sync.apply(in: &state, for: request)
    }
}

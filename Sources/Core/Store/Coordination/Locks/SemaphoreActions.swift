// A semaphore is a lock with several permits. Clients acquire and release it with the ordinary lock actions.

package import Primitives

/// Creates a semaphore or changes its number of permits. The new number may be lower than the number
/// currently held.
package struct PutSemaphore: LockAction {
    package static let code = ActionCode(10, 5), consumesSpace = true
    package var name = "", permits: UInt64 = 0
    package var lock: LockID { LockID(.semaphore, name) }
    package init() {}
    package init(_ name: String, permits: UInt64) { (self.name, self.permits) = (name, permits) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("name", &name, .name.required)
        try f("permits", &permits, .number(1...Int64(Limits.semaphorePermits)).required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, lock) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LockOutcome {
        let stored = state.coordination.lock(lock)
        guard stored != nil || state.hasCapacity else { throw .coordination(.full) }
        var row = stored ?? LockRow()
        row.permits = permits
        state.coordination.set(lock, row)
        state.coordination.markDirty(lock)
        return .configured(permits: permits, held: row.held, isNew: (stored?.permits ?? 0) == 0)
    }
}

// The barrier actions. Each returns a `BarrierOutcome`.

package import Primitives

enum BarrierActions {
    static let all: [any Action.Type] = [
        PutBarrier.self, ArriveAtBarrier.self, LeaveBarrier.self, ResetBarrier.self, DeleteBarrier.self,
    ]
}

/// Creates a barrier or changes its settings.
package struct PutBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 1), consumesSpace = true
    package var barrier = "", settings = BarrierSettings()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.required)
        try settings.fields(&f)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .barriers, barrier) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> BarrierOutcome {
        guard var found = state.coordination.barrier(barrier) else {
            guard state.hasCapacity else { throw .coordination(.full) }
            var created = Barrier {
                ($0.name, $0.settings, $0.createdAt) = (barrier, settings, state.lastTime)
            }
            state.coordination.touch(&created)
            return .configured(created, isNew: true)
        }
        let isSameKind =
            found.settings.parties == settings.parties && found.settings.isOnce == settings.isOnce
        guard isSameKind || found.arrived == 0 else {
            throw .barrier(.partiesMismatch(barrier, parties: found.settings.parties))
        }
        found.settings = settings
        state.coordination.touch(&found)
        return .configured(found, isNew: false)
    }
}

/// Records a party's arrival.
package struct ArriveAtBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 2), consumesSpace = true
    package var barrier = "", arrival = Arrival()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.required)
        try arrival.fields(&f)
    }

    package var attachedLease: String? { arrival.lease }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .barriers, barrier) }

    package func apply(
        in state: inout Keyspace, for request: RequestID
    ) throws(Rejection) -> BarrierOutcome {
        if let lease = arrival.lease, state.lease(lease) == nil { throw .coordination(.leaseNotFound(lease)) }
        guard state.hasCapacity else { throw .coordination(.full) }
        var found: Barrier
        if let known = state.coordination.barrier(barrier) {
            found = known
            guard [0, known.settings.parties].contains(arrival.parties) else {
                throw .barrier(.partiesMismatch(barrier, parties: known.settings.parties))
            }
        } else {
            guard arrival.parties > 0 else { throw .barrier(.notFound(barrier)) }
            found = Barrier { ($0.name, $0.createdAt) = (barrier, state.lastTime) }
            found.settings.parties = arrival.parties
        }
        let outcome = try state.coordination.arrive(&found, arrival, id: request, at: state.lastTime)
        state.coordination.touch(&found)
        return outcome
    }
}

/// Records that a party has left, and waits up to `wait` milliseconds for the others to leave.
package struct LeaveBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 3)
    package var barrier = "", member = "", wait: Int64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.required)
        try f("member", &member, .name.required, "a name that is unique among the parties of the barrier")
        try f("wait", &wait, .duration(0...Limits.queueMilliseconds))
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .barriers, barrier) }

    package func apply(
        in state: inout Keyspace, for request: RequestID
    ) throws(Rejection) -> BarrierOutcome {
        var found = try state.requireBarrier(barrier)
        let outcome = try state.coordination.leave(&found, member: member, wait: wait, id: request)
        state.coordination.touch(&found)
        return outcome
    }
}

/// Breaks the barrier's current generation (round of arrivals) and starts a new one.
package struct ResetBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 4)
    package var barrier = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .barriers, barrier) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> BarrierOutcome {
        var found = try state.requireBarrier(barrier)
        state.coordination.removeAllMembers(&found, .reset)
        if found.generation < .max { found.generation += 1 }
        found.broken = nil
        state.coordination.touch(&found)
        return .reset(found)
    }
}

package struct DeleteBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 5)
    package var barrier = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .barriers, barrier) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> BarrierOutcome {
        state.coordination.delete(try state.requireBarrier(barrier))
        return .deleted
    }
}

extension Keyspace {
    fileprivate func requireBarrier(_ name: String) throws(Rejection) -> Barrier {
        guard let barrier = coordination.barrier(name) else { throw .barrier(.notFound(name)) }
        return barrier
    }
}

extension Rejection {
    static func barrier(_ rejection: BarrierRejection) -> Rejection { .coordination(.barrier(rejection)) }
}

// MARK: - Reads

extension Keyspace {
    package func barrier(_ name: String) -> Barrier? { coordination.barrier(name) }

    /// Returns barriers in name order, starting after `cursor`.
    package func barriers(after cursor: String? = nil, limit: Int) -> [Barrier] {
        coordination.resources(.barrier, after: cursor, limit: limit)
    }

    /// Returns the parties that arrived in one generation (round) of a barrier, in arrival order. Only the
    /// current and the last released generation are stored.
    package func members(of barrier: Barrier, generation: UInt64) -> [BarrierMember] {
        coordination.members(of: barrier.name, generation).sorted { $0.order < $1.order }
    }
}

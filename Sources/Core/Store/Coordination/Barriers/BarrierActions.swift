// The barrier actions. Each returns a `BarrierOutcome`.

package import Primitives

enum BarrierActions {
    static let all: [any Action.Type] = [
        PutBarrier.self, ArriveAtBarrier.self, LeaveBarrier.self, ResetBarrier.self, DeleteBarrier.self,
    ]
}

/// Creates a barrier or changes its settings.
package struct PutBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 1), needsRoom = true
    package var barrier = "", terms = BarrierTerms()
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.needed)
        try terms.fields(&f)
    }

    package var permission: Need { Need(.write, .barriers, barrier) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> BarrierOutcome {
        guard var found = state.coordination.barrier(barrier) else {
            guard state.hasRoom else { throw .coordination(.full) }
            var made = Barrier { ($0.name, $0.terms, $0.createdAt) = (barrier, terms, state.lastTime) }
            state.coordination.setUsed(&made)
            return .configured(made, isNew: true)
        }
        let isSameKind = found.terms.parties == terms.parties && found.terms.isOnce == terms.isOnce
        guard isSameKind || found.arrived == 0 else {
            throw .barrier(.otherParties(barrier, parties: found.terms.parties))
        }
        found.terms = terms
        state.coordination.setUsed(&found)
        return .configured(found, isNew: false)
    }
}

/// Records a party's arrival.
package struct ArriveAtBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 2), needsRoom = true
    package var barrier = "", arrival = Arrival()
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.needed)
        try arrival.fields(&f)
    }

    package var attachedLease: String? { arrival.lease }

    package var permission: Need { Need(.acquire, .barriers, barrier) }

    package func carryOut(
        in state: inout Keyspace, for request: RequestID
    ) throws(Refusal) -> BarrierOutcome {
        if let lease = arrival.lease, state.lease(lease) == nil { throw .coordination(.leaseNotFound(lease)) }
        guard state.hasRoom else { throw .coordination(.full) }
        var found: Barrier
        if let known = state.coordination.barrier(barrier) {
            found = known
            guard [0, known.terms.parties].contains(arrival.parties) else {
                throw .barrier(.otherParties(barrier, parties: known.terms.parties))
            }
        } else {
            guard arrival.parties > 0 else { throw .barrier(.notFound(barrier)) }
            found = Barrier { ($0.name, $0.createdAt) = (barrier, state.lastTime) }
            found.terms.parties = arrival.parties
        }
        let outcome = try state.coordination.arrive(&found, arrival, id: request, at: state.lastTime)
        state.coordination.setUsed(&found)
        return outcome
    }
}

/// Records that a party has left, and waits up to `wait` milliseconds for the others to leave.
package struct LeaveBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 3)
    package var barrier = "", member = "", wait: Int64 = 0
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.needed)
        try f("member", &member, .name.needed, "the party's unique name")
        try f("wait", &wait, .span(0...Limits.queueMilliseconds))
    }

    package var permission: Need { Need(.acquire, .barriers, barrier) }

    package func carryOut(
        in state: inout Keyspace, for request: RequestID
    ) throws(Refusal) -> BarrierOutcome {
        var found = try state.demandBarrier(barrier)
        let outcome = try state.coordination.leave(&found, member: member, wait: wait, id: request)
        state.coordination.setUsed(&found)
        return outcome
    }
}

/// Breaks the current generation and starts a new one.
package struct ResetBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 4)
    package var barrier = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.needed)
    }

    package var permission: Need { Need(.write, .barriers, barrier) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> BarrierOutcome {
        var found = try state.demandBarrier(barrier)
        state.coordination.end(&found, .reset)
        if found.generation < .max { found.generation += 1 }
        found.broken = nil
        state.coordination.setUsed(&found)
        return .reset(found)
    }
}

package struct DeleteBarrier: AuthorizedAction {
    package static let code = ActionCode(6, 5)
    package var barrier = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("barrier", &barrier, .name.needed)
    }

    package var permission: Need { Need(.write, .barriers, barrier) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> BarrierOutcome {
        state.coordination.delete(try state.demandBarrier(barrier))
        return .deleted
    }
}

extension Keyspace {
    fileprivate func demandBarrier(_ name: String) throws(Refusal) -> Barrier {
        guard let barrier = coordination.barrier(name) else { throw .barrier(.notFound(name)) }
        return barrier
    }
}

extension Refusal {
    static func barrier(_ refusal: BarrierRefusal) -> Refusal { .coordination(.barrier(refusal)) }
}

// MARK: - Reads

extension Keyspace {
    package func barrier(_ name: String) -> Barrier? { coordination.barrier(name) }

    /// Returns barriers in name order, starting after `cursor`.
    package func barriers(after cursor: String? = nil, limit: Int) -> [Barrier] {
        coordination.things(.barrier, after: cursor, limit: limit)
    }

    /// Returns the members of a generation in arrival order. Only the current and the last released
    /// generation are stored.
    package func members(of barrier: Barrier, generation: UInt64) -> [BarrierMember] {
        coordination.members(of: barrier.name, generation).sorted { $0.order < $1.order }
    }
}

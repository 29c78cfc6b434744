package import Primitives
package import Store

extension Replica {
    /// Returns the outcome of a relayed write's first copy, if it is recent and may be reported again.
    /// Mutating only because a nonmutating call would copy the replica.
    package mutating func firstOutcome(of id: RequestID) -> Outcome? { recentOutcomes[id] }

    /// Handles the outcome of a stamped command.
    mutating func finishRelayedWrite(
        _ id: RequestID, _ stamp: WriteStamp, _ outcome: Outcome, into effects: inout [ReplicaEffect]
    ) {
        // The replica that submitted this copy releases a lock or a claim if its client has left, so no other
        // replica may report one as granted.
        let holdsResource: Bool = outcome.isCoordination && keyspace.coordination.row(of: id) != nil
        if !outcome.isDuplicate, !outcome.isWaiting, !holdsResource { recentOutcomes.record(outcome, of: id) }
        guard !writes.isEmpty, writes[id].flatMap({ Command.stamp(of: $0.payload) }) == stamp,
            let pending = writes.remove(id)
        else { return }
        effects.append(.applied(token: pending.token, id, outcome))
    }
}

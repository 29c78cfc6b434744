// Members of groups that are held for connected clients are told what they own, as soon as that has changed
// in this node's copy of the state.
import API
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// A member's assignment has changed.
    func noteMember(_ row: RowKey) {
        guard !holds.isEmpty, let lease = node.replica.keyspace.lease(ofMemberAt: row) else { return }
        for connection in holds.connections(holding: RowKey(.lease, lease)) { tellAssignment(to: connection) }
    }

    /// Tells a stream what its member owns, if it does not know that yet. Of several changes in one turn the
    /// last one is told: none of them matters by itself, since nothing is another member's before this one
    /// has acknowledged a generation without it.
    func tellAssignment(to connection: ConnectionID) {
        guard var hold = holds[connection], var member = hold.member,
            // A fenced process must not learn its successor's tokens.
            node.replica.keyspace.groupMember(member.worker, of: member.group)?.lease == hold.lease,
            let assignment = node.replica.keyspace.assignment(of: member.worker, in: member.group),
            assignment.generation > member.generation
        else { return }
        member.generation = assignment.generation
        hold.member = member
        holds[connection] = hold
        if !server.write(connection, api.assignmentLine(assignment), at: now) {
            endHold(of: connection, .overloaded, "the client does not read")
        }
    }
}

extension HeldMember {
    /// The member that a request has made or renewed, if it has.
    init?(_ outcome: Outcome) {
        guard case .joined(let assignment, _, _)? = outcome.given(GroupOutcome.self) else { return nil }
        self.init(
            group: assignment.group, worker: assignment.worker, generation: assignment.generation)
    }
}

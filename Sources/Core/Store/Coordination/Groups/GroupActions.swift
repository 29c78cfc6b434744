// The actions on groups, whose members share partitions like a Kafka consumer group. Each action returns a
// `GroupOutcome`. Rebalancing runs once at the end of a command, however many members changed. A member is
// always removed by ending its lease.

package import Primitives

enum GroupActions {
    static let all: [any Action.Type] = [
        PutGroup.self, JoinGroup.self, SyncGroup.self, LeaveGroup.self, DeleteGroup.self,
        ClaimMembership.self, ReleaseMembership.self,
    ]
}

/// Creates a group or updates its settings.
package struct PutGroup: AuthorizedAction {
    package static let code = ActionCode(12, 1), consumesSpace = true
    package var group = "", partitions: Int?, strategy: GroupStrategy?
    /// The time that a member has to release revoked partitions, in milliseconds.
    package var revocationTimeout: Int64?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.required)
        try f("partitions", &partitions, .number(1...Int64(Limits.groupPartitions)))
        try f("strategy", &strategy)
        try f(
            "revocation", &revocationTimeout,
            .duration(1...Limits.queueMilliseconds).limitingRequests(from: 100))
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .groups, group) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> GroupOutcome {
        guard var found = state.group(group) else {
            guard state.hasCapacity else { throw .coordination(.full) }
            var created = PartitionGroup { ($0.name, $0.createdAt) = (group, state.lastTime) }
            created.partitions = partitions ?? created.partitions
            created.strategy = strategy ?? created.strategy
            created.revocationTimeout = revocationTimeout ?? created.revocationTimeout
            state.coordination.set(
                created, [PartitionAssignment](repeating: PartitionAssignment(), count: created.partitions))
            return .configured(created, isNew: true)
        }
        if let partitions, partitions != found.partitions {
            let members = state.coordination.count(RowKey(.groupMember, group))
            guard members == 0 else { throw .group(.hasMembers(group, members)) }
            found.partitions = partitions
        }
        if let revocationTimeout, revocationTimeout < found.revocationTimeout, state.rules.revokesGracefully {
            for var member in state.groupMembers(of: group) {
                member.formerTimeout = max(member.formerTimeout, found.revocationTimeout)
                state.coordination.set(.member(member.worker, of: group), member)
            }
        }
        found.revocationTimeout = revocationTimeout ?? found.revocationTimeout
        let isSameStrategy = strategy.map { $0 == found.strategy } ?? true
        found.strategy = strategy ?? found.strategy
        var assignments = state.coordination.assignments(of: group)
        if assignments.count != found.partitions {
            assignments = [PartitionAssignment](repeating: PartitionAssignment(), count: found.partitions)
        }
        state.coordination.set(found, assignments)
        if !isSameStrategy { state.coordination.rebalance(group, fromScratch: true) }
        return .configured(state.group(group) ?? found, isNew: false)
    }
}

/// Adds a worker to the group, or renews its membership.
package struct JoinGroup: AuthorizedAction {
    package static let code = ActionCode(12, 2)
    package var group = "", worker = ""
    /// The time to live of the member's lease, in milliseconds.
    package var timeToLive: Int64 = 30_000
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.required)
        try f("worker", &worker, .name.required, Limits.workerNameHint)
        try f("ttl", &timeToLive, .lifetime)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .groups, group) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> GroupOutcome {
        guard state.group(group) != nil else { throw .group(.notFound(group)) }
        if let member = state.groupMember(worker, of: group),
            let lease = state.renewLease(member.lease, timeToLive: timeToLive)
        {
            return .joined(state.coordination.assignment(of: member, in: group), lease, isNew: false)
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        guard state.coordination.count(RowKey(.groupMember, group)) < Limits.groupMembers else {
            throw .group(.tooManyMembers(Limits.groupMembers))
        }
        return addMember(to: &state)
    }

    /// Adds the worker, which must not be a member yet, and rebalances the group.
    fileprivate func addMember(to state: inout Keyspace, isSuccessor: Bool = false) -> GroupOutcome {
        let lease = state.grantLease(LeaseSettings(timeToLive: timeToLive, name: worker), isPrivate: true)
        let row = RowKey.member(worker, of: group)
        state.coordination.attachHold(row, under: lease.id)
        var member = GroupMember { ($0.worker, $0.lease, $0.joinedAt) = (worker, lease.id, state.lastTime) }
        member.isSuccessor = isSuccessor && state.rules.marksSuccessors
        member.number = state.coordination.nextNumber()
        state.coordination.set(row, member)
        state.coordination.notifications.append(
            .transitioned(.member(of: group, member, from: .absent, to: .steady, .joined)))
        state.coordination.rebalance(group)
        member = state.coordination.value(row) ?? member
        return .joined(state.coordination.assignment(of: member, in: group), lease, isNew: true)
    }
}

/// Joins a group as one specific process, like Kafka's static membership (KIP-345). A request without a lease
/// comes from a new process: it replaces any member with the same name, whose fencing tokens become stale,
/// and gets partitions of that member once its lease has ended. A request with a lease only renews that
/// membership, so a replaced process cannot take the name back.
package struct ClaimMembership: AuthorizedAction {
    package static let code = ActionCode(120, 1), endsLeases = true
    /// The group, the worker and its time to live.
    package var join = JoinGroup()
    package var lease: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try join.fields(&f)
        try f("lease", &lease, .lease)
    }

    package var permission: RequiredPermission { join.permission }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> GroupOutcome {
        if let lease {
            guard try state.requireMember(join.worker, of: join.group).lease == lease else {
                throw .group(.fenced(join.group, worker: join.worker))
            }
        } else if let member = state.groupMember(join.worker, of: join.group) {
            if state.rules.revokesGracefully {
                state.fence(member, of: join.group)
            } else {
                _ = state.endLeases([member.lease])
            }
            // Rebalance only once for the removal and the join, so that the new member inherits the old
            // member's partitions.
            state.coordination.groupsToRebalance.remove(join.group)
            return join.addMember(to: &state, isSuccessor: true)
        }
        return try join.apply(in: &state, for: request)
    }
}

/// Acknowledges an assignment generation. The member confirms that it has stopped work on all partitions
/// revoked from it.
package struct SyncGroup: AuthorizedAction {
    package static let code = ActionCode(12, 3)
    package var group = "", worker = "", generation: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.required)
        try f("worker", &worker, .name.required, Limits.workerNameHint)
        try f("generation", &generation, .any.required, "the generation of the member's latest assignment")
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .groups, group) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> GroupOutcome {
        var member = try state.requireMember(worker, of: group)
        if isPlanted(.oldGenerationCounts) { member.generation = generation }
        guard member.generation == generation else {
            throw .group(.generationMismatch(named: generation, current: member.generation))
        }
        _ = state.renewLease(member.lease)
        let released = member.isRevoking ? state.coordination.release(by: member, of: group) : 0
        return .synced(generation: generation, released: released)
    }
}

/// Removes a member that has stopped work on all its partitions.
package struct LeaveGroup: AuthorizedAction {
    package static let code = ActionCode(12, 4), endsLeases = true
    package var group = "", worker = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.required)
        try f("worker", &worker, .name.required, Limits.workerNameHint)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .groups, group) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> GroupOutcome {
        let member = try state.requireMember(worker, of: group)
        _ = state.endLeases([member.lease])
        return .left(worker)
    }
}

/// Leaves a group as one specific process, so that a replaced process cannot remove its successor.
package struct ReleaseMembership: AuthorizedAction {
    package static let code: ActionCode = ActionCode(120, 2)
    package static let endsLeases: Bool = true
    package var leave: LeaveGroup = LeaveGroup()
    package var lease: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try leave.fields(&f)
        try f("lease", &lease, .lease.required, "the lease that the member's join returned")
    }

    package var permission: RequiredPermission { leave.permission }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> GroupOutcome {
        guard try state.requireMember(leave.worker, of: leave.group).lease == lease else {
            throw .group(.fenced(leave.group, worker: leave.worker))
        }
        return try leave.apply(in: &state, for: request)
    }
}

/// Removes a group and its members.
package struct DeleteGroup: AuthorizedAction {
    package static let code = ActionCode(12, 5), endsLeases = true
    package var group = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .groups, group) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> GroupOutcome {
        guard state.group(group) != nil else { throw .group(.notFound(group)) }
        let members = state.groupMembers(of: group)
        if state.rules.revokesGracefully {
            // A new group may get the same name.
            for member in members { state.fence(member, of: group) }
        } else {
            _ = state.endLeases(members.map(\.lease))
        }
        state.coordination.removeGroup(group)
        return .deleted(members: members.count)
    }
}

extension Rejection {
    fileprivate static func group(_ rejection: GroupRejection) -> Rejection {
        .coordination(.group(rejection))
    }
}

extension Keyspace {
    /// Evicts a member that did not release its revoked partitions in time.
    mutating func evictGroupMember(_ row: RowKey) {
        guard let member: GroupMember = coordination.value(row) else { return }
        _ = endLeases([member.lease])
    }

    fileprivate func requireMember(_ worker: String, of name: String) throws(Rejection) -> GroupMember {
        guard group(name) != nil else { throw .group(.notFound(name)) }
        guard let member = groupMember(worker, of: name) else {
            throw .group(.memberNotFound(name, worker: worker))
        }
        return member
    }
}

// MARK: - Reads

extension Keyspace {
    package func group(_ name: String) -> PartitionGroup? { coordination.group(name) }

    /// Returns groups in name order, starting after `cursor`.
    package func groups(after cursor: String? = nil, limit: Int) -> [PartitionGroup] {
        coordination.resources(.group, after: cursor, limit: limit)
    }

    package func groupMember(_ worker: String, of group: String) -> GroupMember? {
        coordination.value(.member(worker, of: group))
    }

    /// Returns the lease of the group member in this row, or nil if the member has left.
    package func lease(ofMemberAt row: RowKey) -> String? {
        coordination.value(row, as: GroupMember.self)?.lease
    }

    /// Returns a group's members in name order.
    package func groupMembers(of name: String) -> [GroupMember] { coordination.members(of: name) }

    /// Returns a member's partitions, excluding those being revoked. Nil if there is no such member.
    package func assignment(of worker: String, in group: String) -> GroupAssignment? {
        groupMember(worker, of: group).map { coordination.assignment(of: $0, in: group) }
    }

    /// Returns each partition's current and next owner, as indices into ``groupMembers(of:)``, and the
    /// owner's fencing token.
    package func owners(in name: String) -> [(owner: Int?, next: Int?, token: UInt64)] {
        let members = coordination.members(of: name)
        let indexes = Dictionary(uniqueKeysWithValues: members.enumerated().map { ($1.number, $0) })
        return coordination.assignments(of: name).map { (indexes[$0.owner], indexes[$0.next], $0.token) }
    }

    /// Returns the fencing token of a partition's owner, or nil if it has none.
    package func currentToken(ofPartition partition: Int, of group: String) -> UInt64? {
        let assignments = coordination.assignments(of: group)
        guard assignments.indices.contains(partition), assignments[partition].owner != 0 else { return nil }
        return assignments[partition].token
    }
}

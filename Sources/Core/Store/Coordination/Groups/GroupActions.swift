// The group actions. Each returns a `GroupOutcome`. A join or leave marks the group, and it is rebalanced
// once before the command ends, however many members changed. A member always leaves by having its lease
// ended.

package import Primitives

enum GroupActions {
    static let all: [any Action.Type] = [
        PutGroup.self, JoinGroup.self, SyncGroup.self, LeaveGroup.self, DeleteGroup.self,
        ClaimMembership.self,
    ]
}

/// Creates a group or updates its settings.
package struct PutGroup: AuthorizedAction {
    package static let code = ActionCode(12, 1), needsRoom = true
    package var group = "", partitions: Int?, strategy: GroupStrategy?
    /// In milliseconds.
    package var revocationTime: Int64?
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.needed)
        try f("partitions", &partitions, .number(1...Int64(Limits.groupPartitions)))
        try f("strategy", &strategy)
        try f("revocation", &revocationTime, .span(1...Limits.queueMilliseconds).asked(from: 100))
    }

    package var permission: Need { Need(.write, .groups, group) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> GroupOutcome {
        guard var found = state.group(group) else {
            guard state.hasRoom else { throw .coordination(.full) }
            var made = PartitionGroup { ($0.name, $0.createdAt) = (group, state.lastTime) }
            made.partitions = partitions ?? made.partitions
            made.strategy = strategy ?? made.strategy
            made.revocationTime = revocationTime ?? made.revocationTime
            state.coordination.set(
                made, [PartitionPlace](repeating: PartitionPlace(), count: made.partitions))
            return .configured(made, isNew: true)
        }
        if let partitions, partitions != found.partitions {
            let members = state.coordination.count(RowKey(.groupMember, group))
            guard members == 0 else { throw .group(.hasMembers(group, members)) }
            found.partitions = partitions
        }
        found.revocationTime = revocationTime ?? found.revocationTime
        let isShared = strategy.map { $0 == found.strategy } ?? true
        found.strategy = strategy ?? found.strategy
        var places = state.coordination.places(of: group)
        if places.count != found.partitions {
            places = [PartitionPlace](repeating: PartitionPlace(), count: found.partitions)
        }
        state.coordination.set(found, places)
        if !isShared { state.coordination.shareOut(group, anew: true) }
        return .configured(state.group(group) ?? found, isNew: false)
    }
}

/// Adds a worker to the group, or renews its membership.
package struct JoinGroup: AuthorizedAction {
    package static let code = ActionCode(12, 2)
    package var group = "", worker = ""
    /// In milliseconds.
    package var timeToLive: Int64 = 30_000
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.needed)
        try f("worker", &worker, .name.needed, Limits.aboutWorkers)
        try f("ttl", &timeToLive, .lifetime)
    }

    package var permission: Need { Need(.acquire, .groups, group) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> GroupOutcome {
        guard state.group(group) != nil else { throw .group(.notFound(group)) }
        if let member = state.groupMember(worker, of: group),
            let lease = state.renewLease(member.lease, timeToLive: timeToLive)
        {
            return .joined(state.coordination.assignment(of: member, in: group), lease, isNew: false)
        }
        guard state.hasRoom else { throw .coordination(.full) }
        guard state.coordination.count(RowKey(.groupMember, group)) < Limits.groupMembers else {
            throw .group(.tooManyMembers(Limits.groupMembers))
        }
        return addMember(to: &state)
    }

    /// Adds the worker, which must not be a member yet, and rebalances the group.
    fileprivate func addMember(to state: inout Keyspace) -> GroupOutcome {
        let lease = state.grantLease(LeaseTerms(timeToLive: timeToLive, name: worker), isPrivate: true)
        let row = RowKey.member(worker, of: group)
        state.coordination.hold(row, under: lease.id)
        var member = GroupMember { ($0.worker, $0.lease, $0.joinedAt) = (worker, lease.id, state.lastTime) }
        member.number = state.coordination.nextNumber()
        state.coordination.set(row, member)
        state.coordination.news.append(
            .stepped(.member(of: group, member, from: .absent, to: .steady, .joined)))
        state.coordination.shareOut(group)
        member = state.coordination.value(row) ?? member
        return .joined(state.coordination.assignment(of: member, in: group), lease, isNew: true)
    }
}

/// Joins as one particular process, which the member's lease identifies. Without a lease the process is a new
/// one: it replaces a member of its name, whose lease ends and whose tokens become stale (like Kafka's static
/// membership, KIP-345). With a lease it only renews, so a fenced process cannot take the name back.
package struct ClaimMembership: AuthorizedAction {
    package static let code = ActionCode(120, 1), endsLeases = true, leastLevel = FormatLevel.memberFencing
    /// The group, the worker and its time to live.
    package var join = JoinGroup()
    package var lease: String?
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try join.fields(&f)
        try f("lease", &lease, .lease)
    }

    package var permission: Need { join.permission }

    package func carryOut(in state: inout Keyspace, for request: RequestID) throws(Refusal) -> GroupOutcome {
        if let lease {
            guard try state.demandMember(join.worker, of: join.group).lease == lease else {
                throw .group(.fenced(join.group, worker: join.worker))
            }
        } else if let member = state.groupMember(join.worker, of: join.group) {
            _ = state.endLeases([member.lease])
            // One rebalance for both changes, so that the partitions stay with the name.
            state.coordination.leftGroups.remove(join.group)
            return join.addMember(to: &state)
        }
        return try join.carryOut(in: &state, for: request)
    }
}

/// Acknowledges a generation: the member has stopped work on all partitions revoked from it.
package struct SyncGroup: AuthorizedAction {
    package static let code = ActionCode(12, 3)
    package var group = "", worker = "", generation: UInt64 = 0
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.needed)
        try f("worker", &worker, .name.needed, Limits.aboutWorkers)
        try f("generation", &generation, .any.needed, "the generation of the member's latest assignment")
    }

    package var permission: Need { Need(.acquire, .groups, group) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> GroupOutcome {
        var member = try state.demandMember(worker, of: group)
        if isPlanted(.oldGenerationCounts) { member.generation = generation }
        guard member.generation == generation else {
            throw .group(.otherGeneration(named: generation, current: member.generation))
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

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.needed)
        try f("worker", &worker, .name.needed, Limits.aboutWorkers)
    }

    package var permission: Need { Need(.acquire, .groups, group) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> GroupOutcome {
        let member = try state.demandMember(worker, of: group)
        _ = state.endLeases([member.lease])
        return .left(worker)
    }
}

/// Removes a group and its members.
package struct DeleteGroup: AuthorizedAction {
    package static let code = ActionCode(12, 5), endsLeases = true
    package var group = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("group", &group, .name.needed)
    }

    package var permission: Need { Need(.write, .groups, group) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> GroupOutcome {
        guard state.group(group) != nil else { throw .group(.notFound(group)) }
        let members = state.groupMembers(of: group)
        _ = state.endLeases(members.map(\.lease))
        state.coordination.removeGroup(group)
        return .deleted(members: members.count)
    }
}

extension Refusal {
    fileprivate static func group(_ refusal: GroupRefusal) -> Refusal { .coordination(.group(refusal)) }
}

extension Keyspace {
    /// Evicts a member that did not release its revoked partitions in time.
    mutating func putOut(_ row: RowKey) {
        guard let member: GroupMember = coordination.value(row) else { return }
        _ = endLeases([member.lease])
    }

    fileprivate func demandMember(_ worker: String, of name: String) throws(Refusal) -> GroupMember {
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
        coordination.things(.group, after: cursor, limit: limit)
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
        return coordination.places(of: name).map { (indexes[$0.owner], indexes[$0.next], $0.token) }
    }

    /// Returns the fencing token of a partition's owner, or nil if it has none.
    package func currentToken(ofPartition partition: Int, of group: String) -> UInt64? {
        let places = coordination.places(of: group)
        guard places.indices.contains(partition), places[partition].owner != 0 else { return nil }
        return places[partition].token
    }
}

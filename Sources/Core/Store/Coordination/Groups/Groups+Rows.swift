import Primitives

// Stores and updates groups. A group has one row for its settings, one row per member, and one row that holds
// all its partition assignments.

extension Coordination {
    func group(_ name: String) -> PartitionGroup? { value(RowKey(.group, name)) }

    func members(of name: String) -> [GroupMember] {
        var members: [GroupMember] = []
        forEach(RowKey(.groupMember, name)) { _, value in
            members.append(Self.decode(value))
            return true
        }
        return members
    }

    /// Returns the assignment of each partition, or an empty array if the group does not exist.
    func assignments(of name: String) -> [PartitionAssignment] {
        let row: PartitionAssignments? = value(RowKey(.groupAssignments, name))
        return row?.assignments ?? []
    }

    func assignment(of member: GroupMember, in name: String) -> GroupAssignment {
        let assignments = assignments(of: name)
        let owned = assignments.indices.filter {
            assignments[$0].owner == member.number && assignments[$0].next == 0
        }
        return GroupAssignment {
            ($0.group, $0.worker, $0.generation) = (name, member.worker, member.generation)
            $0.partitions = owned.map { partition in
                .init { ($0.number, $0.token) = (partition, assignments[partition].token) }
            }
        }
    }

    mutating func set(_ group: PartitionGroup, _ assignments: [PartitionAssignment]) {
        var group = group
        group.moving = assignments.count { $0.next != 0 }
        set(RowKey(.group, group.name), group)
        set(RowKey(.groupAssignments, group.name), PartitionAssignments(assignments: assignments))
        notifications.append(.changed(RowKey(.group, group.name)))
    }

    /// Removes a group. It must have no members.
    mutating func removeGroup(_ name: String) {
        remove(RowKey(.group, name))
        remove(RowKey(.groupAssignments, name))
        notifications.append(.changed(RowKey(.group, name)))
    }

    /// Removes a member whose lease has ended. Its partitions are reassigned before the command ends.
    mutating func removeGroupMember(_ row: RowKey) {
        let name: String = row.firstName
        if row.kind == .fencedMember {
            remove(row)
            groupsToRebalance.insert(name)
            return
        }
        guard let member: GroupMember = value(row) else { return }
        disarm(member.timer)
        remove(row)
        notifications.append(.changed(row))
        notifications.append(.transitioned(.member(of: name, member, from: member.state, to: .absent, .gone)))
        groupsToRebalance.insert(name)
    }

    /// Rebalances the groups that lost members during this command.
    mutating func rebalanceGroups() {
        guard !groupsToRebalance.isEmpty else { return }
        for name in groupsToRebalance.sorted() { rebalance(name) }
        groupsToRebalance.removeAll()
    }

    /// Distributes a group's partitions among its current members. `fromScratch` treats every member as new.
    /// Unowned partitions are assigned at once. A partition that a live member owns is first revoked from
    /// that member.
    mutating func rebalance(_ name: String, fromScratch: Bool = false) {
        guard let group = group(name) else { return }
        var plan = Rebalance(group, members(of: name), assignments(of: name))
        let members = plan.members
        guard !members.isEmpty else {
            return set(
                group, [PartitionAssignment](repeating: PartitionAssignment(), count: group.partitions))
        }
        forEach(RowKey(.fencedMember, name)) { _, value in
            let fenced: FencedMember = Self.decode(value)
            plan.withheld.formUnion(fenced.partitions)
            return true
        }
        let assignments = plan.assignments
        if delaysWork, isDelayed(RowKey(.group, name)) {
            plan.withheld.formUnion(assignments.indices.filter { plan.indexes[assignments[$0].owner] == nil })
        }
        let targets = PartitionAssignor(
            targets: assignments.map { plan.indexes[$0.next == 0 ? $0.owner : $0.next] },
            owners: assignments.map { plan.indexes[$0.owner] }, members: members.map(\.worker),
            newcomers: members.indices.filter { fromScratch || members[$0].generation == 0 }
        ).assign(by: group.strategy)
        let generation = nextToken()
        for (partition, member) in targets.enumerated() {
            plan.assign(partition, to: member, generation)
        }
        finish(plan, generation, .spared)
    }

    /// Passes a member's revoked partitions to their next owners. Returns the number of partitions.
    mutating func release(by member: GroupMember, of name: String) -> Int {
        guard let group = group(name) else { return 0 }
        var plan = Rebalance(group, members(of: name), assignments(of: name))
        let released = plan.assignments.indices.filter {
            plan.assignments[$0].owner == member.number && plan.assignments[$0].next != 0
        }
        let generation = nextToken()
        for partition in released {
            guard let next = plan.indexes[plan.assignments[partition].next] else { continue }
            plan.assignments[partition].owner = 0
            plan.assign(partition, to: next, generation)
        }
        finish(plan, generation, .acknowledged)
        return released.count
    }

    /// Stores the result of a rebalance and notifies the members whose assignments changed. `endCause` is the
    /// transition cause reported for members that no longer have partitions to release.
    private mutating func finish(_ plan: Rebalance, _ generation: UInt64, _ endCause: GroupMemberCause) {
        var group = plan.group
        var revoking = [Bool](repeating: false, count: plan.members.count)
        for assignment in plan.assignments where assignment.next != 0 {
            if let owner = plan.indexes[assignment.owner] { revoking[owner] = true }
        }
        for (index, old) in plan.members.enumerated() {
            var member = old
            let row = RowKey.member(member.worker, of: plan.group.name)
            if plan.hasChanged[index] || member.generation == 0 {
                member.generation = generation
                group.generation = generation
                notifications.append(.changed(row))
            }
            if member.timer != 0, plan.mustRelease[index] || !revoking[index] {
                if isPlanted(.revocationGoesOn) { member.timer = 0 }
                disarm(member.timer)
                member.timer = 0
            }
            if plan.mustRelease[index] {
                let timeout: Int64 = max(plan.group.revocationTimeout, member.formerTimeout)
                member.timer = arm(.revocation(row), milliseconds: timeout)
            }
            if member != old { set(row, member) }
            if member.state != old.state {
                let cause = member.isRevoking ? .told : endCause
                notifications.append(
                    .transitioned(
                        .member(of: plan.group.name, member, from: old.state, to: member.state, cause)))
            }
        }
        set(group, plan.assignments)
    }
}

/// The working state of a rebalance.
private struct Rebalance {
    let group: PartitionGroup
    /// The members in name order.
    let members: [GroupMember]
    /// Maps member numbers to indices in `members`.
    let indexes: [UInt64: Int]
    var assignments: [PartitionAssignment]
    /// For each member, whether its assignment changed.
    var hasChanged: [Bool]
    /// For each member, whether this rebalance revoked one of its partitions.
    var mustRelease: [Bool]
    /// The partitions on which fenced members, or those of an earlier namespace, may still be working.
    var withheld: Set<Int> = []

    init(_ group: PartitionGroup, _ members: [GroupMember], _ assignments: [PartitionAssignment]) {
        self.group = group
        self.members = members
        self.assignments = assignments
        indexes = Dictionary(uniqueKeysWithValues: members.enumerated().map { ($1.number, $0) })
        hasChanged = [Bool](repeating: false, count: members.count)
        mustRelease = hasChanged
    }

    /// Assigns a partition to a member, either immediately or once its current owner releases it.
    mutating func assign(_ partition: Int, to member: Int, _ generation: UInt64) {
        let number = members[member].number
        guard !withheld.contains(partition) else {
            assignments[partition] = PartitionAssignment(owner: 0, next: number, token: 0)
            return
        }
        var current = indexes[assignments[partition].owner]
        if isPlanted(.movesWithoutWaiting) { current = nil }
        guard let owner = current else {
            assignments[partition] = PartitionAssignment(owner: number, next: 0, token: generation)
            hasChanged[member] = true
            return
        }
        let stays = assignments[partition].next == 0
        assignments[partition].next = owner == member ? 0 : number
        guard stays != (owner == member) else { return }
        hasChanged[owner] = true
        if stays { mustRelease[owner] = true }
    }
}

import Primitives

// A group has one row for its settings, one for all partition assignments, which a command reads and writes
// as a whole, and one per member.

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
    func places(of name: String) -> [PartitionPlace] {
        let row: PartitionPlaces? = value(RowKey(.groupPlaces, name))
        return row?.places ?? []
    }

    func assignment(of member: GroupMember, in name: String) -> GroupAssignment {
        let places = places(of: name)
        let own = places.indices.filter { places[$0].owner == member.number && places[$0].next == 0 }
        return GroupAssignment {
            ($0.group, $0.worker, $0.generation) = (name, member.worker, member.generation)
            $0.partitions = own.map { partition in
                .init { ($0.number, $0.token) = (partition, places[partition].token) }
            }
        }
    }

    mutating func set(_ group: PartitionGroup, _ places: [PartitionPlace]) {
        var group = group
        group.moving = places.count { $0.next != 0 }
        set(RowKey(.group, group.name), group)
        set(RowKey(.groupPlaces, group.name), PartitionPlaces(places: places))
        news.append(.changed(RowKey(.group, group.name)))
    }

    /// Removes a group. It must have no members.
    mutating func removeGroup(_ name: String) {
        remove(RowKey(.group, name))
        remove(RowKey(.groupPlaces, name))
        news.append(.changed(RowKey(.group, name)))
    }

    /// Removes a member whose lease has ended. Its partitions are reassigned before the command ends.
    mutating func endMember(_ row: RowKey) {
        guard let member: GroupMember = value(row) else { return }
        let name = String(decoding: row.bytes.dropFirst().prefix { $0 != 0 }, as: UTF8.self)
        disarm(member.timer)
        remove(row)
        news.append(.changed(row))
        news.append(.stepped(.member(of: name, member, from: member.state, to: .absent, .gone)))
        leftGroups.insert(name)
    }

    /// Rebalances the groups that lost members during this command.
    mutating func shareOutGroups() {
        guard !leftGroups.isEmpty else { return }
        for name in leftGroups.sorted() { shareOut(name) }
        leftGroups.removeAll()
    }

    /// Distributes a group's partitions among its current members. `fromScratch` treats every member as new.
    /// Unowned partitions are assigned at once; those of a live member are revoked first.
    mutating func shareOut(_ name: String, anew: Bool = false) {
        guard let group = group(name) else { return }
        var sharing = Sharing(group, members(of: name), places(of: name))
        let members = sharing.members
        guard !members.isEmpty else {
            return set(group, [PartitionPlace](repeating: PartitionPlace(), count: group.partitions))
        }
        let places = sharing.places
        let shares = PartitionShares(
            wanted: places.map { sharing.indexes[$0.next == 0 ? $0.owner : $0.next] },
            owners: places.map { sharing.indexes[$0.owner] }, members: members.map(\.worker),
            newcomers: members.indices.filter { anew || members[$0].generation == 0 }
        ).share(by: group.strategy)
        let generation = nextNumber()
        for (partition, member) in shares.enumerated() {
            sharing.give(partition, to: member, generation)
        }
        finish(sharing, generation, .spared)
    }

    /// Passes a member's revoked partitions to their next owners. Returns the number of partitions.
    mutating func release(by member: GroupMember, of name: String) -> Int {
        guard let group = group(name) else { return 0 }
        var sharing = Sharing(group, members(of: name), places(of: name))
        let released = sharing.places.indices.filter {
            sharing.places[$0].owner == member.number && sharing.places[$0].next != 0
        }
        let generation = nextNumber()
        for partition in released {
            guard let next = sharing.indexes[sharing.places[partition].next] else { continue }
            sharing.places[partition].owner = 0
            sharing.give(partition, to: next, generation)
        }
        finish(sharing, generation, .acknowledged)
        return released.count
    }

    /// Stores a rebalanced group and notifies the members whose assignments changed. `endCause` is reported
    /// for members that leave the revoking state.
    private mutating func finish(_ sharing: Sharing, _ generation: UInt64, _ relief: GroupMemberCause) {
        var group = sharing.group
        var revoking = [Bool](repeating: false, count: sharing.members.count)
        for place in sharing.places where place.next != 0 {
            if let owner = sharing.indexes[place.owner] { revoking[owner] = true }
        }
        for (index, old) in sharing.members.enumerated() {
            var member = old
            let row = RowKey.member(member.worker, of: sharing.group.name)
            if sharing.hasChanged[index] || member.generation == 0 {
                member.generation = generation
                group.generation = generation
                news.append(.changed(row))
            }
            if member.timer != 0, sharing.hasToGiveUp[index] || !revoking[index] {
                if isPlanted(.revocationGoesOn) { member.timer = 0 }
                disarm(member.timer)
                member.timer = 0
            }
            if sharing.hasToGiveUp[index] {
                member.timer = arm(.revocation(row), milliseconds: sharing.group.revocationTime)
            }
            if member != old { set(row, member) }
            if member.state != old.state {
                let cause = member.isRevoking ? .told : relief
                news.append(
                    .stepped(
                        .member(of: sharing.group.name, member, from: old.state, to: member.state, cause)))
            }
        }
        set(group, sharing.places)
    }
}

/// The working state of a rebalance.
private struct Sharing {
    let group: PartitionGroup
    /// The members in name order.
    let members: [GroupMember]
    /// Maps member numbers to indices in `members`.
    let indexes: [UInt64: Int]
    var places: [PartitionPlace]
    /// For each member, whether its assignment changed.
    var hasChanged: [Bool]
    /// For each member, whether this rebalance revoked one of its partitions.
    var hasToGiveUp: [Bool]

    init(_ group: PartitionGroup, _ members: [GroupMember], _ places: [PartitionPlace]) {
        self.group = group
        self.members = members
        self.places = places
        indexes = Dictionary(uniqueKeysWithValues: members.enumerated().map { ($1.number, $0) })
        hasChanged = [Bool](repeating: false, count: members.count)
        hasToGiveUp = hasChanged
    }

    /// Assigns a partition to a member, either immediately or once its current owner releases it.
    mutating func give(_ partition: Int, to member: Int, _ generation: UInt64) {
        let number = members[member].number
        var current = indexes[places[partition].owner]
        if isPlanted(.movesWithoutWaiting) { current = nil }
        guard let owner = current else {
            places[partition] = PartitionPlace(owner: number, next: 0, token: generation)
            hasChanged[member] = true
            return
        }
        let stays = places[partition].next == 0
        places[partition].next = owner == member ? 0 : number
        guard stays != (owner == member) else { return }
        hasChanged[owner] = true
        if stays { hasToGiveUp[owner] = true }
    }
}

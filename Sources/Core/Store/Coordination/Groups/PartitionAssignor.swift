import Primitives

// The partition assignment strategies. They are pure functions that identify members by index and use names
// only for hashing.

/// The input of an assignment strategy. Members are identified by their index in name order.
struct PartitionAssignor {
    /// Each partition's previously chosen owner, or nil if there was none or it has left.
    let targets: [Int?]
    /// Each partition's current owner, or nil if it has none.
    let owners: [Int?]
    /// The names of the members, sorted.
    let members: [String]
    /// The members that joined since the previous assignment.
    let newcomers: [Int]

    /// Chooses an owner for each partition. There must be at least one member.
    func assign(by strategy: GroupStrategy) -> [Int] {
        switch strategy {
        case .consistentHash: byHash()
        case .roundRobin: targets.indices.map { $0 % members.count }
        case .sticky: sticky()
        }
    }

    /// Rendezvous hashing: each partition goes to the member with the highest hash weight for it. A
    /// partition's previous winner can only lose to a newly joined member, so few weights need to be
    /// computed.
    private func byHash() -> [Int] {
        let seeds = members.map { fnv1a($0.utf8) }
        return targets.indices.map { partition in
            guard let current = targets[partition] else {
                return Self.heaviest(of: seeds.indices, seeds, partition) ?? 0
            }
            guard !newcomers.isEmpty else { return current }
            return Self.heaviest(of: [current] + newcomers, seeds, partition) ?? current
        }
    }

    private static func heaviest(
        of members: some Sequence<Int>, _ seeds: [UInt64], _ partition: Int
    ) -> Int? {
        members.max { a, b in
            let (first, second) = (weight(seeds[a], partition), weight(seeds[b], partition))
            return first == second ? a > b : first < second
        }
    }

    /// Returns a member's rendezvous weight for a partition: the partition's element of the SplitMix64
    /// sequence (Steele, Lea and Flood, 2014) seeded with the FNV-1a hash of the member's name. FNV-1a alone
    /// would skew the assignment, because similar names get nearly equal high bits.
    static func weight(_ seed: UInt64, _ partition: Int) -> UInt64 {
        var bits = seed &+ UInt64(partition + 1) &* 0x9e37_79b9_7f4a_7c15
        bits = (bits ^ bits >> 30) &* 0xbf58_476d_1ce4_e5b9
        bits = (bits ^ bits >> 27) &* 0x94d0_49bb_1331_11eb
        return bits ^ bits >> 31
    }

    /// Each member keeps its partitions up to its even share, and the remaining partitions go to members
    /// below their share. If the partitions do not divide evenly, the members that already have the most get
    /// one extra, which minimises movement.
    private func sticky() -> [Int] {
        var counts = [Int](repeating: 0, count: members.count)
        for member in targets { if let member { counts[member] += 1 } }
        let (share, remainder) = targets.count.quotientAndRemainder(dividingBy: members.count)
        var quota = [Int](repeating: share, count: members.count)
        let byCount = members.indices.sorted { counts[$0] == counts[$1] ? $0 < $1 : counts[$0] > counts[$1] }
        for member in byCount.prefix(remainder) { quota[member] += 1 }

        var shares = [Int?](repeating: nil, count: targets.count)
        func settle(_ choice: (Int) -> Int?) {
            for partition in shares.indices where shares[partition] == nil {
                guard let member = choice(partition), quota[member] > 0 else { continue }
                shares[partition] = member
                quota[member] -= 1
            }
        }
        // Place partitions in three passes: those that their assigned member already owns, then those that
        // are moving to their assigned member, then those that can stay with their current owner.
        settle { targets[$0] == owners[$0] ? targets[$0] : nil }
        settle { targets[$0] }
        settle { owners[$0] }
        var next = 0
        return shares.map { member in
            if let member { return member }
            while next < quota.count - 1, quota[next] == 0 { next += 1 }
            quota[next] -= 1
            return next
        }
    }
}

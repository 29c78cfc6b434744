import Primitives

/// The shards of a namespace that may share groups, because they have the same replica count and pin. Each
/// counts in the group in which it will be after its moves.
struct ShardPool {
    struct Shard {
        var entry: Namespace
        let load: ShardLoad
        /// ``ShardPool/unit`` for most shards, and more for those that are much larger than the average.
        fileprivate(set) var weight: Int = 0
        /// The request rate if the shard is hot, and otherwise 0.
        fileprivate(set) var heat: Int = 0
    }

    static let unit: Int = 100
    /// Lower rates and sizes are not worth a move, however uneven they are.
    private static let minHotRate: Int = 100
    private static let minMeanBytes: Int = 8 << 20

    /// A group with the pool's settings.
    let model: Namespace
    let carriers: [Namespace]
    private(set) var shards: [Shard]
    private var weights: [GroupID: Int] = [:]
    private var heats: [GroupID: Int] = [:]

    /// Shards near the average count as equal, so that noise moves nothing.
    init(like model: Namespace, shards: [Shard], carriers: [Namespace]) {
        self.model = model
        self.shards = shards
        self.carriers = carriers
        let meanRate: Int = shards.reduce(0) { $0 + $1.load.rate } / max(1, shards.count)
        let meanBytes: Int = max(
            Self.minMeanBytes, shards.reduce(0) { $0 + $1.load.bytes } / max(1, shards.count))
        for (index, shard) in shards.enumerated() {
            let excess: Int = max(0, shard.load.bytes - meanBytes * 5 / 4)
            let isHot: Bool = shard.load.rate >= max(Self.minHotRate, meanRate * 3 / 2)
            self.shards[index].weight = Self.unit + 2 * Self.unit * excess / meanBytes
            self.shards[index].heat = isHot ? shard.load.rate : 0
            count(index, by: 1)
        }
    }

    var totalWeight: Int { weights.values.reduce(0, +) }
    func weight(of group: GroupID) -> Int { weights[group] ?? 0 }
    func heat(of group: GroupID) -> Int { heats[group] ?? 0 }
    func members(of group: GroupID) -> [Int] {
        shards.indices.filter { shards[$0].entry.finalGroup == group }
    }

    /// The number of groups on each replica set. It rises by one when a group that could be relieved needs
    /// another core. `moveCount` is the namespace's.
    func groupsPerSet(on sets: Int, moveCount: UInt64) -> Int {
        let current: Int = carriers.map(\.groupsPerSet).max() ?? 1
        guard carriers.count == sets * current, shards.count > carriers.count,
            carriers.allSatisfy({ weight(of: $0.group) > 0 }),
            shards.allSatisfy({ $0.entry.group == $0.entry.finalGroup })
        else { return current }
        let needsCore: Bool = carriers.contains { carrier in
            let loads: [ShardLoad] = members(of: carrier.group).map { shards[$0].load }
            let total: Int = loads.reduce(0) { $0 + $1.rate }
            // A shard with most of the requests would saturate any group.
            return loads.allSatisfy { $0.needsCoreAfter == moveCount && $0.rate * 4 < total * 3 }
        }
        return needsCore ? current + 1 : current
    }

    mutating func recordMove(of index: Int, to destination: GroupID) {
        count(index, by: -1)
        shards[index].entry.residence.destination = destination
        shards[index].entry.residence.lastEpoch += 1
        count(index, by: 1)
    }

    private mutating func count(_ index: Int, by sign: Int) {
        weights[shards[index].entry.finalGroup, default: 0] += sign * shards[index].weight
        heats[shards[index].entry.finalGroup, default: 0] += sign * shards[index].heat
    }
}

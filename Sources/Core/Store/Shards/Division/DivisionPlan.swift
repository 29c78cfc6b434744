package import Primitives

/// How the shards of a namespace become more. The new count is a multiple of the old one, so each new shard
/// (a child) gets its names from one old shard (its parent).
package struct DivisionPlan: FieldCodable, Equatable {
    /// The ID of the first child, which the others follow. It also identifies the division.
    package var id: ShardID = .zero
    package var oldCount: Int = 1
    package var sharding: Sharding = Sharding()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &oldCount, &sharding)
        try f.check(oldCount > 0 && sharding.count.isMultiple(of: oldCount))
    }

    var childrenPerParent: Int { sharding.count / oldCount }

    func childID(at index: Int) -> ShardID { ShardID(id.rawValue + UInt64(index)) }

    /// Returns the indexes of a parent's children. The first is the parent's own.
    func children(ofParent index: Int) -> [Int] { (0..<childrenPerParent).map { index + $0 * oldCount } }

    func creates(_ shard: ShardID) -> Bool { id <= shard && shard < childID(at: sharding.count) }
}

/// Why a shard can't be divided, as a sentence for the operator.
struct DivisionObstacle: Error {
    let reason: String
}

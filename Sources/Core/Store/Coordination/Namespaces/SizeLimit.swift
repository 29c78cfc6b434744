// The size limit of a namespace. The catalogue has the total, and each shard enforces its share of it when it
// applies a write, so the rule is the same for every API and needs no contact with the root group.

package import Primitives

/// One shard's part of its namespace's size limit.
package struct SizeLimit: FieldCodable, ActionResult {
    package static let code: ActionCode = ActionCode(129)
    package static let validBytes: ClosedRange<Int> = (64 << 10)...(1 << 50)
    /// The margin for the history and for work in progress is this fraction of the share.
    private static let marginDivisor: Int = 16
    private static let overdraftDivisor: Int = 4
    private static let minCacheBase: Int = 8 << 10

    /// The limit of the whole namespace; 0 for none.
    package var maxBytes: Int = 0
    /// The shard accepts new data while it is below this size. The shares of all shards add up to the limit.
    package var share: Int = 0
    /// By how much one write may cross the share.
    package var overdraft: Int = 0
    /// The size of the other shards, as last reported.
    package var otherShards: Int = 0
    /// The root group's log index from which these values were computed.
    package var version: UInt64 = 0
    package init() {}

    /// Divides the free space: half of it equally, and half by size, so that a growing shard gets more.
    package init(maxBytes: Int, shardCount: Int, shardBytes: Int, totalBytes: Int) {
        let free: Int = maxBytes - totalBytes
        let equalPart: Double = 1 / Double(shardCount)
        let sizePart: Double = totalBytes > 0 ? Double(shardBytes) / Double(totalBytes) : equalPart
        self.maxBytes = maxBytes
        share = max(0, shardBytes + Int(Double(free) * (free > 0 ? (equalPart + sizePart) / 2 : sizePart)))
        overdraft = maxBytes / shardCount / Self.overdraftDivisor
        otherShards = totalBytes - shardBytes
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&maxBytes)
        try f.hidden(&share)
        try f.hidden(&overdraft)
        try f.hidden(&otherShards)
        try f.hidden(&version)
    }

    package var isSet: Bool { maxBytes > 0 }
    var margin: Int { share / Self.marginDivisor }

    /// The size of which the caches get their fractions. Clients can't delete cached records, so those must
    /// not fill the share. It is a power of two, so that it seldom changes.
    package var cacheBase: Int {
        isSet ? 1 << (Int.bitWidth - 1 - max(share, Self.minCacheBase).leadingZeroBitCount) : .max
    }

    /// A write may cross the share, or else the last free space would be in pieces too small to use.
    package func admits(_ added: Int, used: Int) -> Bool {
        !isSet || added <= 0 || used < share && used + added <= min(share + overdraft, maxBytes - otherShards)
    }

    /// Whether the difference to the committed limit is worth a log entry.
    package func differs(from old: SizeLimit, by tolerance: Int) -> Bool {
        maxBytes != old.maxBytes || abs(share - old.share) > tolerance
            || abs(otherShards - old.otherShards) > tolerance
    }
}

extension Namespace {
    private static let sizeSteps: Int = 64

    /// Smaller changes of a shard's size are not passed on to the other shards.
    package var sizeTolerance: Int { maxBytes / sharding.count / Self.sizeSteps }
}

/// Commits a shard's size limit in its own store.
package struct SetSizeLimit: Action {
    package static let code: ActionCode = ActionCode(121, 11)
    package var limit: SizeLimit = SizeLimit()
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&limit) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the namespace's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> SizeLimit {
        guard limit.version >= state.sizeLimit.version else { return state.sizeLimit }
        state.sizeLimit = limit
        state.coordination.set(RowKey(.sizeLimit), limit)
        return limit
    }
}

/// An action that writes keys, and checks their net growth against the quotas and the size limit itself.
protocol KeyWritingAction: Action {}

extension ApplyRangeTransaction: KeyWritingAction {}
extension ApplyKeyOperations: KeyWritingAction {}

extension Keyspace {
    /// Work in progress that stores at most this much, such as a claim, is accepted at any size.
    private static let smallUpdateBytes: Int = 1 << 10
    /// Changes of the last second may take more room, so that watches receive even the deletion of all keys.
    private static let minHistoryAge: Int64 = 1_000
    private static let recentHistoryShares: Int = 3

    /// The bytes that count towards the size limit: keys and all other resources, with their overhead in
    /// memory. The history gets what they leave.
    package var storedBytes: Int {
        logicalBytes + count * Record.overhead + coordination.footprint.tenantBytes
    }

    var hasStorageLimits: Bool { sizeLimit.isSet || !quotas.isEmpty }

    /// Whether the oldest change, of this age in milliseconds, must be compacted to stay within the limit.
    func historyExceedsSizeLimit(oldest age: Int64) -> Bool {
        guard age >= Self.minHistoryAge else {
            return historyBytes > Self.recentHistoryShares * sizeLimit.share
        }
        return historyBytes > max(sizeLimit.share - storedBytes, sizeLimit.margin)
    }

    mutating func sizeRejection(adding bytes: Int) -> Rejection? {
        guard !sizeLimit.admits(bytes, used: storedBytes) else { return nil }
        rejectedGrowth = (bytes, lastTime)
        return .namespace(.overLimit(maximum: sizeLimit.maxBytes, used: storedBytes + sizeLimit.otherShards))
    }

    mutating func sizeRejection(of command: CoordinationCommand) -> Rejection? {
        let operation: Operation = .coordinate(command)
        guard !(operation.action is any KeyWritingAction) else { return nil }
        if LeaseTraffic.includes(operation, in: self), operation.storedBytes <= LeaseTraffic.maxBytes {
            return nil
        }
        if operation.consumesSpace { return sizeRejection(adding: operation.storedBytes) }
        guard storedBytes > sizeLimit.share + sizeLimit.margin, usesReserve(operation),
            operation.storedBytes > Self.smallUpdateBytes
        else { return nil }
        return sizeRejection(adding: operation.storedBytes)
    }

    /// In the root group, returns the reported sizes of the shards that have a limit.
    package func reportedUsage() -> [ShardID: Int] {
        var reports: [ShardID: [Int]] = [:]
        for member in memberList.active {
            for replica in capacity(of: member.id)?.usage ?? [] {
                reports[replica.group, default: []].append(replica.bytes)
            }
        }
        // The median ignores the last report of a node that is down.
        return reports.mapValues { $0.sorted()[$0.count / 2] }
    }

    /// Whether a node that no longer serves a shard must repeat its last report of the shard's size. Without
    /// any report, the space that a moving shard uses would be given to the others.
    package func needsLastUsage(of shard: Namespace, from node: NodeID) -> Bool {
        guard shard.maxBytes > 0 else { return false }
        if shard.residence.destination != nil { return true }
        guard shard.isCarried else { return false }
        return shard.replica(on: node) != nil
            || !shard.replicas.contains { replica in
                capacity(of: replica.node)?.usage.contains { $0.group == shard.shardID } == true
            }
    }
}

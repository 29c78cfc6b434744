// The quotas of a sharded namespace. Each shard reports its usage to the root group, learns the totals from
// there, and enforces its share like that of a ``SizeLimit``.

package import Primitives

/// The usage of one quota by a shard.
package struct QuotaUsage: FieldCodable, Equatable {
    /// The hash of the prefix, which may be long.
    fileprivate var id: UInt64 = 0
    package fileprivate(set) var bytes: Int = 0
    /// The usage by all shards; 0 in a shard's report.
    fileprivate var totalBytes: Int = 0
    /// In a report, the further bytes that a refused write needs, and the quota into which they must fit.
    fileprivate var claim: Int = 0
    fileprivate var maxBytes: Int = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&bytes)
        try f.hidden(&totalBytes)
        try f.hidden(&claim)
        try f.hidden(&maxBytes)
    }
}

/// What a shard reports about the quotas that span shards.
package struct QuotaReport: FieldCodable, Equatable {
    private static let steps: Int = 64

    fileprivate var name: String = ""
    fileprivate var shard: ShardID = .first
    package fileprivate(set) var usage: [QuotaUsage] = []
    package init() {}

    /// Repeats the values of `old` that have hardly changed, so that few writes cause a report.
    package init(_ quotas: [Quota], of shard: Namespace, at time: WallTime, after old: QuotaReport?) {
        name = shard.name
        self.shard = shard.shardID
        usage = quotas.filter { $0.spansShards(of: shard.sharding) }.map { quota in
            var entry: QuotaUsage = QuotaUsage()
            entry.id = quota.id
            entry.bytes = quota.used
            entry.claim = quota.claim(at: time) - quota.used
            entry.maxBytes = entry.claim > 0 ? quota.maxBytes : 0
            guard let last = old?.usage.first(where: { $0.id == entry.id }), entry.claim + last.claim == 0
            else { return entry }
            let tolerance: Int = quota.maxBytes / shard.sharding.count / Self.steps
            return abs(entry.bytes - last.bytes) <= tolerance ? last : entry
        }
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&shard)
        try f.hidden(&usage)
    }
}

/// The usage of a namespace's quotas, added up over its shards.
package struct QuotaTotals {
    fileprivate var bytes: [UInt64: Int] = [:]
    /// By shard, the quotas in which its claim counts. If all claims did, they could lock each other out.
    fileprivate var granted: [String: Set<UInt64>] = [:]

    package init(of name: String, in root: Keyspace) {
        let reports: [QuotaReport] = root.shards(of: name).compactMap { root.quotaReport(of: $0) }
        for entry in reports.flatMap(\.usage) { bytes[entry.id, default: 0] += entry.bytes }
        for report in reports {
            for entry in report.usage
            where entry.claim > 0 && bytes[entry.id, default: 0] + entry.claim <= entry.maxBytes {
                bytes[entry.id, default: 0] += entry.claim
                granted[report.name, default: []].insert(entry.id)
            }
        }
    }
}

/// What a shard needs to compute its shares.
package struct QuotaShares: FieldCodable, Equatable {
    package fileprivate(set) var sharding: Sharding = Sharding()
    package fileprivate(set) var usage: [QuotaUsage] = []
    /// The root group's log index from which the usage was read.
    package var version: UInt64 = 0
    package init() {}

    /// Divides the quotas equally.
    package init(_ sharding: Sharding) { self.sharding = sharding }

    package init(_ sharding: Sharding, report: QuotaReport, totals: QuotaTotals) {
        self.sharding = sharding
        usage = report.usage.map { reported in
            var entry: QuotaUsage = QuotaUsage()
            let isGranted: Bool = totals.granted[report.name]?.contains(reported.id) == true
            entry.id = reported.id
            entry.bytes = reported.bytes + (isGranted ? reported.claim : 0)
            entry.totalBytes = totals.bytes[reported.id] ?? 0
            return entry
        }
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&sharding)
        try f.hidden(&usage)
        try f.hidden(&version)
    }

    fileprivate func share(of quota: Quota) -> Quota.Share {
        guard quota.spansShards(of: sharding) else {
            return Quota.Share(bytes: quota.maxBytes, otherShards: 0)
        }
        let id: UInt64 = quota.id
        let known: QuotaUsage = usage.first { $0.id == id } ?? QuotaUsage()
        let limit: SizeLimit = SizeLimit(
            maxBytes: quota.maxBytes, shardCount: sharding.count, shardBytes: known.bytes,
            totalBytes: known.totalBytes)
        return Quota.Share(
            bytes: min(limit.share, quota.maxBytes - limit.otherShards), otherShards: limit.otherShards)
    }
}

/// Stores the reports of the shards that one node leads, in the root group.
package struct ReportQuotaUsage: Action {
    package static let code: ActionCode = ActionCode(195, 1)
    package var reports: [QuotaReport] = []
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&reports) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        for report in reports where state.namespace(report.name)?.shardID == report.shard {
            state.coordination.set(RowKey(.quotaReport, report.name), report)
        }
        return Acknowledgement()
    }
}

/// Commits a shard's ``QuotaShares`` in its own store.
package struct SetQuotaShares: Action {
    package static let code: ActionCode = ActionCode(195, 2)
    package var shares: QuotaShares = QuotaShares()
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&shares) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the shard's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        guard shares.version >= state.quotaShares?.version ?? 0 else { return Acknowledgement() }
        state.coordination.set(RowKey(.quotaShares), shares)
        state.divideQuotas()
        return Acknowledgement()
    }
}

extension Quota {
    struct Share: Equatable {
        let bytes: Int
        /// The usage by the other shards, as last reported.
        let otherShards: Int
    }

    /// The usage that a write would have caused, which fits the quota but not the share.
    struct Refusal: Equatable {
        let bytes: Int
        let time: WallTime
    }

    private static let claimMilliseconds: Int64 = 5_000

    fileprivate var id: UInt64 { fnv1a(prefix.utf8) }

    fileprivate func spansShards(of sharding: Sharding) -> Bool {
        sharding.shard(of: KeyRange.prefix(Array(prefix.utf8))) == nil
    }

    /// A refused write counts for a while, so that the other shards leave room for its retry.
    fileprivate func claim(at time: WallTime) -> Int {
        guard let refusal, time.milliseconds - refusal.time.milliseconds < Self.claimMilliseconds else {
            return used
        }
        return max(used, refusal.bytes)
    }
}

extension Keyspace {
    package var quotaShares: QuotaShares? { coordination.value(RowKey(.quotaShares)) }

    package var quotasWithUsage: [Quota] { quotas }

    /// Whether a shard would apply its quotas as if it were the whole namespace.
    package var hasUndividedQuotas: Bool { rules.dividesQuotas && quotas.contains { $0.share == nil } }

    /// In the root group, returns a shard's last report.
    package func quotaReport(of shard: Namespace) -> QuotaReport? {
        let report: QuotaReport? = coordination.value(RowKey(.quotaReport, shard.name))
        return report?.shard == shard.shardID ? report : nil
    }

    mutating func divideQuotas() {
        let shares: QuotaShares? = quotaShares
        quotas = quotas.map { quota in
            var divided: Quota = quota
            divided.share = shares?.share(of: quota)
            return divided
        }
    }
}

package import Primitives

// Storage quotas on key prefixes. They are checked when a write is applied, against the usage at that log
// position, so all replicas reach the same decision.

/// A limit on the total size of the keys with a prefix and their values.
public struct Quota: Sendable, Equatable {
    /// The key prefix.
    public package(set) var prefix = "" { didSet { start = Array(prefix.utf8) } }
    /// The limit in bytes.
    public package(set) var maxBytes = 0
    /// The current usage in bytes. It is computed from the keys and not stored.
    public internal(set) var used = 0
    fileprivate var start: [UInt8] = []
    /// Set only in a shard.
    var share: Share?
    /// It is not stored, and affects no result.
    var refusal: Refusal?

    /// Creates an empty quota.
    public init() {}

    /// Returns whether this is the quota for `prefix`. Compares bytes, because Swift's `==` would treat
    /// Unicode-equivalent prefixes as equal.
    fileprivate func hasExactPrefix(_ prefix: String) -> Bool { start.elementsEqual(prefix.utf8) }

    fileprivate func covers(_ key: UnsafeRawBufferPointer) -> Bool {
        unsafe key.count >= start.count && key.prefix(start.count).elementsEqual(start)
    }
}

extension Quota: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("prefix", &prefix, .name.required)
        try f("max_bytes", &maxBytes, .number(0...1 << 50).required, "the storage limit in bytes")
    }
}

extension Limits {
    /// The maximum number of quotas. It is small because every write is checked against all quotas.
    package static let quotas = 100
}

/// Sets the quota of a prefix.
package struct PutQuota: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 11)
    package func usesReserve(in _: Keyspace) -> Bool { true }
    package var quota = Quota()
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try quota.fields(&f) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        let index = state.quotas.firstIndex { $0.hasExactPrefix(quota.prefix) }
        if let result = state.unchanged(
            quota.prefix, if: state.quota(quota.prefix)?.maxBytes == quota.maxBytes)
        {
            return result
        }
        guard index != nil || state.quotas.count < Limits.quotas else {
            throw .access(.tooMany(Limits.quotas))
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        if let index {
            state.quotas[index].maxBytes = quota.maxBytes
        } else {
            var new = quota
            new.used = state.bytes(under: quota.prefix)
            // Insert in prefix order, like the stored rows. A rejection names the first exceeded quota, so
            // all replicas must have the same order.
            let next = state.quotas.firstIndex { new.start.lexicographicallyPrecedes($0.start) }
            state.quotas.insert(new, at: next ?? state.quotas.count)
        }
        state.coordination.set(RowKey(.quota, quota.prefix), quota)
        state.divideQuotas()
        return AccessChange { ($0.name, $0.isNew) = (quota.prefix, index == nil) }
    }
}

/// Removes the quota of a prefix.
package struct DeleteQuota: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 12)
    package var prefix = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("prefix", &prefix) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        if state.quotas.contains(where: { $0.hasExactPrefix(prefix) }) {
            state.quotas.removeAll { $0.hasExactPrefix(prefix) }
            state.coordination.remove(RowKey(.quota, prefix))
            state.coordination.remove(OwnerLabel.row(.quota, prefix))
        }
        return AccessChange { $0.name = prefix }
    }
}

// MARK: - Usage

extension Keyspace {
    /// Returns quotas with their usage in prefix order, starting after `cursor`.
    package func quotas(after cursor: String?, limit: Int) -> [Quota] {
        let rows: [Quota] = coordination.resources(.quota, after: cursor, limit: limit)
        return rows.compactMap { row in quotas.first { $0.hasExactPrefix(row.prefix) } }
    }

    /// Loads the quotas from a checkpoint's rows and computes their usage. Returns false if the rows are
    /// malformed.
    mutating func recountQuotas() -> Bool {
        var (found, isValid): ([Quota], Bool) = ([], true)
        coordination.forEach(RowKey(.quota)) { key, bytes in
            var reader = ByteReader(bytes)
            guard let quota = try? Quota(reading: &reader), (try? reader.expectEnd()) != nil,
                key == RowKey(.quota, quota.prefix), found.count < Limits.quotas
            else {
                isValid = false
                return false
            }
            found.append(quota)
            return true
        }
        quotas = found
        for index in quotas.indices { quotas[index].used = bytes(under: quotas[index].prefix) }
        divideQuotas()
        return isValid
    }

    /// Returns the total size of the keys with this prefix and their values.
    fileprivate func bytes(under prefix: String) -> Int {
        var sum = 0
        _ = forEach(in: .prefix(Array(prefix.utf8)), withValues: false) { row in
            sum += row.key.count + row.valueCount
            return true
        }
        return sum
    }

    /// Adds `bytes`, which may be negative, to the usage of all quotas that cover the key.
    mutating func recordGrowth(of key: UnsafeRawBufferPointer, by bytes: Int) {
        for index in quotas.indices where unsafe quotas[index].covers(key) { quotas[index].used += bytes }
    }
}

// MARK: - Enforcement

extension Keyspace {
    /// The number of bytes that pending writes would add to each quota, and in total.
    private struct Growth {
        var added: [Int]
        var total: Int = 0
    }

    /// Returns the rejection if a limit would be exceeded. Writes that do not increase the usage are always
    /// allowed.
    private mutating func limitRejection(of growth: Growth) -> Rejection? {
        for (index, added) in growth.added.enumerated()
        where added > 0 && quotas[index].used + added > quotas[index].share?.bytes ?? quotas[index].maxBytes {
            let quota: Quota = quotas[index]
            let used: Int = quota.used + (quota.share?.otherShards ?? 0)
            guard used + added <= quota.maxBytes else {
                return .access(.overQuota(prefix: quota.prefix, maximum: quota.maxBytes, used: used))
            }
            quotas[index].refusal = Quota.Refusal(bytes: quota.used + added, time: lastTime)
            return .access(.overQuotaShare(prefix: quota.prefix, maximum: quota.maxBytes))
        }
        return sizeRejection(adding: growth.total)
    }

    /// Adds the growth from giving a key a value of `count` bytes, or from deleting it if `count` is nil.
    private func add(_ key: UnsafeRawBufferPointer, _ count: Int?, to growth: inout Growth) {
        let old: Int? = unsafe current.find(SearchKey(key))?._withUnsafeGuaranteedRef {
            $0.valueCount + $0.keyCount
        }
        let change: Int = (count.map { $0 + key.count } ?? 0) - (old ?? 0)
        growth.total += change + (count == nil ? 0 : Record.overhead) - (old == nil ? 0 : Record.overhead)
        for index in quotas.indices where unsafe quotas[index].covers(key) { growth.added[index] += change }
    }

    /// Returns the rejection if an operation would exceed a quota. Returns nil if it would not, or if the
    /// operation's precondition fails anyway. Transactions are not checked here, but later, once their branch
    /// is known.
    mutating func quotaRejection(of operation: borrowing OperationView) -> Rejection? {
        var growth = Growth(added: [Int](repeating: 0, count: quotas.count))
        switch unsafe operation {
        case .put(let put, let condition, _):
            if let condition, unsafe rejection(of: condition, for: put.key) != nil { return nil }
            unsafe add(put.key, put.value.count, to: &growth)
        case .leasedPut(let put, let condition, _, _):
            if let condition, unsafe rejection(of: condition, for: put.key) != nil { return nil }
            unsafe add(put.key, put.value.count, to: &growth)
        case .increment(let key, let by):
            guard case .success(let sum) = unsafe sum(of: key, by) else { return nil }
            unsafe add(key, "\(sum)".utf8.count, to: &growth)
        case .batch(let puts, let createOnly):
            for index in unsafe puts.indices {
                if createOnly, unsafe current.find(SearchKey(puts[index].key)) != nil { continue }
                unsafe add(puts[index].key, puts[index].value.count, to: &growth)
            }
        default: return nil
        }
        return limitRejection(of: growth)
    }

    /// Returns the rejection if the steps that a transaction will execute would exceed a quota. Assumes that
    /// no two steps change the same key.
    mutating func quotaRejection(of steps: [Transaction.Step]) -> Rejection? {
        var growth = Growth(added: [Int](repeating: 0, count: quotas.count))
        for step in steps {
            switch step {
            case .put(let key, let value, _), .leasedPut(let key, let value, _, _):
                unsafe key.withUnsafeBytes { unsafe add($0, value.count, to: &growth) }
            case .delete(let key, _): unsafe key.withUnsafeBytes { unsafe add($0, nil, to: &growth) }
            case .increment(let key, let by):
                unsafe key.withUnsafeBytes { key in
                    guard case .success(let sum) = unsafe sum(of: key, by) else { return }
                    unsafe add(key, "\(sum)".utf8.count, to: &growth)
                }
            // The space that a range deletion frees is not credited, because the range may be too large to
            // scan.
            case .deleteRange, .get, .list, .transaction, .acknowledge: break
            case .topic(let step): growth.total += step.storedBytes
            case .participant(let step): growth.total += step.growth(in: self)
            case .enqueue(_, let message):
                growth.total += message.body.count + RowFootprint.rowOverhead
                growth.total += message.traceparent?.utf8.count ?? 0
            }
        }
        return limitRejection(of: growth)
    }
}

extension Keyspace {
    package func quota(_ prefix: String) -> Quota? { quotas.first { $0.hasExactPrefix(prefix) } }
}

package import Primitives

// How much may be stored under a prefix. It is judged where a write is applied, by what is there at that
// moment: all replicas come to the same.

/// How many bytes the keys with a prefix, and their values, may take together.
public struct Quota: Sendable, Equatable {
    /// How the keys begin.
    public package(set) var prefix = "" { didSet { start = Array(prefix.utf8) } }
    /// So many at most.
    public package(set) var most = 0
    /// How many they take. It is counted from the keys, and stands in no row.
    public internal(set) var used = 0
    fileprivate var start: [UInt8] = []

    /// None.
    public init() {}

    /// Byte by byte: texts that Unicode holds for equal are different prefixes.
    fileprivate func isFor(_ prefix: String) -> Bool { start.elementsEqual(prefix.utf8) }

    fileprivate func covers(_ key: UnsafeRawBufferPointer) -> Bool {
        unsafe key.count >= start.count && key.prefix(start.count).elementsEqual(start)
    }
}

extension Quota: Fielded {
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("prefix", &prefix, .name.needed)
        try f("max_bytes", &most, .number(0...1 << 50).needed, "how much may be stored, in bytes")
    }
}

extension Limits {
    /// So many prefixes have quotas: each write looks at all of them.
    package static let quotas = 100
}

/// Says how much may be stored under a prefix.
package struct PutQuota: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 11), needsRoom = true
    package var quota = Quota()
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try quota.fields(&f) }

    package var permission: Need { Need(.admin, .auth) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> AccessChange {
        guard state.access.isFounded else { throw .access(.notFounded) }
        let place = state.quotas.firstIndex { $0.isFor(quota.prefix) }
        guard place != nil || state.quotas.count < Limits.quotas else {
            throw .access(.tooMany(Limits.quotas))
        }
        guard state.hasRoom else { throw .coordination(.full) }
        if let place {
            state.quotas[place].most = quota.most
        } else {
            var new = quota
            new.used = state.bytes(under: quota.prefix)
            // In the order of the rows, so that all replicas name the same one.
            let next = state.quotas.firstIndex { new.start.lexicographicallyPrecedes($0.start) }
            state.quotas.insert(new, at: next ?? state.quotas.count)
        }
        state.coordination.set(RowKey(.quota, quota.prefix), quota)
        return AccessChange { ($0.name, $0.isNew) = (quota.prefix, place == nil) }
    }
}

/// Lets as much be stored under a prefix as there is room.
package struct DeleteQuota: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 12)
    package var prefix = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f("prefix", &prefix) }

    package var permission: Need { Need(.admin, .auth) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> AccessChange {
        if state.quotas.contains(where: { $0.isFor(prefix) }) {
            state.quotas.removeAll { $0.isFor(prefix) }
            state.coordination.remove(RowKey(.quota, prefix))
        }
        return AccessChange { $0.name = prefix }
    }
}

// MARK: - What is used

extension Keyspace {
    /// Quotas in the order of their prefixes, from the one after `cursor` on, with what is used of them.
    package func quotas(after cursor: String?, limit: Int) -> [Quota] {
        let rows: [Quota] = coordination.things(.quota, after: cursor, limit: limit)
        return rows.compactMap { row in quotas.first { $0.isFor(row.prefix) } }
    }

    /// Reads the rows of a checkpoint and counts what is there; false if they make no sense.
    mutating func recountQuotas() -> Bool {
        var (found, isSound): ([Quota], Bool) = ([], true)
        coordination.forEach(RowKey(.quota)) { key, bytes in
            var reader = ByteReader(bytes)
            guard let quota = try? Quota(reading: &reader), (try? reader.expectEnd()) != nil,
                key == RowKey(.quota, quota.prefix), found.count < Limits.quotas
            else {
                isSound = false
                return false
            }
            found.append(quota)
            return true
        }
        quotas = found
        for place in quotas.indices { quotas[place].used = bytes(under: quotas[place].prefix) }
        return isSound
    }

    /// The bytes of the keys that begin like this, and of their values.
    fileprivate func bytes(under prefix: String) -> Int {
        var sum = 0
        _ = forEach(in: .prefix(Array(prefix.utf8)), withValues: false) { row in
            sum += row.key.count + row.valueCount
            return true
        }
        return sum
    }

    /// A key, or its value, takes so many bytes more, or fewer.
    mutating func noteGrowth(of key: UnsafeRawBufferPointer, by bytes: Int) {
        for place in quotas.indices where unsafe quotas[place].covers(key) { quotas[place].used += bytes }
    }
}

// MARK: - What may be added

extension Keyspace {
    /// What writes would add to each quota.
    private struct Growth {
        var added: [Int]

        /// Why that is too much; nil: it is not. Who makes less of what there is may always do so.
        func refusal(_ quotas: [Quota]) -> Refusal? {
            for (quota, added) in zip(quotas, added) where added > 0 && quota.used + added > quota.most {
                return .access(.overQuota(prefix: quota.prefix, most: quota.most, used: quota.used))
            }
            return nil
        }
    }

    /// Adds what the key takes more if it has a value of so many bytes, or none.
    private func add(_ key: UnsafeRawBufferPointer, _ count: Int?, to growth: inout Growth) {
        for place in quotas.indices where unsafe quotas[place].covers(key) {
            let old = unsafe current.find(Place(key))?._withUnsafeGuaranteedRef {
                $0.valueCount + $0.keyCount
            }
            growth.added[place] += (count.map { $0 + key.count } ?? 0) - (old ?? 0)
        }
    }

    /// Why an operation would store too much; nil: it would not, or its conditions do not hold. Transactions
    /// are looked at once it is known what they do.
    func overdraft(of operation: borrowing OperationView) -> Refusal? {
        var growth = Growth(added: [Int](repeating: 0, count: quotas.count))
        switch unsafe operation {
        case .put(let put, let condition, _):
            if let condition, unsafe refusal(of: condition, for: put.key) != nil { return nil }
            unsafe add(put.key, put.value.count, to: &growth)
        case .leasedPut(let put, let condition, _, _):
            if let condition, unsafe refusal(of: condition, for: put.key) != nil { return nil }
            unsafe add(put.key, put.value.count, to: &growth)
        case .increment(let key, let by):
            guard case .success(let sum) = unsafe sum(of: key, by) else { return nil }
            unsafe add(key, "\(sum)".utf8.count, to: &growth)
        case .batch(let puts, let createOnly):
            for place in unsafe puts.indices {
                if createOnly, unsafe current.find(Place(puts[place].key)) != nil { continue }
                unsafe add(puts[place].key, puts[place].value.count, to: &growth)
            }
        default: return nil
        }
        return growth.refusal(quotas)
    }

    /// Why the chosen steps of a transaction would store too much. None changes a key that another one does.
    func overdraft(of steps: [Transaction.Step]) -> Refusal? {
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
            // What a range frees is not set off: it may be long.
            case .deleteRange, .get, .list, .transaction, .enqueue, .acknowledge: break
            }
        }
        return growth.refusal(quotas)
    }
}

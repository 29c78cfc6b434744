package import Store

/// What an audit record says about a call beyond its path. It never contains values or secrets.
package struct AuditDetails: Sendable {
    /// Few records have the keys, and every record is copied several times.
    private enum Box: Sendable { indirect case keys(ChangedKeys) }

    /// The maximum number of names, and of ranges, in a record.
    package static let maxNames: Int = 20

    /// The keys and other resources that the request's body names.
    package private(set) var names: [[UInt8]] = []
    /// The ranges of more than one key that the call may delete.
    package private(set) var deletedRanges: [KeyRange] = []
    package private(set) var parameters: [(name: String, value: String)] = []
    /// Whether the call's condition did not hold, which its status may not show.
    package var conditionFailed: Bool = false
    /// Whether the call is known to have had no effect, which its status may not show.
    package var isUnchanged: Bool = false
    /// Whether ``names`` has the keys that the call may write.
    package var namesKeys: Bool = false
    package var access: [AuditedAccess] = []
    /// The revision of the call's change to keys; zero if it is unknown.
    package var revision: UInt64 = 0
    private var box: Box?

    package init() {}

    package mutating func setNames(_ all: [[UInt8]]) {
        names = all.count > Self.maxNames ? Array(all.prefix(Self.maxNames)) : all
    }

    package mutating func addDeletion(of range: KeyRange) {
        if range.onlyKey == nil, deletedRanges.count < Self.maxNames { deletedRanges.append(range) }
    }

    package mutating func setParameter(_ name: String, to value: String) {
        parameters.removeAll { $0.name == name }
        parameters.append((name, value))
    }

    /// Set from the call's outcome, unless ``names`` and ``deletedRanges`` are exactly what it has changed.
    package var changedKeys: ChangedKeys? {
        get { if case .keys(let keys)? = box { keys } else { nil } }
        set { box = newValue.map { .keys($0) } }
    }

    /// Whether the names are complete, and each belongs to one of the call's effective writes.
    package func namesExactly(writes: Int) -> Bool { writes == names.count && writes < Self.maxNames }

    /// Whether the call has changed a key that its body names, or may have.
    package func mayChange(_ key: [UInt8]) -> Bool {
        if let changedKeys { return changedKeys.mayContain(key) }
        return namesKeys && (names.count == Self.maxNames || names.contains(key))
            || deletedRanges.contains { $0.contains(key) }
    }

    /// The number of bytes that this value retains.
    package var byteCount: Int {
        var count: Int = changedKeys?.byteCount ?? 0
        for name in names { count += name.count }
        for range in deletedRanges { count += range.start.count + (range.end?.count ?? 0) }
        for parameter in parameters { count += parameter.value.utf8.count }
        for field in access { count += field.byteCount }
        return count
    }
}

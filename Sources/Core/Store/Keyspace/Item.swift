public import Primitives

/// One version of a key, as returned in a command's result. ``Row`` is the stored representation.
public struct Item: Sendable, Equatable {
    private enum Value: Equatable {
        case copied([UInt8])
        /// The value shares the store's memory. Many transactions may be applied at once, and copying the
        /// value for each could exhaust memory.
        case shared(Row)

        var bytes: [UInt8] {
            switch self {
            case .copied(let bytes): bytes
            case .shared(let row): row.value
            }
        }

        static func == (a: Value, b: Value) -> Bool { a.bytes == b.bytes }
    }

    private let storage: Value
    /// The key; never empty.
    public let key: [UInt8]
    /// The value.
    public var value: [UInt8] { storage.bytes }
    /// The size of the value.
    public let valueCount: Int
    /// The revision at which the key was last created.
    public let createRevision: Revision
    /// The revision that wrote this version.
    public let modRevision: Revision
    /// The number of writes since the key was created, starting at 1.
    public let version: UInt64
    /// The id of the lease that the key is attached to.
    public let lease: String?

    /// Creates an item.
    public init(
        key: [UInt8], value: [UInt8], createRevision: Revision, modRevision: Revision, version: UInt64,
        lease: String? = nil
    ) {
        self.key = key
        (storage, valueCount) = (.copied(value), value.count)
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.lease = lease
    }

    init(_ row: Row) {
        (key, storage, valueCount) = (row.key, .shared(row), row.valueCount)
        (createRevision, modRevision) = (row.createRevision, row.modRevision)
        (version, lease) = (row.version, row.lease)
    }
}

/// A half-open range of keys in lexicographic byte order.
public struct KeyRange: Sendable, Hashable {
    private enum End: Equatable {
        case unbounded
        /// The range has one key. Most do, so their upper bound is not stored.
        case afterStart
        case before([UInt8])
    }

    /// The inclusive lower bound.
    public let start: [UInt8]
    private let bound: End

    /// Creates a range. It is empty unless `end` is above `start`.
    public init(start: [UInt8], end: [UInt8]?) {
        self.start = start
        if let end {
            let isSingle: Bool = end.count == start.count + 1 && end.last == 0 && end.starts(with: start)
            bound = isSingle ? .afterStart : .before(end)
        } else {
            bound = .unbounded
        }
    }

    private init(only key: [UInt8]) {
        start = key
        bound = .afterStart
    }

    /// The exclusive upper bound, or nil if the range is unbounded.
    public var end: [UInt8]? {
        switch bound {
        case .unbounded: nil
        case .afterStart: start + [0]
        case .before(let end): end
        }
    }

    /// Every key.
    public static let all = KeyRange(start: [], end: nil)

    /// Every key that begins with `prefix`.
    public static func prefix(_ prefix: [UInt8]) -> KeyRange {
        KeyRange(start: prefix, end: successor(ofPrefix: prefix))
    }

    /// The range that contains only `key`.
    public static func only(_ key: [UInt8]) -> KeyRange { KeyRange(only: key) }

    package var isSingleKey: Bool { if case .afterStart = bound { true } else { false } }

    /// The range's key if it contains exactly one, and otherwise nil.
    public var onlyKey: [UInt8]? { isSingleKey ? start : nil }

    /// The size of both bounds.
    var byteCount: Int { start.count + (isSingleKey ? start.count + 1 : end?.count ?? 0) }

    /// Whether no key can be in the range.
    public var isEmpty: Bool { !isSingleKey && !ends(after: start) }

    /// Whether `key` is in the range.
    public func contains(_ key: some Sequence<UInt8>) -> Bool {
        switch bound {
        case .unbounded: !key.lexicographicallyPrecedes(start)
        case .afterStart: key.elementsEqual(start)
        case .before(let end): !key.lexicographicallyPrecedes(start) && key.lexicographicallyPrecedes(end)
        }
    }

    /// Whether `key` is below the lower bound.
    package func starts(after key: [UInt8]) -> Bool { Self.precedes(key, start) }

    /// Whether `key` is below the upper bound.
    package func ends(after key: [UInt8]) -> Bool {
        switch bound {
        case .unbounded: true
        case .afterStart: !Self.precedes(start, key)
        case .before(let end): Self.precedes(key, end)
        }
    }

    /// Hashes the bounds. An array would hash its bytes one by one.
    public func hash(into hasher: inout Hasher) {
        hasher.combine(start.count)
        unsafe start.withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
        if case .before(let end) = bound { unsafe end.withUnsafeBytes { unsafe hasher.combine(bytes: $0) } }
    }

    private static func precedes(_ key: [UInt8], _ other: [UInt8]) -> Bool {
        // Safe: the pointers do not escape.
        unsafe key.withUnsafeBytes { key in
            unsafe other.withUnsafeBytes { unsafe SearchKey.compare(key, $0) < 0 }
        }
    }

    /// Returns the first key above all keys with this prefix, or nil if every byte of the prefix is 255.
    static func successor(ofPrefix prefix: [UInt8]) -> [UInt8]? {
        var bound = prefix
        while let last = bound.popLast() {
            if last < 255 { return bound + [last + 1] }
        }
        return nil
    }
}

// Counters and identifiers have distinct types, so that a log index can't be confused with a revision, or a
// term with a node ID.

/// A typed unsigned counter: ordered, hashable, and comparable only with its own type.
public protocol Counter: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The numeric value.
    var rawValue: UInt64 { get }
    /// Creates a counter from its numeric value.
    init(_ rawValue: UInt64)
}

extension Counter {
    /// The initial value.
    public static var zero: Self { Self(0) }
    /// The next value. Traps at 2^64 - 1.
    public var next: Self { Self(rawValue + 1) }
    /// The previous value. Traps at zero.
    public var previous: Self { Self(rawValue - 1) }
    /// The number in decimal.
    public var description: String { String(rawValue) }

    /// Orders by number.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    /// Adds `steps`. Traps on overflow.
    public static func + (a: Self, steps: UInt64) -> Self { Self(a.rawValue + steps) }
    /// Subtracts `steps`. Traps below zero.
    public static func - (a: Self, steps: UInt64) -> Self { Self(a.rawValue - steps) }
    /// Returns the distance from `b` to `a`. Traps if `a` is less than `b`.
    public static func - (a: Self, b: Self) -> UInt64 { a.rawValue - b.rawValue }
}

/// Identifies a node of the cluster. IDs are never reused.
public struct NodeID: Counter {
    /// The numeric value. Zero means no node.
    public let rawValue: UInt64
    /// Creates a node ID.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// A Raft term (Raft thesis, section 3.3): the logical clock of leadership.
public struct Term: Counter {
    /// The numeric value. It is zero before the first election.
    public let rawValue: UInt64
    /// Creates a term.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// The index of an entry in the replicated log. The first entry is at 1.
public struct LogIndex: Counter {
    /// The numeric value. Zero precedes the first entry.
    public let rawValue: UInt64
    /// Creates a log index.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// The store's version. Each command that changes something increments it.
public struct Revision: Counter {
    /// The numeric value. An empty store is at 1, as in etcd, so that 0 can mean "none".
    public let rawValue: UInt64
    /// Creates a revision.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// Identifies a Raft group.
public struct GroupID: Counter {
    /// The numeric value.
    public let rawValue: UInt64
    /// Creates a group ID.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// The root group, which all members belong to.
    public static let first = GroupID(1)
}

/// Identifies a shard for as long as it exists. A shard that began in a group of its own has that group's ID.
public typealias ShardID = GroupID

/// Identifies a cluster, so that nodes, files and messages from another cluster are rejected.
public struct ClusterID: Counter {
    /// The numeric value.
    public let rawValue: UInt64
    /// Creates a cluster ID.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// Sixteen hexadecimal digits.
    public var description: String { hexadecimal(rawValue, digits: 16) }
}

/// The cluster's random identity, chosen anew at each bootstrap or restore.
///
/// A ``ClusterID`` is derived from names, so two unrelated logs can share it. They never share a history ID.
public struct HistoryID: Counter {
    /// The numeric value.
    public let rawValue: UInt64
    /// Creates a history ID (a cluster's random identity) from its numeric value.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// Sixteen hexadecimal digits.
    public var description: String { hexadecimal(rawValue, digits: 16) }
}

/// Identifies a client request, so that its outcome can be reported and a retry recognised.
public struct RequestID: Hashable, Sendable, CustomStringConvertible {
    /// Milliseconds since 1970 in the upper 48 bits, then 16 bits chosen by the node.
    public let high: UInt64
    /// Node-specific bits and a counter, which make the ID unique.
    public let low: UInt64
    /// Creates an ID from its halves.
    public init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
    /// The request ID of entries that no client requested.
    public static let none = RequestID(high: 0, low: 0)

    /// Reads 26 characters of Crockford's base 32, in either case; nil for anything else.
    public init?(_ text: some StringProtocol) {
        guard text.utf8.count == 26 else { return nil }
        var (high, low): (UInt64, UInt64) = (0, 0)
        for (index, byte) in text.utf8.enumerated() {
            let upper = byte >= UInt8(ascii: "a") && byte <= UInt8(ascii: "z") ? byte - 32 : byte
            guard let digit = Self.alphabet.firstIndex(of: upper), index > 0 || digit < 8 else { return nil }
            high = high << 5 | low >> 59
            low = low << 5 | UInt64(digit)
        }
        self.init(high: high, low: low)
    }

    private static let alphabet = Array("0123456789ABCDEFGHJKMNPQRSTVWXYZ".utf8)

    /// 26 characters of Crockford's base 32, as in the ULID specification.
    public var description: String {
        let alphabet = Self.alphabet
        // Safe: all 26 bytes are initialized.
        return unsafe String(unsafeUninitializedCapacity: 26) { digits in
            var (upper, lower) = (high, low)
            for index in 0..<26 {
                unsafe digits[25 - index] = alphabet[Int(lower & 31)]
                lower = lower >> 5 | upper << 59
                upper >>= 5
            }
            return 26
        }
    }
}

/// `number` in lower-case hexadecimal with leading zeros.
public func hexadecimal(_ number: UInt64, digits: Int) -> String {
    let text = String(number, radix: 16)
    return String(repeating: "0", count: max(0, digits - text.utf8.count)) + text
}

/// Returns the 64-bit FNV-1a hash, which is stable and suits identifiers. Do not use it for untrusted data.
public func fnv1a(_ bytes: some Sequence<UInt8>, seed: UInt64 = 0xcbf2_9ce4_8422_2325) -> UInt64 {
    var hash = seed
    for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01b3 }
    return hash
}

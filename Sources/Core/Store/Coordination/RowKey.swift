import Primitives

/// The key of a row: the kind, followed by zero-terminated names and big-endian numbers.
///
/// A command builds dozens of keys, so short ones are stored inline, without an allocation.
public struct RowKey: Hashable, Sendable {
    private static var inlineCapacity: Int { 40 }

    /// The bytes of a short key, padded with zeros.
    private var inline: (UInt64, UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0, 0)
    /// The bytes of a long key.
    private var allocated: [UInt8]?
    private(set) var count: Int = 0

    /// Creates the prefix that all rows of a kind share.
    public init(_ kind: RowKind) { (inline.0, count) = (UInt64(kind.rawValue).littleEndian, 1) }

    /// Creates a key from its raw bytes.
    init(bytes: [UInt8]) { unsafe bytes.withUnsafeBytes { unsafe append(contentsOf: $0) } }

    init(of record: Record) { unsafe append(contentsOf: record.key) }

    /// Creates a key from a name, which must not contain zero bytes.
    public init(_ kind: RowKind, _ name: String) {
        self.init(kind)
        var name: String = name
        name.withUTF8 { unsafe append(contentsOf: UnsafeRawBufferPointer($0)) }
        unsafe Swift.withUnsafeBytes(of: UInt8.zero) { unsafe append(contentsOf: $0) }
    }

    /// Creates a key from a number.
    public init(_ kind: RowKind, _ number: UInt64) {
        self.init(kind)
        append(number)
    }

    /// Creates a key from a name and a number.
    public init(_ kind: RowKind, _ name: String, _ number: UInt64) {
        self.init(kind, name)
        append(number)
    }

    /// Creates a key from a name and trailing bytes.
    public init(_ kind: RowKind, _ name: String, _ rest: some Sequence<UInt8>) {
        self.init(kind, name)
        unsafe Array(rest).withUnsafeBytes { unsafe append(contentsOf: $0) }
    }

    /// Creates the key of the row for a request that waits or holds something.
    init(_ request: RequestID) {
        self.init(.request, request.high)
        append(request.low)
    }

    /// Appends a number in big-endian order, so that rows sort by it.
    public mutating func append(_ number: UInt64) {
        unsafe Swift.withUnsafeBytes(of: number.bigEndian) { unsafe append(contentsOf: $0) }
    }

    @inline(__always) private mutating func append(contentsOf more: UnsafeRawBufferPointer) {
        let offset: Int = count
        guard offset + more.count <= Self.inlineCapacity else { return unsafe appendAllocated(more) }
        // Safe: the guard keeps the copy within `inline`.
        unsafe withUnsafeMutableBytes(of: &inline) {
            unsafe UnsafeMutableRawBufferPointer(rebasing: $0[offset...]).copyMemory(from: more)
        }
        count += more.count
    }

    private mutating func appendAllocated(_ more: UnsafeRawBufferPointer) {
        var all: [UInt8] = allocated.take() ?? []
        if all.isEmpty {
            all.reserveCapacity(count + more.count + 17)
            unsafe withUnsafeBytes { unsafe all.append(contentsOf: $0) }
        }
        unsafe all.append(contentsOf: more)
        (inline, count, allocated) = ((0, 0, 0, 0, 0), all.count, all)
    }

    /// Calls `body` with the key's bytes. The pointer must not escape.
    @inline(__always) func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        if let allocated { return unsafe allocated.withUnsafeBytes(body) }
        return unsafe Swift.withUnsafeBytes(of: inline) {
            unsafe body(UnsafeRawBufferPointer(rebasing: $0[..<count]))
        }
    }

    /// A copy of the bytes by which rows are ordered.
    public var bytes: [UInt8] { unsafe allocated ?? withUnsafeBytes { unsafe [UInt8]($0) } }

    var kind: RowKind {
        guard let kind = unsafe withUnsafeBytes({ unsafe $0.first }).flatMap(RowKind.init) else {
            preconditionFailure("the row key does not start with a known row kind: \(bytes)")
        }
        return kind
    }

    /// Returns the number in the eight bytes before offset `end`.
    func number(endingAt end: Int) -> UInt64 {
        precondition((0...count).contains(end))
        return unsafe withUnsafeBytes { unsafe $0[max(0, end - 8)..<end].reduce(0) { $0 << 8 | UInt64($1) } }
    }

    /// The number in the last eight bytes.
    var lastNumber: UInt64 { number(endingAt: count) }

    /// Compares the bytes.
    public static func == (a: RowKey, b: RowKey) -> Bool {
        a.count == b.count && a.inline == b.inline && a.allocated == b.allocated
    }

    /// Hashes the bytes.
    public func hash(into hasher: inout Hasher) {
        unsafe withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    }
}

extension RowKey: CustomStringConvertible {
    /// The bytes, for error messages.
    public var description: String { "RowKey(bytes: \(bytes))" }
}

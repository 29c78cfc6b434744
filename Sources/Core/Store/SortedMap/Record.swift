public import Primitives

// Records make up most of a node's memory, so each is a single allocation: a 32-byte header, the key, then
// the value.

/// An immutable version of a key, or the tombstone of a deletion.
///
/// A `ManagedBuffer` cannot be `Sendable`, so properties that hold a record use `nonisolated(unsafe)`. That
/// is safe because a record is never written after it is created.
final class Record: ManagedBuffer<Record.Header, UInt8> {
    struct Header {
        let createRevision, modRevision: UInt64
        /// Zero for a tombstone.
        let version: UInt64
        /// The value's length in the lower 25 bits, and the lease id's length in the rest.
        let counts: UInt32
        let keyCount: UInt16
        /// The length of the value's content type.
        let typeCount: UInt8
        let eventSlot: UInt8

        var valueCount: Int { Int(counts & 0x1ff_ffff) }
        var leaseCount: Int { Int(counts >> 25) }
    }

    /// The number of bytes in a record's allocation before the key: the Swift object header and `Header`.
    static let headerSize = 48

    /// The overhead of a record besides its data: object header, record header, allocator and map slot.
    static let overhead = 72

    /// Copies the key, value, lease id and content type into a new record. All must be within the format's
    /// limits. The result is retained, and the caller owns that reference.
    static func make(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, createRevision: Revision,
        modRevision: Revision, version: UInt64, lease: UnsafeRawBufferPointer? = nil,
        type: UnsafeRawBufferPointer? = nil, eventSlot: UInt8 = 0
    ) -> Unmanaged<Record> {
        let leaseCount = unsafe lease?.count ?? 0
        let typeCount = unsafe type?.count ?? 0
        precondition(
            key.count <= Limits.keyBytes && value.count <= Limits.valueBytes
                && leaseCount <= Limits.leaseIDBytes && typeCount <= Limits.contentTypeBytes)
        let count = key.count + value.count + leaseCount + typeCount
        let buffer = Record.create(minimumCapacity: count) { _ in
            Header(
                createRevision: createRevision.rawValue, modRevision: modRevision.rawValue, version: version,
                counts: UInt32(leaseCount) << 25 | UInt32(value.count), keyCount: UInt16(key.count),
                typeCount: UInt8(typeCount), eventSlot: eventSlot)
        }
        unsafe buffer.withUnsafeMutablePointerToElements { bytes in
            let bytes = UnsafeMutableRawPointer(bytes)
            if let start = key.baseAddress { unsafe bytes.copyMemory(from: start, byteCount: key.count) }
            if let start = value.baseAddress {
                unsafe (bytes + key.count).copyMemory(from: start, byteCount: value.count)
            }
            if let start = unsafe lease?.baseAddress {
                unsafe (bytes + key.count + value.count).copyMemory(from: start, byteCount: leaseCount)
            }
            if let start = unsafe type?.baseAddress {
                unsafe (bytes + (count - typeCount)).copyMemory(from: start, byteCount: typeCount)
            }
        }
        return unsafe Unmanaged.fromOpaque(Unmanaged.passRetained(buffer).toOpaque())
    }

    /// Creates a tombstone. `cause` is the id of the lease whose end deleted the key, if any.
    static func tombstone(
        key: UnsafeRawBufferPointer, modRevision: Revision, cause: UnsafeRawBufferPointer? = nil
    ) -> Unmanaged<Record> {
        unsafe make(
            key: key, value: UnsafeRawBufferPointer(start: nil, count: 0), createRevision: .zero,
            modRevision: modRevision, version: 0, lease: cause)
    }

    /// The record's `header`, read without the exclusivity checks of a class property. That is safe because
    /// the header is immutable.
    @inline(__always) private var uncheckedHeader: Header {
        unsafe withUnsafeMutablePointerToHeader { unsafe $0.pointee }
    }

    var createRevision: Revision { Revision(uncheckedHeader.createRevision) }
    var modRevision: Revision { Revision(uncheckedHeader.modRevision) }
    var version: UInt64 { uncheckedHeader.version }
    var keyCount: Int { Int(uncheckedHeader.keyCount) }
    var valueCount: Int { uncheckedHeader.valueCount }
    var leaseCount: Int { uncheckedHeader.leaseCount }
    var typeCount: Int { Int(uncheckedHeader.typeCount) }
    /// Where the record's event probably is within its chunk of the ``EventLog``. Only a hint.
    var eventSlot: UInt8 { uncheckedHeader.eventSlot }
    var isTombstone: Bool { version == 0 }
    /// The approximate memory that the record uses.
    var cost: Int { keyCount + valueCount + leaseCount + typeCount + Record.overhead }

    /// The key's bytes, valid while the record is alive.
    var key: UnsafeRawBufferPointer {
        unsafe withUnsafeMutablePointers { header, bytes in
            unsafe UnsafeRawBufferPointer(start: bytes, count: Int(header.pointee.keyCount))
        }
    }

    /// The value's bytes, valid while the record is alive.
    var value: UnsafeRawBufferPointer {
        unsafe withUnsafeMutablePointers { header, bytes in
            unsafe UnsafeRawBufferPointer(
                start: bytes + Int(header.pointee.keyCount), count: header.pointee.valueCount)
        }
    }

    /// The id of the key's lease or, for a tombstone, of the lease that deleted the key. Empty if there is
    /// none. Valid while the record is alive.
    var lease: UnsafeRawBufferPointer {
        unsafe withUnsafeMutablePointers { header, bytes in
            unsafe UnsafeRawBufferPointer(
                start: bytes + Int(header.pointee.keyCount) + header.pointee.valueCount,
                count: header.pointee.leaseCount)
        }
    }

    /// The value's content type or ``KeyAttributes``, or empty. Valid while the record is alive.
    var type: UnsafeRawBufferPointer {
        unsafe withUnsafeMutablePointers { header, bytes in
            let counts = unsafe header.pointee
            let start = Int(counts.keyCount) + counts.valueCount + counts.leaseCount
            return unsafe UnsafeRawBufferPointer(start: bytes + start, count: Int(counts.typeCount))
        }
    }
}

/// Orders records by key. A map holds one record per key.
enum ByKey: SortOrder {
    static func searchKey(of record: Record) -> SearchKey { unsafe SearchKey(record.key) }
}

/// An immutable version of a key. It shares the store's memory, so it is cheap to copy.
///
/// A row stays valid, and keeps that memory allocated, even after the store has dropped the version.
public struct Row: Sendable {
    /// `nonisolated(unsafe)` is safe because the record is immutable.
    nonisolated(unsafe) let record: Record

    init(_ record: Record) { unsafe self.record = record }

    /// Creates a row from an unretained record, which must currently be alive.
    init(_ record: Unmanaged<Record>) { unsafe self.record = unsafe record.takeUnretainedValue() }

    /// The key's length in bytes.
    public var keyCount: Int { unsafe record.keyCount }
    /// The value's length in bytes.
    public var valueCount: Int { unsafe record.valueCount }
    /// A copy of the key.
    public var key: [UInt8] { unsafe withKey { unsafe [UInt8]($0) } }
    /// A copy of the value.
    public var value: [UInt8] { unsafe withValue { unsafe [UInt8]($0) } }
    /// The revision at which the key was last created.
    public var createRevision: Revision { unsafe record.createRevision }
    /// The revision that wrote this version.
    public var modRevision: Revision { unsafe record.modRevision }
    /// The number of writes since the key was created, or zero for a tombstone.
    public var version: UInt64 { unsafe record.version }

    /// The id of the key's lease or, for a tombstone, of the lease that deleted the key.
    public var lease: String? {
        unsafe Unmanaged.passUnretained(record)._withUnsafeGuaranteedRef { record in
            record.leaseCount == 0 ? nil : unsafe String(decoding: record.lease, as: UTF8.self)
        }
    }

    /// The value's content type, if any.
    public var type: String? {
        unsafe Unmanaged.passUnretained(record)._withUnsafeGuaranteedRef { record in
            guard let first = unsafe record.type.first, first != KeyAttributes.marker else { return nil }
            return unsafe String(decoding: record.type, as: UTF8.self)
        }
    }

    /// This key version as an ``Item``.
    public var item: Item { Item(self) }

    /// Appends the key to `output`.
    public func appendKey(to output: inout [UInt8]) {
        unsafe withKey { unsafe output.append(contentsOf: $0) }
    }
    /// Appends the value to `output`.
    public func appendValue(to output: inout [UInt8]) {
        unsafe withValue { unsafe output.append(contentsOf: $0) }
    }

    /// Calls `body` with the key's bytes. The pointer must not escape.
    public func withKey<Result>(_ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
        // Access the record without retaining it, because reference counting would cost more than the rest of
        // a scan.
        try unsafe Unmanaged.passUnretained(record)._withUnsafeGuaranteedRef { try unsafe body($0.key) }
    }
    /// Calls `body` with the value's bytes. The pointer must not escape.
    public func withValue<Result>(_ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
        try unsafe Unmanaged.passUnretained(record)._withUnsafeGuaranteedRef { try unsafe body($0.value) }
    }
}

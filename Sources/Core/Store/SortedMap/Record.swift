public import Primitives

// Records make up most of a node's memory, so each is a single allocation: a 16-byte header, a `Lineage`
// unless it is the key's first version, the key, then the value.

/// An immutable version of a key, or the tombstone of a deletion.
///
/// A `ManagedBuffer` cannot be `Sendable`, so properties that hold a record use `nonisolated(unsafe)`. That
/// is safe because a record is never written after it is created.
final class Record: ManagedBuffer<Record.Header, UInt8> {
    struct Header {
        let modRevision: UInt64
        /// The value's length in the lower 25 bits, and the lease id's length in the rest.
        let counts: UInt32
        let keyCount: UInt16
        /// The length of the value's content type in the lower 7 bits, and whether a ``Lineage`` follows.
        let typeAndFlag: UInt8
        let eventSlot: UInt8

        var valueCount: Int { Int(counts & 0x1ff_ffff) }
        var leaseCount: Int { Int(counts >> 25) }
        var typeCount: Int { Int(typeAndFlag & 0x7f) }
        var keyOffset: Int { Int(typeAndFlag >> 7) &* MemoryLayout<Lineage>.size }
    }

    /// The fields that a key's first version implies.
    private struct Lineage: BitwiseCopyable {
        let createRevision: UInt64
        /// Zero for a tombstone.
        let version: UInt64
    }

    /// The most bytes in a record's allocation before the key: the object header, `Header` and `Lineage`.
    static let headerSize = 48

    /// The overhead of a record besides its data: object header, record header, allocator and map slot. It
    /// is an estimate on which compaction depends, so it must not change with the layout.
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
        let isFirst = version == 1 && createRevision == modRevision
        let header = Header(
            modRevision: modRevision.rawValue, counts: UInt32(leaseCount) << 25 | UInt32(value.count),
            keyCount: UInt16(key.count), typeAndFlag: UInt8(Int8(typeCount)) | (isFirst ? 0 : 0x80),
            eventSlot: eventSlot)
        let buffer = Record.create(minimumCapacity: header.keyOffset + count) { _ in header }
        unsafe buffer.withUnsafeMutablePointerToElements { elements in
            if !isFirst {
                unsafe UnsafeMutableRawPointer(elements).storeBytes(
                    of: Lineage(createRevision: createRevision.rawValue, version: version), as: Lineage.self)
            }
            let bytes = unsafe UnsafeMutableRawPointer(elements + header.keyOffset)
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

    /// The record's `header`, read without the exclusivity checks of debug builds. That is safe because
    /// the header is immutable.
    @inline(__always) private var uncheckedHeader: Header {
        unsafe withUnsafeMutablePointerToHeader { unsafe $0.pointee }
    }

    @inline(__always) private var lineage: Lineage {
        let header: Header = uncheckedHeader
        guard header.keyOffset > 0 else { return Lineage(createRevision: header.modRevision, version: 1) }
        return unsafe withUnsafeMutablePointerToElements {
            unsafe UnsafeRawPointer($0).loadUnaligned(as: Lineage.self)
        }
    }

    /// Returns the bytes at an offset from the start of the key.
    @inline(__always) private func bytes(at offset: Int, count: Int) -> UnsafeRawBufferPointer {
        unsafe withUnsafeMutablePointers { header, elements in
            unsafe UnsafeRawBufferPointer(start: elements + header.pointee.keyOffset + offset, count: count)
        }
    }

    var createRevision: Revision { Revision(lineage.createRevision) }
    var modRevision: Revision { Revision(uncheckedHeader.modRevision) }
    var version: UInt64 { lineage.version }
    var keyCount: Int { Int(uncheckedHeader.keyCount) }
    var valueCount: Int { uncheckedHeader.valueCount }
    var leaseCount: Int { uncheckedHeader.leaseCount }
    var typeCount: Int { uncheckedHeader.typeCount }
    /// Where the record's event probably is within its chunk of the ``EventLog``. Only a hint.
    var eventSlot: UInt8 { uncheckedHeader.eventSlot }
    var isTombstone: Bool { version == 0 }
    /// The approximate memory that the record uses.
    var cost: Int { keyCount + valueCount + leaseCount + typeCount + Record.overhead }

    /// The key's bytes, valid while the record is alive.
    var key: UnsafeRawBufferPointer { unsafe bytes(at: 0, count: keyCount) }

    /// The value's bytes, valid while the record is alive.
    var value: UnsafeRawBufferPointer { unsafe bytes(at: keyCount, count: valueCount) }

    /// The id of the key's lease or, for a tombstone, of the lease that deleted the key. Empty if there is
    /// none. Valid while the record is alive.
    var lease: UnsafeRawBufferPointer { unsafe bytes(at: keyCount + valueCount, count: leaseCount) }

    /// The value's content type or ``KeyAttributes``, or empty. Valid while the record is alive.
    var type: UnsafeRawBufferPointer {
        unsafe bytes(at: keyCount + valueCount + leaseCount, count: typeCount)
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

    /// A row's fields, without copies. The pointers are valid while the row is alive.
    @unsafe package struct Fields {
        package let key, value: UnsafeBufferPointer<UInt8>
        package let createRevision, modRevision: Revision
        package let version: UInt64
        package let hasMetadata: Bool
    }

    /// All fields in one call, for code that renders many rows.
    package var fields: Fields {
        unsafe Unmanaged.passUnretained(record)._withUnsafeGuaranteedRef {
            unsafe Fields(
                key: $0.key.assumingMemoryBound(to: UInt8.self),
                value: $0.value.assumingMemoryBound(to: UInt8.self), createRevision: $0.createRevision,
                modRevision: $0.modRevision, version: $0.version,
                hasMetadata: $0.leaseCount > 0 || $0.typeCount > 0)
        }
    }

    /// Whether both rows refer to one stored version. Unlike `==`, it does not read their contents.
    package func isIdentical(to other: Row) -> Bool { unsafe record === other.record }

    /// Starts loading the row into the CPU cache.
    package func prefetch() {
        unsafe Prefetch.request(
            Unmanaged.passUnretained(record).toOpaque(),
            lines: Prefetch.lines(Record.headerSize + keyCount + valueCount))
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

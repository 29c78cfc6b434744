// Little-endian integers, LEB128 varints and length-prefixed bytes, from which all our binary formats are
// built.

/// Appends numbers and bytes to a buffer.
public struct ByteWriter: Sendable {
    /// The bytes written so far.
    public private(set) var bytes: [UInt8]

    /// Creates a writer with `capacity` bytes reserved.
    public init(capacity: Int = 0) {
        bytes = []
        bytes.reserveCapacity(capacity)
    }

    /// Creates a writer that appends to `bytes`.
    public init(continuing bytes: consuming [UInt8]) { self.bytes = bytes }

    /// Returns the buffer and leaves the writer empty.
    public mutating func take() -> [UInt8] {
        defer { bytes = [] }
        return bytes
    }

    /// Empties the buffer but keeps its storage.
    public mutating func clear() { bytes.removeAll(keepingCapacity: true) }

    /// The number of bytes written.
    public var count: Int { bytes.count }

    /// Writes one byte.
    public mutating func byte(_ value: UInt8) { bytes.append(value) }

    /// Writes a fixed-width little-endian integer.
    @inlinable @inline(__always) public mutating func fixed<Number: FixedWidthInteger>(_ value: Number) {
        write(atMost: MemoryLayout<Number>.size) { $0.fixed(value) }
    }

    /// Writes several short values for the cost of one.
    @inlinable @inline(__always) public mutating func write(
        atMost limit: Int, _ build: (inout ByteBuilder) -> Void
    ) {
        unsafe ByteBuilder.build(atMost: limit, build) { unsafe append($0) }
    }

    @usableFromInline mutating func append(_ buffer: UnsafeBufferPointer<UInt8>) {
        unsafe bytes.append(contentsOf: buffer)
    }

    /// Writes an unsigned LEB128 varint: seven bits per byte, least significant first, with the top bit set
    /// if more follow.
    public mutating func varint(_ value: UInt64) {
        if value < 128 { return bytes.append(UInt8(value)) }
        write(atMost: ByteBuilder.maxVarintCount) { $0.varint(value) }
    }

    /// Writes a typed counter, such as a term or log index, as a varint.
    public mutating func counter(_ value: some Counter) { varint(value.rawValue) }

    /// Writes a signed integer in zigzag encoding, so that small magnitudes stay short.
    public mutating func signed(_ value: Int64) {
        varint(UInt64(bitPattern: value << 1 ^ value >> 63))
    }

    /// Writes a Boolean as one byte.
    public mutating func bool(_ value: Bool) { bytes.append(value ? 1 : 0) }

    /// Writes bytes without a length prefix.
    public mutating func raw(_ value: some Collection<UInt8>) { bytes.append(contentsOf: value) }

    /// Writes length-prefixed bytes.
    public mutating func sized(_ value: some Collection<UInt8>) {
        varint(UInt64(value.count))
        bytes.append(contentsOf: value)
    }

    /// Writes length-prefixed UTF-8.
    public mutating func string(_ value: String) { sized(value.utf8) }

    /// Overwrites bytes that were written before, for lengths and checksums known only afterwards.
    public mutating func overwrite<Number: FixedWidthInteger>(at offset: Int, with value: Number) {
        unsafe withUnsafeBytes(of: value.littleEndian) { source in
            for index in 0..<source.count { unsafe bytes[offset + index] = source[index] }
        }
    }
}

/// A decoding error.
public enum ByteReaderError: Error, Equatable, Sendable {
    /// The bytes end before the value does.
    case truncated
    /// The encoding is invalid or not canonical.
    case malformed
}

/// Reads the output of a ``ByteWriter`` and rejects anything else. It never traps on untrusted input.
public struct ByteReader: Sendable {
    private let bytes: ArraySlice<UInt8>
    private var position: Int

    /// The unread bytes.
    public var rest: ArraySlice<UInt8> { bytes[position...] }

    /// Reads from the beginning of `bytes`.
    public init(_ bytes: [UInt8]) { self.init(bytes[...]) }
    /// Reads from the beginning of `bytes`.
    public init(_ bytes: ArraySlice<UInt8>) { (self.bytes, position) = (bytes, bytes.startIndex) }

    /// Whether everything was read.
    public var isAtEnd: Bool { position == bytes.endIndex }

    /// Reads one byte.
    public mutating func byte() throws(ByteReaderError) -> UInt8 {
        guard !isAtEnd else { throw .truncated }
        position += 1
        return bytes[position - 1]
    }

    /// Reads a fixed-width integer of up to 64 bits.
    public mutating func fixed<Number: FixedWidthInteger>(
        _: Number.Type = Number.self
    ) throws(ByteReaderError) -> Number {
        Number(truncatingIfNeeded: try littleEndian(Number.bitWidth / 8))
    }

    /// Reads a little-endian integer of `size` bytes, at most eight. It is not generic for speed: the
    /// compiler specializes only short generic functions across modules.
    public mutating func littleEndian(_ size: Int) throws(ByteReaderError) -> UInt64 {
        guard bytes.endIndex - position >= size else { throw .truncated }
        let offset: Int = position - bytes.startIndex
        // Safe: the guard has checked the bounds.
        let value: UInt64 = unsafe bytes.withUnsafeBytes {
            if size == MemoryLayout<UInt64>.size {
                return unsafe $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian
            }
            var value: UInt64 = 0
            for index in 0..<size { value |= unsafe UInt64($0[offset &+ index]) &<< (8 &* index) }
            return value
        }
        position += size
        return value
    }

    /// Reads a varint. Rejects overlong encodings and values beyond 64 bits.
    public mutating func varint() throws(ByteReaderError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        var index = position
        while index < bytes.endIndex {
            let byte = bytes[index]
            index += 1
            if shift == 63 && byte > 1 { throw .malformed }
            value |= UInt64(byte & 127) << shift
            if byte < 128 {
                if byte == 0 && shift > 0 { throw .malformed }
                position = index
                return value
            }
            shift += 7
            if shift > 63 { throw .malformed }
        }
        throw .truncated
    }

    /// Reads a varint that fits an `Int`.
    public mutating func count() throws(ByteReaderError) -> Int {
        guard let value = Int(exactly: try varint()) else { throw .malformed }
        return value
    }

    /// Reads a typed counter, such as a term or log index, from a varint.
    public mutating func counter<Value: Counter>(_: Value.Type = Value.self) throws(ByteReaderError) -> Value
    {
        Value(try varint())
    }

    /// Reads a zigzag-encoded signed integer.
    public mutating func signed() throws(ByteReaderError) -> Int64 {
        let coded = try varint()
        return Int64(bitPattern: coded >> 1) ^ -Int64(bitPattern: coded & 1)
    }

    /// Reads a Boolean. Rejects any byte other than 0 and 1.
    public mutating func bool() throws(ByteReaderError) -> Bool {
        switch try byte() {
        case 0: return false
        case 1: return true
        default: throw .malformed
        }
    }

    /// Reads `count` bytes without copying.
    public mutating func raw(_ count: Int) throws(ByteReaderError) -> ArraySlice<UInt8> {
        guard count >= 0, bytes.endIndex - position >= count else { throw .truncated }
        position += count
        return bytes[position - count..<position]
    }

    /// Reads length-prefixed bytes without copying.
    public mutating func sized() throws(ByteReaderError) -> ArraySlice<UInt8> {
        try raw(try count())
    }

    /// Reads length-prefixed UTF-8. Rejects invalid text.
    public mutating func string() throws(ByteReaderError) -> String {
        guard let text = String(checked: try sized()) else { throw .malformed }
        return text
    }

    /// Throws if any bytes remain.
    public func expectEnd() throws(ByteReaderError) {
        guard isAtEnd else { throw .malformed }
    }
}

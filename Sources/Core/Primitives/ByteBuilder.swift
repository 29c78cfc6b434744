/// Assembles a few bytes on the stack for ``Swift/Array/append(atMost:_:)``.
///
/// Each append to an array checks its uniqueness and capacity, which costs more than writing a short token.
/// Safe: every write is bounds-checked, and a noncopyable builder can't outlive its buffer.
@safe public struct ByteBuilder: ~Copyable {
    /// The most bytes that ``decimal(_:)`` writes.
    @inlinable public static var maxDecimalCount: Int { 20 }
    /// The most bytes that ``varint(_:)`` writes.
    @inlinable public static var maxVarintCount: Int { 10 }

    @usableFromInline let buffer: UnsafeMutableBufferPointer<UInt8>
    @usableFromInline var count = 0

    @inlinable init(_ buffer: UnsafeMutableBufferPointer<UInt8>) { unsafe self.buffer = buffer }

    @inlinable @inline(__always) static func build(
        atMost limit: Int, _ build: (inout ByteBuilder) -> Void,
        then use: (UnsafeBufferPointer<UInt8>) -> Void
    ) {
        unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: limit) { buffer in
            var builder = unsafe ByteBuilder(buffer)
            build(&builder)
            unsafe use(UnsafeBufferPointer(start: buffer.baseAddress, count: builder.count))
        }
    }

    /// Takes the next `size` bytes of the buffer.
    @inlinable @inline(__always) mutating func claim(_ size: Int) -> UnsafeMutablePointer<UInt8> {
        precondition(unsafe size <= buffer.count &- count, "more bytes were written than declared")
        defer { count &+= size }
        return unsafe buffer.baseAddress! + count
    }

    /// Writes one byte.
    @inlinable @inline(__always) public mutating func byte(_ value: UInt8) { unsafe claim(1).pointee = value }

    /// Writes a literal.
    @inlinable @inline(__always) public mutating func text(_ text: StaticString) {
        unsafe claim(text.utf8CodeUnitCount).initialize(from: text.utf8Start, count: text.utf8CodeUnitCount)
    }

    /// Writes bytes.
    @inlinable @inline(__always) public mutating func bytes(_ bytes: Span<UInt8>) {
        let target = unsafe claim(bytes.count)
        unsafe bytes.withUnsafeBufferPointer {
            if let start = $0.baseAddress { unsafe target.initialize(from: start, count: $0.count) }
        }
    }

    /// Writes a little-endian integer.
    @inlinable @inline(__always) public mutating func fixed<Number: FixedWidthInteger>(_ value: Number) {
        let size: Int = MemoryLayout<Number>.size
        let target = unsafe UnsafeMutableRawPointer(claim(size))
        unsafe withUnsafePointer(to: value.littleEndian) {
            unsafe target.copyMemory(from: $0, byteCount: size)
        }
    }

    /// Writes an unsigned LEB128 varint.
    @inlinable @inline(__always) public mutating func varint(_ value: UInt64) {
        var rest: UInt64 = value
        while rest > 127 {
            byte(UInt8(truncatingIfNeeded: rest) | 128)
            rest >>= 7
        }
        byte(UInt8(rest))
    }

    /// Writes a number in decimal.
    public mutating func decimal(_ number: UInt64) {
        var (size, power) = (1, UInt64(10))
        while size < Self.maxDecimalCount, number >= power { (size, power) = (size &+ 1, power &* 10) }
        let digits = unsafe claim(size)
        var rest = number
        while size > 0 {
            size &-= 1
            unsafe digits[size] = 48 &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
    }
}

extension [UInt8] {
    /// Appends what `build` writes. Traps if that is more than `limit` bytes.
    @inlinable @inline(__always) public mutating func append(
        atMost limit: Int, _ build: (inout ByteBuilder) -> Void
    ) {
        unsafe ByteBuilder.build(atMost: limit, build) { unsafe append(contentsOf: $0) }
    }
}

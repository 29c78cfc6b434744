/// Assembles a few bytes on the stack for ``Swift/Array/append(atMost:_:)``.
///
/// Each append to an array checks its uniqueness and capacity, which costs more than writing a short token.
/// Safe: every write is bounds-checked, and a noncopyable builder can't outlive its buffer.
@safe public struct ByteBuilder: ~Copyable {
    /// The most bytes that ``decimal(_:)`` writes.
    @inlinable public static var maxDecimalCount: Int { 20 }

    @usableFromInline let buffer: UnsafeMutableBufferPointer<UInt8>
    @usableFromInline var count = 0

    @inlinable init(_ buffer: UnsafeMutableBufferPointer<UInt8>) { unsafe self.buffer = buffer }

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
        unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: limit) { buffer in
            var builder = unsafe ByteBuilder(buffer)
            build(&builder)
            unsafe append(contentsOf: UnsafeBufferPointer(start: buffer.baseAddress, count: builder.count))
        }
    }
}

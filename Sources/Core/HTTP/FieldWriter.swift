public import Primitives

/// Writes header fields that need no escaping, for ``Response/addFields(_:)``.
public struct FieldWriter: ~Copyable {
    /// The most bytes in one group of fields.
    @inlinable static var capacity: Int { 512 }

    @usableFromInline var builder: ByteBuilder
    @usableFromInline var nameFilter: UInt64 = 0

    @inlinable init(_ builder: consuming ByteBuilder) { self.builder = builder }

    /// Adds a field with a fixed value.
    @inlinable @inline(__always) public mutating func add(_ name: StaticString, _ value: StaticString) {
        begin(name)
        builder.text(value)
        builder.text("\r\n")
    }

    /// Adds a field with a number, in double quotes for an entity tag.
    @inlinable @inline(__always) public mutating func add(
        _ name: StaticString, _ value: UInt64, isQuoted: Bool = false
    ) {
        begin(name)
        if isQuoted { builder.text("\"") }
        builder.decimal(value)
        if isQuoted { builder.text("\"") }
        builder.text("\r\n")
    }

    @inlinable @inline(__always) mutating func begin(_ name: StaticString) {
        assert(!Response.isFraming(name), "framing headers are set by the connection")
        nameFilter |= Response.filterBit(for: name)
        builder.text(name)
        builder.text(": ")
    }

    @inlinable consuming func finish() -> ByteBuilder { builder }
}

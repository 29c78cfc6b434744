import Primitives

/// Consul's `Flags` and `LockIndex` of a key.
///
/// They take the place of the record's content type, so that other keys pay nothing for them.
package struct KeyAttributes: Sendable, Equatable {
    /// The first byte of encoded attributes. A content type has only printable characters.
    static let marker: UInt8 = 1

    package var flags: UInt64 = 0
    /// How often the key has been acquired.
    package var lockIndex: UInt64 = 0

    var encoded: [UInt8] {
        guard self != KeyAttributes() else { return [] }
        var writer = ByteWriter(capacity: 21)
        writer.tagged(Self.marker, flags, lockIndex)
        return writer.take()
    }
}

extension Row {
    package var attributes: KeyAttributes {
        guard unsafe record.type.first == KeyAttributes.marker else { return KeyAttributes() }
        var reader = unsafe ByteReader([UInt8](record.type).dropFirst())
        return KeyAttributes(flags: (try? reader.varint()) ?? 0, lockIndex: (try? reader.varint()) ?? 0)
    }
}

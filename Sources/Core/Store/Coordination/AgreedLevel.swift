public import Primitives

// The level of forms that the cluster has agreed upon: a row of the state, so that a checkpoint carries it.

extension FormatLevel: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let number = UInt16(exactly: try reader.varint()), number > 0 else { throw .malformed }
        self.init(number)
    }

    package func encode(into writer: inout ByteWriter) { writer.varint(UInt64(rawValue)) }
}

extension Keyspace {
    /// Raises the level; it never falls, since forms of the present one may be in the log already.
    mutating func agree(on level: FormatLevel) -> Outcome {
        if level > agreedLevel {
            coordination.set(RowKey(.agreedLevel), level)
            agreedLevel = level
            // Their permissions were worked out by the rules of the old level.
            recentPrincipals = []
        }
        return .coordinated(.agreedLevel(agreedLevel))
    }
}

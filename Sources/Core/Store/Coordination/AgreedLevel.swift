public import Primitives

// The format level that the cluster has agreed on: the version of the log and state formats that all members
// support. It is stored as a row, so checkpoints include it.

extension FormatLevel: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let number = UInt16(exactly: try reader.varint()), number > 0 else { throw .malformed }
        self.init(number)
    }

    package func encode(into writer: inout ByteWriter) { writer.varint(UInt64(rawValue)) }
}

extension Keyspace {
    /// Raises the agreed format level. The level never decreases, because the log may already contain entries
    /// in the current format.
    mutating func agree(on level: FormatLevel) -> Outcome {
        if level > agreedLevel {
            coordination.set(RowKey(.agreedLevel), level)
            let old: ReplayRules = rules
            agreedLevel = level
            backfill(since: old)
        }
        return .coordinated(.agreedLevel(agreedLevel))
    }
}

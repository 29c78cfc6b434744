package import Primitives

/// Marks the command of a relayed write, of which several copies may reach the log.
package struct WriteStamp: Sendable, Equatable {
    static let byteCount: Int = 20
    static let maxSequence: UInt64 = 1 << 62

    /// A random number that stands for one relaying process and one shard.
    package let session: UInt64
    /// Counts the session's writes from zero. All copies of a write have the same number.
    package let sequence: UInt64
    /// Distinguishes the copies, so that a replica recognizes the one that it has submitted.
    package var copy: UInt32

    package init(session: UInt64, sequence: UInt64, copy: UInt32 = 0) {
        self.session = session
        self.sequence = sequence
        self.copy = copy
    }

    // Not `fields`: a stamp is part of every relayed put, which `CommandView` reads in place.
    package func encode(into writer: inout ByteWriter) {
        writer.fixed(session)
        writer.fixed(sequence)
        writer.fixed(copy)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(session: try reader.fixed(), sequence: try reader.fixed(), copy: try reader.fixed())
        guard sequence < Self.maxSequence else { throw .malformed }
    }

    init(reading reader: inout RawReader) throws(ByteReaderError) {
        unsafe self.init(session: try reader.fixed(), sequence: try reader.fixed(), copy: try reader.fixed())
        guard sequence < Self.maxSequence else { throw .malformed }
    }
}

extension Command {
    /// Returns the stamp of an encoded command without decoding the rest.
    package static func stamp(of payload: [UInt8]) -> WriteStamp? {
        guard payload.count >= 25 + WriteStamp.byteCount, payload[0] & ~addressFlag == stampedVersion
        else { return nil }
        return unsafe payload.withUnsafeBytes { bytes in
            var reader: RawReader = unsafe RawReader(UnsafeRawBufferPointer(rebasing: bytes[25...]))
            return unsafe try? WriteStamp(reading: &reader)
        }
    }
}

extension Outcome {
    /// The outcome of a stamped command that was not applied, because another copy has been or may have been.
    package static var duplicate: Outcome { .rejected(.coordination(.outcomeEvicted)) }

    /// With an idempotency key, the same outcome means that the key's record was evicted.
    package var isDuplicate: Bool {
        if case .rejected(.coordination(.outcomeEvicted)) = self { true } else { false }
    }
}

package import Primitives

// The binary encodings of barrier timers and break causes.

extension BarrierBreak.Cause: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .leaseEnded(let member): writer.tagged(1, member)
        case .reset: writer.byte(2)
        case .deleted: writer.byte(3)
        case .overtaken: writer.byte(4)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .leaseEnded(member: try reader.next())
        case 2: self = .reset
        case 3: self = .deleted
        case 4: self = .overtaken
        default: throw .malformed
        }
    }
}

/// An optional break cause. Nil is encoded as a zero byte.
struct OptionalBreakCause: FieldCodable {
    var cause: BarrierBreak.Cause?

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var isAbsent: Bool = cause == nil
        try f.marker(0, &isAbsent)
        try f.hidden(&cause, if: !isAbsent)
    }
}

extension BarrierTimer {
    /// Reads the fields after the timer's code.
    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 30:
            self = .wait(barrier: try reader.next(), generation: try reader.next(), member: try reader.next())
        case 31: self = .expire(barrier: try reader.next())
        default: throw .malformed
        }
    }

    /// Writes the timer's code, 30 to 39, and its fields.
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .wait(let name, let generation, let member): writer.tagged(30, name, generation, member)
        case .expire(let name): writer.tagged(31, name)
        }
    }
}

package import Primitives

// The binary encoding of barrier outcomes, which are stored for retried requests.

extension BarrierOutcome: ActionResult {
    package static let code = ActionCode(16)
    package var isNew: Bool { if case .configured(_, isNew: true) = self { true } else { false } }
    package var isWaiting: Bool {
        switch self {
        case .waiting, .leaving: true
        default: false
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .configured(let barrier, let isNew): writer.tagged(1, barrier, isNew)
        case .released(let generation, let index, let parties):
            writer.tagged(2, generation, index ?? 0, parties)
        case .waiting(let generation, let arrived, let parties):
            writer.tagged(3, generation, arrived, parties)
        case .arrived(let generation, let arrived, let parties):
            writer.tagged(4, generation, arrived, parties)
        case .leaving(let generation, let left, let parties): writer.tagged(5, generation, left, parties)
        case .left(let generation, let left, let parties): writer.tagged(6, generation, left, parties)
        case .withdrawn(let generation, let arrived, let parties):
            writer.tagged(7, generation, arrived, parties)
        case .broken(let broken): writer.tagged(8, broken)
        case .reset(let barrier): writer.tagged(9, barrier)
        case .deleted: writer.byte(10)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .configured(try reader.next(), isNew: try reader.next())
        case 2:
            let (generation, index): (UInt64, Int) = (try reader.next(), try reader.next())
            self = .released(
                generation: generation, index: index == 0 ? nil : index, parties: try reader.next())
        case 3:
            self = .waiting(
                generation: try reader.next(), arrived: try reader.next(), parties: try reader.next())
        case 4:
            self = .arrived(
                generation: try reader.next(), arrived: try reader.next(), parties: try reader.next())
        case 5:
            self = .leaving(
                generation: try reader.next(), left: try reader.next(), parties: try reader.next())
        case 6:
            self = .left(generation: try reader.next(), left: try reader.next(), parties: try reader.next())
        case 7:
            self = .withdrawn(
                generation: try reader.next(), arrived: try reader.next(), parties: try reader.next())
        case 8: self = .broken(try reader.next())
        case 9: self = .reset(try reader.next())
        case 10: self = .deleted
        default: throw .malformed
        }
    }
}

extension BarrierBreak: FieldCodable {
    package init() { self.init(barrier: "", generation: 0, cause: .reset) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&barrier, &generation, &cause)
    }
}

extension BarrierRejection: BinaryCodable {
    /// The general category of this rejection, such as not found or conflict.
    var status: OutcomeStatus {
        switch self {
        case .notFound: .notFound
        case .broken, .partiesMismatch, .generationMismatch, .notArrived: .conflict
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.tagged(1, name)
        case .broken(let broken): writer.tagged(2, broken)
        case .partiesMismatch(let name, let parties): writer.tagged(3, name, parties)
        case .generationMismatch(let name, let current): writer.tagged(4, name, current)
        case .notArrived(let name, let member): writer.tagged(5, name, member)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .broken(try reader.next())
        case 3: self = .partiesMismatch(try reader.next(), parties: try reader.next())
        case 4: self = .generationMismatch(try reader.next(), current: try reader.next())
        case 5: self = .notArrived(try reader.next(), member: try reader.next())
        default: throw .malformed
        }
    }
}

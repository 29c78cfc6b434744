package import Primitives

// The binary encodings of group outcomes and partition assignments. Codes must never be reused.

extension GroupOutcome {
    package static let code = ActionCode(12)
    package var isNew: Bool {
        switch self {
        case .configured(_, isNew: true), .joined(_, _, isNew: true): true
        default: false
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .configured(let group, let isNew): writer.tagged(1, group, isNew)
        case .joined(let assignment, let lease, let isNew): writer.tagged(2, assignment, lease, isNew)
        case .synced(let generation, let released): writer.tagged(3, generation, released)
        case .left(let worker): writer.tagged(4, worker)
        case .deleted(let members): writer.tagged(5, members)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .configured(try reader.next(), isNew: try reader.next())
        case 2: self = .joined(try reader.next(), try reader.next(), isNew: try reader.next())
        case 3: self = .synced(generation: try reader.next(), released: try reader.next())
        case 4: self = .left(try reader.next())
        case 5: self = .deleted(members: try reader.next())
        default: throw .malformed
        }
    }
}

extension GroupRejection: BinaryCodable {
    /// The general category of this rejection, such as not found or conflict.
    var status: OutcomeStatus {
        switch self {
        case .notFound, .memberNotFound: .notFound
        case .generationMismatch, .hasMembers, .fenced: .conflict
        case .tooManyMembers: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.tagged(1, name)
        case .memberNotFound(let name, let worker): writer.tagged(2, name, worker)
        case .generationMismatch(let named, let current): writer.tagged(3, named, current)
        case .hasMembers(let name, let count): writer.tagged(4, name, count)
        case .tooManyMembers(let count): writer.tagged(5, count)
        case .fenced(let name, let worker): writer.tagged(120, name, worker)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .memberNotFound(try reader.next(), worker: try reader.next())
        case 3: self = .generationMismatch(named: try reader.next(), current: try reader.next())
        case 4: self = .hasMembers(try reader.next(), try reader.next())
        case 5: self = .tooManyMembers(try reader.next())
        case 120: self = .fenced(try reader.next(), worker: try reader.next())
        default: throw .malformed
        }
    }
}

/// All partition assignments of a group. They share one row because they are rebalanced together.
struct PartitionAssignments: FieldCodable {
    var assignments: [PartitionAssignment] = []

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&assignments) }
}

package import Primitives

/// The reason that a change to the service registry was rejected.
public enum ServiceRejection: Sendable, Equatable {
    /// No instance has this ID.
    case instanceNotFound(String)
    /// No check has this ID. If it is empty, the instance has no check that takes heartbeats.
    case checkNotFound(String)
    /// Several instances or checks have this ID.
    case ambiguous(String)
    /// The request is invalid, for this reason.
    case invalid(String)
    /// The registry has the maximum number of instances.
    case tooMany
}

extension ServiceRejection: BinaryCodable {
    var status: OutcomeStatus {
        switch self {
        case .instanceNotFound, .checkNotFound: .notFound
        case .ambiguous, .invalid: .conflict
        case .tooMany: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .instanceNotFound(let id): writer.tagged(1, id)
        case .checkNotFound(let id): writer.tagged(2, id)
        case .ambiguous(let id): writer.tagged(3, id)
        case .invalid(let reason): writer.tagged(4, reason)
        case .tooMany: writer.byte(5)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .instanceNotFound(try reader.next())
        case 2: self = .checkNotFound(try reader.next())
        case 3: self = .ambiguous(try reader.next())
        case 4: self = .invalid(try reader.next())
        case 5: self = .tooMany
        default: throw .malformed
        }
    }
}

extension Rejection {
    static func service(_ rejection: ServiceRejection) -> Rejection { .coordination(.service(rejection)) }
}

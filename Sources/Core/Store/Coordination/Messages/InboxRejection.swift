/// Why a command on inboxes was rejected. It has changed nothing, and may be repeated under its key.
public struct InboxRejection: Sendable, Equatable {
    package enum Reason: UInt8, StringEnumValue {
        /// No participant has the name.
        case notFound = 1
        case full = 2
        /// The inbox does not have the message whose ID is `detail`.
        case noMessage = 3
        case keyReused = 4
        /// The oldest retained state is from the hybrid time in `detail`.
        case stateForgotten = 5
    }

    package var reason: Reason = .notFound
    package var name: String = ""
    package var detail: String = ""
    /// The position of the message in its list.
    package var index: Int?

    package init() {}

    package init(_ reason: Reason, _ name: String, detail: String = "") {
        (self.reason, self.name, self.detail) = (reason, name, detail)
    }

    var status: OutcomeStatus {
        switch reason {
        case .notFound, .noMessage, .stateForgotten: .notFound
        case .full: .full
        case .keyReused: .conflict
        }
    }
}

extension InboxRejection: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&reason)
        try f.hidden(&name)
        try f.hidden(&detail)
        try f.hidden(&index)
    }
}

extension Outcome {
    var isRejectedByInbox: Bool {
        switch self {
        case .rejected(.coordination(.inbox)), .rejected(.transaction(.step(_, .inbox))): true
        default: false
        }
    }
}

extension AsyncParley {
    /// A lease, a lock or leadership was lost while its closure ran.
    public struct LostError: Error, CustomStringConvertible {
        /// Names the resource and the cause.
        public let description: String

        init(_ resource: String, cause: String) { description = "\(resource) was lost: \(cause)" }
    }

    /// A topic's retention removed messages before the subscriber got them.
    public struct GapError: Error, CustomStringConvertible {
        /// The topic's name.
        public let topic: String
        /// The offset of the last removed message.
        public let offset: UInt64

        /// Names the topic and the offset.
        public var description: String {
            "the topic '\(topic)' has removed unread messages up to the offset \(offset)"
        }
    }

    /// An inbox has lost messages.
    public struct InboxGapError: Error, CustomStringConvertible {
        /// The item that replaces them. Acknowledge it to read the later messages.
        public let gap: InboxMessage

        /// Names the participant and the cause.
        public var description: String {
            "the inbox of '\(gap.recipient)' has lost messages: \(gap.reason ?? "")"
        }
    }

    /// A setting or an argument is invalid. Nothing was sent.
    public struct UsageError: Error, CustomStringConvertible {
        /// Names the setting or argument, and the cause.
        public let description: String

        init(_ description: String) { self.description = description }
    }
}

extension ClientError {
    /// The error code of a rejection, such as `precondition_failed`; nil for other errors.
    public var rejectionCode: String? { if case .refused(let problem) = self { problem.code } else { nil } }

    /// Whether the cause may pass by itself, like an outage or a rate limit. This includes unknown outcomes.
    public var isTemporary: Bool {
        switch self {
        case .unavailable, .unknownOutcome: true
        case .refused(let problem): problem.isTransient
        case .malformed: false
        }
    }
}

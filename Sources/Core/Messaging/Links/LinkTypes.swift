// The guarantees, errors, options and counters of links.

public import Primitives

/// The delivery guarantee for a message on a link (Cachin, Guerraoui and Rodrigues, sections 2.4.2 to 2.4.4
/// and 3.9.2). Each one builds on the previous one.
public enum DeliveryGuarantee: UInt8, Sendable, CaseIterable {
    /// Sent once. The message may be lost, duplicated or delayed.
    case fairLoss = 0
    /// Resent until it expires or is stopped. The message is delivered at least once, and usually many times.
    case stubborn = 1
    /// Resent until it is acknowledged. The message is delivered exactly once unless either process crashes.
    case perfect = 2
    /// Like ``perfect``, and delivered after all earlier ``perfect`` and ``fifo`` messages.
    case fifo = 3

    /// Whether the receiver acknowledges messages with this guarantee and drops their duplicates.
    public var isAcknowledged: Bool { rawValue >= DeliveryGuarantee.perfect.rawValue }
}

/// A message received over a link.
public struct LinkMessage: Equatable, Sendable {
    /// The guarantee with which the message was sent.
    public var guarantee: DeliveryGuarantee
    /// Selects the handler on the receiving node. The code that uses the link defines the values.
    public var kind: UInt8
    /// The content, as a slice of the received payload.
    public var bytes: ArraySlice<UInt8>
}

/// The reason why a message can't be sent.
public enum LinkRejection: Error, Equatable, Sendable {
    /// The message exceeds ``Link/maxMessageBytes``.
    case tooLong
    /// The send queue is full, because the peer is slow, distant or down.
    case full
    /// The expiry time has already passed.
    case expired
}

/// The settings of a ``Link``.
public struct LinkOptions: Sendable, Equatable {
    /// The maximum number and total size of the messages that are queued or in flight.
    public var maxMessages = 4_096, maxBytes = 1 << 20
    /// The maximum number of bytes in flight.
    public var maxInFlightBytes = 128 << 10
    /// The maximum total size of the buffered messages that arrived out of order.
    public var maxHeldBytes = 256 << 10
    /// The retransmission timeout before the first round trip has been measured.
    public var initialTimeout = Instant.TimeAmount.milliseconds(200)
    /// The bounds of the retransmission timeout. The minimum is far below the one second that RFC 6298
    /// recommends, because round trips within a data centre are much shorter.
    public var minTimeout = Instant.TimeAmount.milliseconds(20), maxTimeout = Instant.TimeAmount.seconds(2)
    /// How long an acknowledgement waits for an outgoing message to piggyback on.
    public var acknowledgementDelay = Instant.TimeAmount.milliseconds(2)

    /// Creates the default options.
    public init() {}
}

/// The message counters for one delivery guarantee.
public struct DeliveryCounters: Sendable, Equatable {
    /// First transmissions, and retransmissions.
    public var sent: UInt64 = 0, retransmitted: UInt64 = 0
    /// Messages that the peer acknowledged.
    public var acknowledged: UInt64 = 0
    /// Messages that expired unacknowledged, and messages whose outcome is unknown because the peer
    /// restarted.
    public var expired: UInt64 = 0, lost: UInt64 = 0
    /// Messages delivered on this node.
    public var delivered: UInt64 = 0
    /// Duplicates that were dropped, and messages that arrived out of order.
    public var duplicates: UInt64 = 0, reordered: UInt64 = 0
    /// Messages that `send` rejected.
    public var rejected: UInt64 = 0
}

/// The counters of one link.
public struct LinkCounters: Sendable, Equatable {
    private var byGuarantee = [DeliveryCounters](
        repeating: DeliveryCounters(), count: DeliveryGuarantee.allCases.count)
    /// Payloads sent and received.
    public var payloadsSent: UInt64 = 0, payloadsReceived: UInt64 = 0
    /// Malformed payloads.
    public var malformed: UInt64 = 0
    /// Payloads that the peer sent before its last restart, and payloads addressed to a different incarnation
    /// of this node.
    public var stale: UInt64 = 0, misaddressed: UInt64 = 0
    /// Out-of-order messages dropped because the buffer was full. The peer retransmits them.
    public var overflows: UInt64 = 0
    /// Buffered out-of-order messages that were dropped when the peer restarted.
    public var abandoned: UInt64 = 0
    /// Restarts of the peer.
    public var restarts: UInt64 = 0

    /// Creates zeroed counters.
    public init() {}

    /// The counters for one delivery guarantee.
    public subscript(guarantee: DeliveryGuarantee) -> DeliveryCounters {
        get { byGuarantee[Int(guarantee.rawValue)] }
        _modify { yield &byGuarantee[Int(guarantee.rawValue)] }
    }
}

// Fair-loss, stubborn, perfect and FIFO links (Cachin, Guerraoui and Rodrigues, chapter 2), built on
// datagrams with retransmissions, acknowledgements and sequence numbers. A link is a state machine without
// I/O.

public import Primitives

/// This node's end of the link to one peer, for both directions and all delivery guarantees.
///
/// The caller sends the emitted datagrams and calls ``wake(at:into:)`` at ``deadline``. It calls
/// ``flush(at:into:)`` at the end of each event loop iteration that used the link, so that the iteration's
/// messages share datagrams.
public struct Link: Sendable {
    /// The maximum message size, in bytes.
    public static let maxMessageBytes = 1_024

    /// With fewer than `thinStreamThreshold` messages in flight, the retransmission timeout starts doubling
    /// only after `linearAttempts` attempts (like Linux's `tcp_thin_linear_timeouts`). So few messages can't
    /// cause congestion, and produce too few acks to reveal a loss early.
    static let thinStreamThreshold = 4, linearAttempts = 6

    /// An action for the caller to perform, or the outcome of a sent message. Outcomes identify the message
    /// by the number that `send` returned.
    public enum Effect: Equatable, Sendable {
        /// Send a datagram with this content.
        case transmit([UInt8])
        /// Deliver a message to the application.
        case deliver(LinkMessage)
        /// A perfect, FIFO or stubborn message was retransmitted. `attempts` includes the first transmission.
        case retransmitted(UInt64, attempts: Int)
        /// The peer's process has delivered the message.
        case acknowledged(UInt64)
        /// The message expired. If it was sent, the peer may or may not have it; otherwise the peer will
        /// never receive it.
        case expired(UInt64, wasSent: Bool)
        /// The peer restarted before acknowledging the message. The message may have arrived before the
        /// restart, but will never be delivered after it.
        case lost(UInt64)
        /// The peer has responded for the first time, or for the first time since it restarted.
        case connected(LinkCause, incarnation: UInt64)
    }

    struct Outgoing: Sendable {
        var number: UInt64
        var guarantee: DeliveryGuarantee
        var kind: UInt8
        var bytes: [UInt8]
        var expires: Instant
    }

    /// An in-flight message that has a sequence number.
    struct Slot: Sendable {
        var message: Outgoing
        var sent: Instant
        var due: Instant
        var attempts = 0
        /// Whether the message is retransmitted in the next flush.
        var isLost = false
        /// Whether the peer has this FIFO message, but holds it back until its predecessors arrive.
        var isHeld: Bool = false
    }

    struct Stubborn: Sendable {
        var message: Outgoing
        var due: Instant
        var attempts = 0
    }

    /// This process's incarnation number.
    public let incarnation: UInt64
    /// The settings.
    public let options: LinkOptions
    /// The counters since the link was created.
    public internal(set) var counters = LinkCounters()
    /// The peer's incarnation number, or nil until the peer has responded to this process.
    public internal(set) var peer: UInt64?

    var random: SeededRandom
    var lastNumber: UInt64 = 0
    var waiting: [Outgoing] = []
    var waitingFrom = 0
    var fairLossQueue: [Outgoing] = []
    var stubborn: [Stubborn] = []
    /// The unacknowledged messages in `base..<next`, indexed by sequence number modulo the window size.
    var slots: [Slot?]
    var base: UInt64 = 1, next: UInt64 = 1
    var inFlightCount = 0, inFlightBytes = 0
    var heldBytes = 0
    var rtt = RTTEstimator()
    var congestion = CongestionWindow()
    /// The send time of the latest message that was acknowledged without a retransmission.
    var latestAcknowledged = Instant(nanoseconds: .min)
    var lossCheckAt = Instant.never, expiryAt = Instant.never, stubbornAt = Instant.never
    var lostCount = 0
    /// The next sequence number that the peer expects. If it is below ``base``, the peer is still waiting for
    /// messages that have expired and will not be resent.
    var peerNext: UInt64 = 1
    var floorAt = Instant.never
    var floorAttempts = 0

    var receiveWindow = ReceiveWindow()
    var unacknowledged = 0
    var acknowledgeAt = Instant.never
    /// The incarnation of the peer whose hello (handshake message) still needs a reply.
    var helloTarget: UInt64?
    var helloAt = Instant(nanoseconds: .min)
    var hellos = 0

    /// Creates an unconnected link.
    ///
    /// - Parameters:
    ///   - incarnation: Must be nonzero and increase with every restart of this node, e.g. the wall-clock
    ///     time at startup.
    ///   - seed: The seed for retransmission jitter.
    public init(incarnation: UInt64, options: LinkOptions = LinkOptions(), seed: UInt64) {
        precondition(incarnation > 0, "incarnation 0 is reserved")
        self.incarnation = incarnation
        self.options = options
        random = SeededRandom(seed: seed)
        slots = [Slot?](repeating: nil, count: ReceiveWindow.window)
    }

    /// Whether the peer has responded since this process started. Perfect and FIFO messages wait until it
    /// has.
    public var state: LinkState { peer == nil ? .unknown : .connected }

    /// The smoothed round-trip time, or nil before the first sample.
    public var roundTrip: Instant.TimeAmount? { rtt.smoothed }

    /// The number and total size of the messages that are queued or in flight.
    public var load: (messages: Int, bytes: Int) {
        (waiting.count - waitingFrom + fairLossQueue.count + stubborn.count + inFlightCount, heldBytes)
    }

    /// When ``wake(at:into:)`` must be called.
    public var deadline: Instant {
        var earliest = min(expiryAt, stubbornAt, acknowledgeAt, floorAt)
        if inFlightCount > 0 { earliest = min(earliest, lossCheckAt) }
        if peer == nil, waitingFrom < waiting.count { earliest = min(earliest, helloAt) }
        return earliest
    }

    /// Queues a message for the next ``flush(at:into:)``, and returns the number under which its outcome is
    /// reported. Fair-loss messages have no reported outcome.
    ///
    /// - Parameters:
    ///   - kind: Identifies the handler on the receiving node.
    ///   - expires: When an unacknowledged perfect or FIFO message is dropped, or a stubborn one stops being
    ///     resent.
    /// - Throws: ``LinkRejection``. Only a counter has changed in that case.
    public mutating func send(
        _ bytes: [UInt8], kind: UInt8, on guarantee: DeliveryGuarantee, expires: Instant, at now: Instant
    ) throws(LinkRejection) -> UInt64 {
        if let rejection = rejection(bytes.count, expires: expires, at: now) {
            counters[guarantee].rejected += 1
            throw rejection
        }
        lastNumber += 1
        heldBytes += bytes.count
        let message = Outgoing(
            number: lastNumber, guarantee: guarantee, kind: kind, bytes: bytes, expires: expires)
        switch guarantee {
        case .fairLoss: fairLossQueue.append(message)
        case .stubborn:
            stubborn.append(Stubborn(message: message, due: now))
            stubbornAt = min(stubbornAt, now)
            expiryAt = min(expiryAt, expires)
        case .perfect, .fifo:
            waiting.append(message)
            expiryAt = min(expiryAt, expires)
        }
        return lastNumber
    }

    private func rejection(_ count: Int, expires: Instant, at now: Instant) -> LinkRejection? {
        if count > Self.maxMessageBytes { return .tooLong }
        if expires <= now { return .expired }
        let load = load
        return load.messages >= options.maxMessages || load.bytes + count > options.maxBytes ? .full : nil
    }

    /// Stops resending a stubborn message (one that is repeated until it is stopped or expires). Returns
    /// false if no such message is active.
    public mutating func stop(_ number: UInt64) -> Bool {
        guard let index = stubborn.firstIndex(where: { $0.message.number == number }) else { return false }
        heldBytes -= stubborn.remove(at: index).message.bytes.count
        return true
    }

    /// Runs the timers that are due. An early call does nothing. Any resulting datagrams are sent by the next
    /// flush.
    public mutating func wake(at now: Instant, into effects: inout [Effect]) {
        if expiryAt <= now { expire(at: now, into: &effects) }
        if inFlightCount > 0, lossCheckAt <= now { detectLosses(at: now) }
    }

    // MARK: Helpers

    func slotIndex(of number: UInt64) -> Int { Int(number % UInt64(ReceiveWindow.window)) }

    /// Removes and returns an in-flight message that was acknowledged or abandoned.
    mutating func close(_ number: UInt64) -> Slot? {
        guard let slot = slots[slotIndex(of: number)] else { return nil }
        slots[slotIndex(of: number)] = nil
        inFlightCount -= 1
        if !slot.isHeld { inFlightBytes -= slot.message.bytes.count }
        heldBytes -= slot.message.bytes.count
        if slot.isLost { lostCount -= 1 }
        return slot
    }

    /// Stops retransmitting a message that the peer holds back. It stays open, because a restart of either
    /// process would still lose it.
    mutating func markHeld(_ number: UInt64) {
        guard var slot = slots[slotIndex(of: number)], !slot.isHeld else { return }
        inFlightBytes -= slot.message.bytes.count
        if slot.isLost { lostCount -= 1 }
        (slot.isHeld, slot.isLost) = (true, false)
        slots[slotIndex(of: number)] = slot
    }

    /// Advances ``base`` to the oldest in-flight message.
    mutating func advanceBase() {
        while base < next, slots[slotIndex(of: base)] == nil { base += 1 }
    }
}

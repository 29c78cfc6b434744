import Primitives

/// Decides when a channel must prove that it works, and for how long it has failed to.
///
/// Only the start of a response is proof. A proxy acknowledges bytes that it never passes on, and a stream
/// can continue after the other direction has stopped.
struct ChannelLiveness {
    /// After this much input, the response to a ping may be waiting behind more.
    private static let progressBytes: Int = 8 << 10

    /// The last input of any kind.
    private(set) var heardAt: Instant
    private(set) var roundTrip: Instant.TimeAmount
    /// When the unanswered ping was sent, or last made progress.
    private(set) var waitingSince: Instant?
    /// The channel's output up to this offset includes that ping.
    private var pingOffset: Int = 0
    private var inputBytes: Int = 0
    /// Nil until the first ping, which is due at once.
    private var provenAt: Instant?
    /// The first call since the last proof.
    private var calledAt: Instant = .never

    init(roundTrip: Instant.TimeAmount, at now: Instant) {
        self.roundTrip = roundTrip
        heardAt = now
    }

    mutating func recordCall(at now: Instant) { calledAt = min(calledAt, now) }

    mutating func recordPing(endingAt offset: Int, at now: Instant) {
        (waitingSince, pingOffset, inputBytes) = (now, offset, 0)
    }

    mutating func recordProof(at now: Instant) {
        if let since = waitingSince.take() { roundTrip = roundTrip.smoothed(with: now - since) }
        (provenAt, calledAt) = (now, .never)
    }

    mutating func recordInput(_ count: Int, at now: Instant) {
        heardAt = now
        guard waitingSince != nil else { return }
        inputBytes += count
        if inputBytes >= Self.progressBytes { (waitingSince, inputBytes) = (now, 0) }
    }

    /// Records that the other end has acknowledged more of the output, up to this offset.
    mutating func recordAcknowledgement(upTo offset: Int, at now: Instant) {
        if waitingSince != nil, offset < pingOffset { waitingSince = now }
    }

    func needsPing(hasCalls: Bool, _ limits: PeerLimits, at now: Instant) -> Bool {
        guard waitingSince == nil else { return false }
        guard let provenAt else { return true }
        return pingDeadline(limits) <= now
            || now - provenAt >= (hasCalls ? limits.pingInterval : limits.idlePingInterval)
    }

    /// When the calls have gone unanswered for long enough to justify a ping.
    func pingDeadline(_ limits: PeerLimits) -> Instant {
        waitingSince != nil || calledAt == .never ? .never : calledAt + limits.pingDelay + roundTrip
    }

    func silence(at now: Instant) -> Instant.TimeAmount { waitingSince.map { now - $0 } ?? .zero }
}

extension Instant.TimeAmount {
    /// Returns the next value of a moving average. One pause of the peer must not make it patient for long.
    func smoothed(with sample: Instant.TimeAmount) -> Instant.TimeAmount {
        let limited: Instant.TimeAmount = Swift.min(sample, self * 2 + .milliseconds(50))
        return Instant.TimeAmount(nanoseconds: (nanoseconds * 3 + limited.nanoseconds) / 4)
    }
}

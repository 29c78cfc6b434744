// Round-trip time estimation and congestion control.

internal import Primitives

/// Estimates the smoothed round-trip time and its mean deviation, as TCP does (RFC 6298).
struct RTTEstimator: Sendable {
    private(set) var smoothed: Instant.TimeAmount?
    private var deviation = Instant.TimeAmount.zero

    /// Adds a sample. It must come from a message that was sent only once, because the acknowledgement of a
    /// retransmitted message is ambiguous (Karn and Partridge 1987).
    mutating func record(_ sample: Instant.TimeAmount) {
        let sample = Instant.TimeAmount(nanoseconds: max(0, sample.nanoseconds))
        guard let smoothed else {
            self.smoothed = sample
            deviation = Instant.TimeAmount(nanoseconds: sample.nanoseconds / 2)
            return
        }
        let error = abs(smoothed.nanoseconds - sample.nanoseconds)
        deviation = Instant.TimeAmount(
            nanoseconds: deviation.nanoseconds + (error - deviation.nanoseconds) / 4)
        self.smoothed = Instant.TimeAmount(
            nanoseconds: smoothed.nanoseconds + (sample.nanoseconds - smoothed.nanoseconds) / 8)
    }

    /// Returns the retransmission timeout for a message that was sent `attempts` times.
    func timeout(attempts: Int, _ options: LinkOptions) -> Instant.TimeAmount {
        let first =
            smoothed.map { $0 + deviation * 4 + options.acknowledgementDelay } ?? options.initialTimeout
        let bounded = max(options.minTimeout, min(first, options.maxTimeout))
        let doubled = bounded.nanoseconds << Int64(min(max(attempts - 1, 0), 10))
        return min(Instant.TimeAmount(nanoseconds: doubled), options.maxTimeout)
    }

    /// How long a message may lag behind a later, already acknowledged message before it counts as lost
    /// rather than reordered (RFC 8985, section 6.2).
    var reorderingWindow: Instant.TimeAmount {
        max(Instant.TimeAmount(nanoseconds: (smoothed?.nanoseconds ?? 0) / 4), .milliseconds(1))
    }
}

/// The congestion window: the number of bytes allowed in flight. It grows with each acknowledgement and
/// halves after a loss. This is a simplified form of TCP's congestion control (RFC 5681); RFC 8085, section
/// 3.1 requires UDP applications to have one.
struct CongestionWindow: Sendable {
    /// The window starts at ten datagrams (RFC 6928) and never drops below two.
    private static let initial = 10 * Datagram.maxContentBytes, minimum = 2 * Datagram.maxContentBytes

    private(set) var bytes = Self.initial
    private var threshold = Int.max
    private var reducedAt: Instant?

    mutating func acknowledge(_ count: Int, limit: Int) {
        bytes = min(
            limit, bytes + (bytes < threshold ? count : max(1, count * Datagram.maxContentBytes / bytes)))
    }

    /// Shrinks the congestion window because a message sent at `sent` was lost. The loss is ignored if the
    /// message was sent before the window last shrank.
    mutating func recordLoss(sent: Instant, at now: Instant) {
        if let reducedAt, sent <= reducedAt { return }
        reducedAt = now
        bytes = max(Self.minimum, bytes / 2)
        threshold = bytes
    }
}

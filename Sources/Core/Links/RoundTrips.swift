// Round-trip time estimation and congestion control.

internal import Primitives

/// Estimates the smoothed round-trip time and its mean deviation, as TCP does (RFC 6298).
struct RoundTrips: Sendable {
    private(set) var smoothed: Instant.Span?
    private var deviation = Instant.Span.zero

    /// Adds a sample. It must come from a message that was sent only once, because the acknowledgement of a
    /// retransmitted message is ambiguous (Karn and Partridge 1987).
    mutating func note(_ sample: Instant.Span) {
        let sample = Instant.Span(nanoseconds: max(0, sample.nanoseconds))
        guard let smoothed else {
            self.smoothed = sample
            deviation = Instant.Span(nanoseconds: sample.nanoseconds / 2)
            return
        }
        let error = abs(smoothed.nanoseconds - sample.nanoseconds)
        deviation = Instant.Span(nanoseconds: deviation.nanoseconds + (error - deviation.nanoseconds) / 4)
        self.smoothed = Instant.Span(
            nanoseconds: smoothed.nanoseconds + (sample.nanoseconds - smoothed.nanoseconds) / 8)
    }

    /// Returns the retransmission timeout for a message that was sent `attempts` times.
    func timeout(attempts: Int, _ options: LinkOptions) -> Instant.Span {
        let first = smoothed.map { $0 + deviation * 4 + options.acknowledgementDelay } ?? options.firstTimeout
        let bounded = max(options.shortestTimeout, min(first, options.longestTimeout))
        let doubled = bounded.nanoseconds << Int64(min(max(attempts - 1, 0), 10))
        return min(Instant.Span(nanoseconds: doubled), options.longestTimeout)
    }

    /// The amount of reordering that is tolerated before a message counts as lost (RFC 8985, section 6.2).
    var reordering: Instant.Span {
        max(Instant.Span(nanoseconds: (smoothed?.nanoseconds ?? 0) / 4), .milliseconds(1))
    }
}

/// The number of bytes allowed in flight. It grows with each acknowledgement and halves after a loss. This is
/// a simplified RFC 5681, as RFC 8085, section 3.1 requires of UDP applications.
struct CongestionWindow: Sendable {
    /// The window starts at ten datagrams (RFC 6928) and never drops below two.
    private static let first = 10 * Datagram.longest, least = 2 * Datagram.longest

    private(set) var bytes = Self.first
    private var threshold = Int.max
    private var reducedAt: Instant?

    mutating func acknowledge(_ count: Int, most: Int) {
        bytes = min(most, bytes + (bytes < threshold ? count : max(1, count * Datagram.longest / bytes)))
    }

    /// Handles the loss of a message sent at `sent`. Messages sent before the last reduction do not reduce
    /// the window again.
    mutating func lose(sent: Instant, at now: Instant) {
        if let reducedAt, sent <= reducedAt { return }
        reducedAt = now
        bytes = max(Self.least, bytes / 2)
        threshold = bytes
    }
}

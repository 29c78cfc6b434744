import Primitives

/// Scales a link's thresholds with the distance to its peer.
struct LinkLatency: Sendable {
    /// A longer round trip is congestion, not distance.
    private static let maxRoundTrip: Instant.TimeAmount = .milliseconds(400)
    /// A request may have to wait for the acknowledgement of its predecessor.
    private static let requestRoundTrips: Int = 3
    /// Three to connect, and nine for TCP's slow start to send the largest request.
    private static let transferRoundTrips: Int = 12

    private var minRoundTrip: Instant.TimeAmount?

    mutating func record(_ sample: Instant.TimeAmount) {
        if sample < minRoundTrip ?? Self.maxRoundTrip { minRoundTrip = sample }
    }

    /// Returns how long a request may take on a connection in use; `nearby` for a nearby peer.
    func requestTime(nearby: Instant.TimeAmount) -> Instant.TimeAmount {
        max(nearby, (minRoundTrip ?? .zero) * Self.requestRoundTrips)
    }

    /// Returns the same for a large request after an idle period.
    func transferTime(nearby: Instant.TimeAmount) -> Instant.TimeAmount {
        max(nearby, (minRoundTrip ?? .zero) * Self.transferRoundTrips)
    }
}

import Primitives

/// Scales a link's thresholds with the distance to its peer.
struct LinkLatency: Sendable {
    /// A longer round trip is congestion, not distance.
    private static let maxRoundTrip: Instant.TimeAmount = .milliseconds(400)
    /// A request may have to wait for the acknowledgement of its predecessor.
    private static let requestRoundTrips: Int = 3
    /// Three to connect, and nine for TCP's slow start to send the largest request.
    private static let transferRoundTrips: Int = 12
    /// From this distance, the requests in flight limit a link's rate.
    private static let minDistantRoundTrip: Instant.TimeAmount = .milliseconds(20)
    private static let millisecondsPerRequest: Int = 2
    private static let maxRequests: Int = 64

    private var minRoundTrip: Instant.TimeAmount?

    mutating func record(_ sample: Instant.TimeAmount) {
        if sample < minRoundTrip ?? Self.maxRoundTrip { minRoundTrip = sample }
    }

    /// Returns how many requests must be in flight so that a message need not wait for a round trip.
    func pipelineDepth(nearby: Int) -> Int {
        guard let minRoundTrip, minRoundTrip >= Self.minDistantRoundTrip else { return nearby }
        return min(Self.maxRequests, Int(minRoundTrip.milliseconds) / Self.millisecondsPerRequest)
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

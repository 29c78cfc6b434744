package import Primitives

/// Divides the lifetime of a grant between renewing it and stopping the work that relies on it, so that the
/// work has ended before a successor can start.
///
/// All spans count from when the last successful renewal was sent, which is before the cluster counts them.
package struct HoldTiming: Sendable {
    package static let defaultGrace: Instant.TimeAmount = .seconds(5)
    private static let maxLifetime: Instant.TimeAmount = .seconds(86_400)

    /// When the cluster may end the grant.
    package let lifetime: Instant.TimeAmount
    /// When the grant counts as lost, and the work is asked to stop.
    package let validity: Instant.TimeAmount
    /// When the work is killed. The rest of the lifetime allows for that, and for clock drift.
    package let deadline: Instant.TimeAmount

    package var renewalInterval: Instant.TimeAmount { Self.thousandths(300, of: validity) }

    /// Fits the grace into a given lifetime. It gets at most 15 %, which still leaves time for renewals that
    /// each take a third of the lifetime.
    package init(lifetime: Instant.TimeAmount, grace: Instant.TimeAmount = HoldTiming.defaultGrace) {
        let margin: Instant.TimeAmount =
            min(Self.thousandths(30, of: lifetime), .milliseconds(250)) + Self.thousandths(1, of: lifetime)
        self.lifetime = lifetime
        validity = lifetime - min(grace + margin, Self.thousandths(150, of: lifetime))
        deadline = lifetime - margin
    }

    /// Chooses a lifetime that outlasts `timeToLive` without a renewal, and then the whole grace. By default
    /// that is a third of `timeToLive`, and at most ``defaultGrace``.
    package init(outlasting timeToLive: Instant.TimeAmount, grace: Instant.TimeAmount? = nil) {
        let grace: Instant.TimeAmount = grace ?? min(Self.thousandths(334, of: timeToLive), Self.defaultGrace)
        let margin: Instant.TimeAmount = .milliseconds(500) + Self.thousandths(1, of: timeToLive)
        let wanted: Int64 = min(timeToLive + grace + margin, max(timeToLive, Self.maxLifetime)).milliseconds
        lifetime = .milliseconds(Int(wanted))
        deadline = lifetime - margin
        validity = deadline - grace
    }

    private static func thousandths(_ count: Int64, of span: Instant.TimeAmount) -> Instant.TimeAmount {
        Instant.TimeAmount(nanoseconds: span.nanoseconds / 1_000 * count)
    }
}

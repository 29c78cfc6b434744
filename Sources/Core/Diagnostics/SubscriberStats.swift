package import Primitives

/// A subscriber that has not acknowledged all messages of its topic.
package struct SubscriberStats: DiagnosticCheck {
    /// How long a message may wait before its subscriber is reported.
    package static let threshold: Instant.TimeAmount = .seconds(600)

    private let topic: String
    private let name: String
    private let lag: Int
    private let oldest: WallTime?
    private let hasGap: Bool

    /// `oldest` is when the first of the `lag` messages was published.
    package init(topic: String, name: String, lag: Int, oldest: WallTime?, hasGap: Bool) {
        (self.topic, self.name, self.lag) = (topic, name, lag)
        (self.oldest, self.hasGap) = (oldest, hasGap)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let age: Instant.TimeAmount = oldest.map(reporter.since) ?? .zero
        guard hasGap || age >= Self.threshold else { return [] }
        let state: String =
            hasGap
            ? "has missed messages that the topic no longer retains"
            : "is \(lag) \(plural(lag, "message", "messages")) and \(formatDuration(age)) behind"
        return [
            Finding(
                .subscriberBehind, hasGap ? .warning : .notice,
                "The subscriber '\(name)' of the topic '\(topic)' \(state).", since: oldest,
                [Evidence("topic", topic), Evidence("subscriber", name), Evidence("lag", lag)],
                effect: "It gets a gap marker instead of the messages that leave the topic's retention.",
                next: "parley topic subscribers \(shellQuoted(topic)) --endpoints \(reporter.url)")
        ]
    }
}

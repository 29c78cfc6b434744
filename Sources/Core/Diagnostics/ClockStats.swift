package import Primitives

/// The offset of a machine's wall clock.
package struct ClockStats: DiagnosticCheck {
    /// The amount to add to the clock to get the majority's time. Zero if the clock is correct.
    private let correction: Instant.TimeAmount

    package init(correction: Instant.TimeAmount) { self.correction = correction }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard correction != .zero else { return [] }
        let isAhead = correction < .zero
        let offset = isAhead ? .zero - correction : correction
        return [
            Finding(
                .clockWrong, .warning,
                "The clock of \(reporter.node) is \(formatDuration(offset)) "
                    + "\(isAhead ? "ahead of" : "behind") the time that a majority of the nodes "
                    + "agree on.", on: [reporter.node],
                [Evidence("offset_ms", .zero - correction)],
                effect:
                    """
                    The node uses the majority's time. If most clocks are wrong, schedules run at the wrong \
                    time.
                    """,
                next: "timedatectl status  # on \(reporter.node)")
        ]
    }
}

/// The node's most recent process pause.
package struct PauseStats: DiagnosticCheck {
    private let length, ended: Instant.TimeAmount

    /// `length` is the duration of the pause, and `ended` is the time since the pause ended.
    package init(length: Instant.TimeAmount, ended: Instant.TimeAmount) {
        (self.length, self.ended) = (length, ended)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard length >= .seconds(2), ended <= .seconds(60) else { return [] }
        return [
            Finding(
                .nodePaused, .warning,
                """
                \(reporter.node) was paused for \(formatDuration(length)), until \(formatDuration(ended)) \
                ago.
                """,
                on: [reporter.node], since: reporter.ago(ended + length),
                [Evidence("length_ms", length), Evidence("ended_ms_ago", ended)],
                effect:
                    """
                    The node's clients had to wait. If the node was the leader, all clients waited until a \
                    new leader was elected.
                    """,
                next:
                    "vmstat 1 5  # on \(reporter.node): check for swapping, CPU steal or a suspended machine"
            )
        ]
    }
}

package import Primitives

/// The offset of a machine's wall clock.
package struct ClockFigures: Judged {
    /// The amount to add to the clock to get the majority's time. Zero if the clock is correct.
    private let correction: Instant.Span

    package init(correction: Instant.Span) { self.correction = correction }

    package func findings(by witness: Witness) -> [Finding] {
        guard correction != .zero else { return [] }
        let isAhead = correction < .zero
        let off = isAhead ? .zero - correction : correction
        return [
            Finding(
                .clockWrong, .warning,
                "The clock of \(witness.node) is \(words(off)) \(isAhead ? "ahead of" : "behind") the "
                    + "time that a majority of the nodes agree on.", on: [witness.node],
                [Fact("offset_ms", .zero - correction)],
                effect:
                    """
                    The node uses the majority's time. If most clocks are wrong, schedules run at the wrong \
                    time.
                    """,
                next: "timedatectl status  # on \(witness.node)")
        ]
    }
}

/// The node's most recent process pause.
package struct PauseFigures: Judged {
    private let length, ended: Instant.Span

    /// The pause lasted `length` and ended `ended` ago.
    package init(length: Instant.Span, ended: Instant.Span) { (self.length, self.ended) = (length, ended) }

    package func findings(by witness: Witness) -> [Finding] {
        guard length >= .seconds(2), ended <= .seconds(60) else { return [] }
        return [
            Finding(
                .nodePaused, .warning,
                "\(witness.node) was paused for \(words(length)), until \(words(ended)) ago.",
                on: [witness.node], since: witness.ago(ended + length),
                [Fact("length_ms", length), Fact("ended_ms_ago", ended)],
                effect:
                    """
                    Its clients had to wait; if it was the leader, all clients waited until a new one was \
                    elected.
                    """,
                next: "vmstat 1 5  # on \(witness.node): check for swapping, CPU steal or a suspended machine"
            )
        ]
    }
}

package import Primitives

/// How far a machine's clock is off.
package struct ClockFigures: Judged {
    /// What has to be added to the clock for the time that most nodes agree on; zero if it is right.
    private let correction: Instant.Span

    /// A clock that is corrected so.
    package init(correction: Instant.Span) { self.correction = correction }

    package func findings(by witness: Witness) -> [Finding] {
        guard correction != .zero else { return [] }
        let isAhead = correction < .zero
        let off = isAhead ? .zero - correction : correction
        return [
            Finding(
                .clockWrong, .warning,
                "The clock of \(witness.node) is \(words(off)) \(isAhead ? "ahead of" : "behind") what most "
                    + "of the nodes agree on.", on: [witness.node], [Fact("offset_ms", .zero - correction)],
                effect:
                    "The node goes by the others' time. If most clocks are wrong, so are schedules.",
                next: "timedatectl status  # on \(witness.node)")
        ]
    }
}

/// When a node stood still last.
package struct PauseFigures: Judged {
    private let length, ended: Instant.Span

    /// It stood still for so long, and that ended so long ago.
    package init(length: Instant.Span, ended: Instant.Span) { (self.length, self.ended) = (length, ended) }

    package func findings(by witness: Witness) -> [Finding] {
        guard length >= .seconds(2), ended <= .seconds(60) else { return [] }
        return [
            Finding(
                .nodePaused, .warning,
                "\(witness.node) stood still for \(words(length)), until \(words(ended)) ago.",
                on: [witness.node], since: witness.ago(ended + length),
                [Fact("length_ms", length), Fact("ended_ms_ago", ended)],
                effect:
                    "Its clients waited meanwhile; if it led, everybody did until there was another leader.",
                next: "vmstat 1 5  # on \(witness.node): swapping, stolen time, or a suspended machine")
        ]
    }
}

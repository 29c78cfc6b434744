package import Primitives

/// A shard that is moving from one group to another.
package struct ShardMoveStats: DiagnosticCheck {
    private static let threshold: Instant.TimeAmount = .seconds(60)

    private let shard: String
    private let destination: [String]
    private let duration: Instant.TimeAmount
    /// The nodes of the destination that are unreachable.
    package var unreachable: [String] = []
    /// Whether the source has stopped serving the shard, after which only the destination can.
    package var isSealed: Bool = false

    /// `destination` are the nodes of the new group's voters.
    package init(shard: String, destination: [String], duration: Instant.TimeAmount) {
        self.shard = shard
        self.destination = destination
        self.duration = duration
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let evidence: [Evidence] = [Evidence("namespace", shard)]
        if isSealed, !unreachable.isEmpty, unreachable.count * 2 >= destination.count {
            return [
                Finding(
                    .namespaceUnavailable, .critical,
                    "The shard \(shard) has left its group, but its new one on \(formatList(destination)) "
                        + "has no quorum.", since: reporter.ago(duration), evidence,
                    effect:
                        "The shard serves no requests until its move finishes. Its old group keeps its data.",
                    next: "systemctl start parley  # on \(formatList(unreachable)); if gone for good: "
                        + "parley ns recover \(shard.prefix { $0 != "." })")
            ]
        }
        guard duration > Self.threshold else { return [] }
        return [
            Finding(
                .namespaceDegraded, .notice,
                "The shard \(shard) is still moving to \(formatList(destination)).",
                since: reporter.ago(duration), evidence,
                effect: "The move needs a quorum in both groups and in default, and free memory on the new "
                    + "nodes. Until it ends, both groups hold the shard's data.",
                next: "parley placement --endpoints \(reporter.url)")
        ]
    }
}

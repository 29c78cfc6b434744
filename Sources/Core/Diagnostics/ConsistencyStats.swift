package import Primitives

/// The results of comparing the replicas' state digests.
package struct ConsistencyStats: DiagnosticCheck {
    /// A replica that has not been compared for longer than this is reported.
    private static let maxAge = Instant.TimeAmount.seconds(3_600)

    /// The log index at which the replicas' digests differed and no digest had a majority, or nil if that has
    /// not happened.
    package var mismatchIndex: LogIndex?
    /// Each replica's state digest at ``mismatchIndex``.
    package var digests: [(node: String, digest: UInt64)] = []
    /// How long this replica has gone without comparing its state digest with another replica's, even though
    /// a comparison was possible.
    package var age = Instant.TimeAmount.zero

    package init() {}

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let verify = "parley verify --endpoints \(reporter.url)"
        var findings: [Finding] = []
        if let mismatchIndex {
            let names = digests.map(\.node)
            findings.append(
                Finding(
                    .replicasDiverged, .critical,
                    "The states of \(formatList(names)) have diverged. No state is shared by a "
                        + "majority, so no node was taken out of service. Decide which node has the "
                        + "correct data, and replace the data of the others.",
                    on: names,
                    [Evidence("index", Int(clamping: mismatchIndex.rawValue))]
                        + digests.map { Evidence($0.node, hexadecimal($0.digest, digits: 16)) },
                    effect: "The same read may return different data on different nodes.", next: verify))
        }
        if age > Self.maxAge {
            findings.append(
                Finding(
                    .stateUnverified, .warning,
                    "The state of \(reporter.node) has not been compared with another replica's for "
                        + "\(formatDuration(age)).", on: [reporter.node], since: reporter.ago(age),
                    effect: "Clients are not affected, but a divergence would not be detected.", next: verify)
            )
        }
        return findings
    }
}

package import Primitives

/// The results of comparing the replicas' state digests.
package struct ConsistencyFigures: Judged {
    /// A replica that has not been compared for longer than this is reported.
    private static let maxAge = Instant.Span.seconds(3_600)

    /// The index of a mismatch in which no digest had a majority.
    package var mismatchIndex: LogIndex?
    /// The replicas' digests at that index.
    package var digests: [(node: String, digest: UInt64)] = []
    /// How long this replica has gone unverified while a comparison was possible.
    package var age = Instant.Span.zero

    package init() {}

    package func findings(by witness: Witness) -> [Finding] {
        let verify = "parley verify --endpoints \(witness.url)"
        var findings: [Finding] = []
        if let mismatchIndex {
            let names = digests.map(\.node)
            findings.append(
                Finding(
                    .replicasDiverged, .critical,
                    "The states of \(list(names)) have diverged, and none has a majority, so no node was "
                        + "taken out of service. Decide which is right, and replace the others' data.",
                    on: names,
                    [Fact("index", Int(clamping: mismatchIndex.rawValue))]
                        + digests.map { Fact($0.node, hexadecimal($0.digest, digits: 16)) },
                    effect: "The same read may return different data on different nodes.", next: verify))
        }
        if age > Self.maxAge {
            findings.append(
                Finding(
                    .stateUnverified, .warning,
                    "The state of \(witness.node) has not been compared with another replica's for "
                        + "\(words(age)).", on: [witness.node], since: witness.ago(age),
                    effect: "Clients are not affected, but a divergence would not be detected.", next: verify)
            )
        }
        return findings
    }
}

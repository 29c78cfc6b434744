/// A node that is no member here, has another history, and counts this node as a member of its cluster.
package struct ForeignCallerFigures: Judged {
    private let url: String

    /// `url` is where the caller says that it is.
    package init(url: String) { self.url = url }

    package func findings(by witness: Witness) -> [Finding] {
        [
            Finding(
                .foreignHistory, .critical,
                "The node at \(url) counts \(witness.node) as a member, but has data of another bootstrap or "
                    + "restore. Stop the nodes with the wrong data, and move their data directories aside.",
                on: [witness.node], [Fact("url", url)],
                effect: "If both sides have a quorum, clients see different data on different nodes.",
                next: "parley status --endpoints \(quoted(url))")
        ]
    }
}

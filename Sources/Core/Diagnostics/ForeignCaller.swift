/// A non-member with a different cluster history that treats this node as a member of its own cluster.
package struct ForeignCallerFigures: Judged {
    private let url: String

    /// `url` is the address that the caller advertises.
    package init(url: String) { self.url = url }

    package func findings(by witness: Witness) -> [Finding] {
        [
            Finding(
                .foreignHistory, .critical,
                "The node at \(url) counts \(witness.node) as a member, but has data from another "
                    + "bootstrap or restore. Stop the nodes with the wrong data, and move their data "
                    + "directories aside.",
                on: [witness.node], [Fact("url", url)],
                effect: "If both sides have a quorum, clients see different data on different nodes.",
                next: "parley status --endpoints \(quoted(url))")
        ]
    }
}

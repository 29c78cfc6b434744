/// A node that is not a member but treats this node as a member of its own cluster. That node's data comes
/// from a different bootstrap or restore.
package struct ForeignCallerStats: DiagnosticCheck {
    private let url: String

    /// `url` is the address that the caller advertises.
    package init(url: String) { self.url = url }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .foreignHistory, .critical,
                "The node at \(url) counts \(reporter.node) as a member, but has data from another "
                    + "bootstrap or restore. Stop the nodes with the wrong data, and move their data "
                    + "directories aside.",
                on: [reporter.node], [Evidence("url", url)],
                effect:
                    """
                    If each of the two clusters has a quorum, clients see different data on different nodes.
                    """,
                next: "parley status --endpoints \(shellQuoted(url))")
        ]
    }
}

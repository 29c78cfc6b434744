/// Reports requests from a non-member node that treats this node as a member of its own cluster. The caller's
/// data comes from a different cluster bootstrap or restore.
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

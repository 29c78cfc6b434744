/// A non-member with a different cluster history that treats this node as a member of its own cluster.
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
                effect: "If both sides have a quorum, clients see different data on different nodes.",
                next: "parley status --endpoints \(shellQuoted(url))")
        ]
    }
}

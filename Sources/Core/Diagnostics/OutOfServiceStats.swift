/// A node that has stopped serving clients.
package struct OutOfServiceStats: DiagnosticCheck {
    private let code: String
    private let reason: String
    private let advice: String
    private let directory: String

    /// `code` is the finding's code, and `directory` is the node's data directory.
    package init(code: String, reason: String, advice: String, directory: String) {
        (self.code, self.reason, self.advice, self.directory) = (code, reason, advice, directory)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        var path = directory
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        var finding = Finding(
            .nodeDiverged, .critical, "\(reporter.node) is out of service: \(reason); \(advice).",
            on: [reporter.node], [Evidence("data_directory", directory)],
            effect: "The node rejects client requests with status 503. Its data directory is kept.",
            next:
                """
                mv \(shellQuoted(path)) \(shellQuoted(path + ".old"))  # on \(reporter.node), while it is \
                stopped
                """
        )
        finding.code = code
        return [finding]
    }
}

/// A member that keeps failing and returning.
package struct FlappingStats: DiagnosticCheck {
    /// Fewer can be an operator's restarts.
    private static let minOutages: Int = 3

    private let node: String
    private let outages: Int

    package init(node: String, outages: Int) {
        self.node = node
        self.outages = outages
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard outages >= Self.minOutages else { return [] }
        return [
            Finding(
                .nodeFlapping, .warning,
                "\(node) has become unreachable and returned \(outages) times in quick succession.",
                on: [node], [Evidence("outages", outages)],
                effect: "Other nodes avoid it, and its outages add up towards the repair of its replicas.",
                next: "parley transitions --algorithm membership --endpoints \(reporter.url)")
        ]
    }
}

/// The state of automatic placement, as the root group's leader sees it.
package struct PlacementStats: DiagnosticCheck {
    package var isPaused = false
    /// Whether too many nodes are unreachable for replicas to be rebuilt.
    package var suspendsRepairs = false
    /// The draining nodes that still have replicas, none of which is moving.
    package var stalledDrains: [String] = []

    package init() {}

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let show = "parley placement --endpoints \(reporter.url)"
        var findings: [Finding] = []
        if isPaused || suspendsRepairs {
            findings.append(
                Finding(
                    .placementBlocked, isPaused ? .notice : .warning,
                    isPaused
                        ? "Automatic placement is paused."
                        : "Replicas are not rebuilt, because at least a third of the nodes are unreachable.",
                    [], effect: "A node that fails is not replaced.",
                    next: isPaused ? "parley placement set --resume" : show))
        }
        if !stalledDrains.isEmpty {
            findings.append(
                Finding(
                    .placementBlocked, .notice,
                    "No replica is moving off \(formatList(stalledDrains)), despite the drain.",
                    [], effect: "The drain needs quorums, and reachable nodes with free memory.", next: show))
        }
        return findings
    }
}

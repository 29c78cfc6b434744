/// The state of automatic placement, as the root group's leader sees it.
package struct PlacementStats: DiagnosticCheck {
    package var isPaused = false
    /// Whether too many nodes are unreachable for replicas to be rebuilt.
    package var suspendsRepairs = false
    /// The draining nodes that still have replicas, none of which is moving.
    package var stalledDrains: [String] = []
    /// The namespaces and shards with a quorum in one zone, although the cluster has several.
    package var inOneZone: [String] = []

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
        if !inOneZone.isEmpty {
            let names =
                inOneZone.count > 5 ? Array(inOneZone.prefix(4)) + ["\(inOneZone.count - 4) more"] : inOneZone
            findings.append(
                Finding(
                    .sharedZone, .warning, "Most replicas of \(formatList(names)) are in one zone.", [],
                    effect:
                        "The loss of that zone would stop them. Three zones are needed to survive any one, "
                        + "also among the nodes that have a namespace's ports or that it is pinned to.",
                    next: show))
        }
        return findings
    }
}

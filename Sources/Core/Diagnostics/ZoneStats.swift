/// The groups that depend on one zone although the cluster has several, or that lack their leader zone.
package struct ZoneStats: DiagnosticCheck {
    /// How many leading parts of the nodes' zones tell them apart; nil if all are the same.
    private let depth: Int?
    private var dependents: [String: [(name: String, isReplicated: Bool)]] = [:]
    package var outsideLeaderZone: [String] = []

    package init(zones: [String]) {
        let paths: [[Substring]] = zones.filter { !$0.isEmpty }.map { $0.split(separator: "/") }
        depth = (0...(paths.map(\.count).max() ?? 0)).first { depth in
            Set(paths.map { $0.prefix(depth) }).count > 1
        }
    }

    package mutating func add(_ group: String, voterZones: [String]) {
        guard let depth else { return }
        let used: [String] = voterZones.map { $0.split(separator: "/").prefix(depth).joined(separator: "/") }
        for zone in Set(used) where !zone.isEmpty && used.count(where: { $0 == zone }) * 2 >= used.count {
            dependents[zone, default: []].append((group, used.count > 1))
        }
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let show: String = "parley placement --endpoints \(reporter.url)"
        let losses: [Finding] = dependents.map { zone, groups in
            Finding(
                .sharedZone, groups.contains(where: \.isReplicated) ? .warning : .notice,
                "The loss of the zone \(zone) would stop \(formatShortList(groups.map(\.name).sorted())).",
                [Evidence("zone", zone), Evidence("groups", groups.count)],
                effect: "A group needs voters in three zones to survive any one, also among the nodes that "
                    + "have its ports or that it is pinned to.",
                next: show)
        }
        guard !outsideLeaderZone.isEmpty else { return losses }
        return losses + [
            Finding(
                .placementBlocked, .notice,
                "No voter of \(formatShortList(outsideLeaderZone.sorted())) is in its leader zone.",
                effect: "The leader stays elsewhere. A replica moves there if it is not pinned, and fits.",
                next: show)
        ]
    }
}

package import NodeSettings
import Platform
package import Primitives
package import Storage
package import Store

/// The old site's side of a promotion: a node that has seen the record never serves again.
package enum Succession {
    private static let markerName: String = "superseded"
    /// A cluster must start while its location is unavailable.
    private static let startTimeout: Instant.TimeAmount = .seconds(2)

    /// How often a serving node lists `sites`.
    package static func pollInterval(for incremental: Instant.TimeAmount, hasStandby: Bool)
        -> Instant.TimeAmount
    {
        min(incremental, .seconds(hasStandby ? 5 : 30))
    }

    package static func find(among records: Set<SiteRecord>, of identity: HistoryID) -> SiteRecord.Succession?
    {
        records.successions.first { $0.identity == identity }
    }

    /// Throws if the node has been superseded before.
    package static func checkMarker(in directory: String) throws(StartError) {
        if (try? Files.list(directory))?.contains(markerName) == true { throw superseded(directory) }
    }

    /// Throws if the location shows in time that a standby has taken over while the node was down.
    package static func checkLocation(of configuration: NodeConfiguration, root: Keyspace) throws {
        guard let plan = configuration.scheduledBackups, let identity = root.historyID, root.replicatesBackups
        else { return }
        let result: Mailbox<Bool> = try Mailbox(capacity: 1)
        _ = try startThread(named: "succession", owning: SiteDirectory(in: plan.target)) { sites in
            _ = result.post((try? sites.list()).flatMap { find(among: $0, of: identity) } != nil)
        }
        let deadline: Instant = Clock.now() + startTimeout
        var found: [Bool] = []
        while found.isEmpty, Clock.now() < deadline {
            CurrentThread.sleep(for: .milliseconds(1))
            result.drain(into: &found)
        }
        if found == [true] { throw finish(configuration, identity: nil) }
    }

    /// Records the end of a node, and with `identity` tells the successor that its last writes are copied.
    package static func finish(_ configuration: NodeConfiguration, identity: HistoryID?) -> StartError {
        let directory: String = configuration.dataDirectory
        // After a failure, the next start finds the record in the location again.
        _ = try? Files.open("\(directory)/\(markerName)", .createOrUpdate)
        try? Files.syncDirectory(directory)
        if let identity, let plan = configuration.scheduledBackups {
            try? SiteDirectory(in: plan.target).write(.stopped(identity, node: configuration.name))
        }
        return superseded(directory)
    }

    private static func superseded(_ directory: String) -> StartError {
        .failure(
            "a standby site has taken over from this cluster, so this node no longer serves: to make it a "
                + "standby in turn, move \(directory) aside and start it with --standby")
    }
}

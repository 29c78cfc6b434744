package import NodeSettings
import Platform
import Primitives
import Security
import Storage
import Store
import Telemetry

/// Follows a location until this node is promoted, and then creates its data directory.
package final class Standby: Sendable {
    /// What only the following thread uses.
    private struct Progress {
        let site: SiteFollower
        var next: Instant = .zero
        var watch: OldSiteWatch?
    }

    private static let maxFollowInterval: Instant.TimeAmount = .seconds(5)

    private let configuration: NodeConfiguration
    private let memberList: MemberList
    private let directory: StandbyDirectory
    private let target: BackupTarget
    private let identities: [AgeIdentity]
    private let reporter: StandbyReporter
    private let report: @Sendable (NodeLogEvent) -> Void
    private let startedAt: WallTime = Clock.wallTime()

    /// Returns nil if the node has its data, or is no standby.
    package init?(_ configuration: NodeConfiguration, report: @escaping @Sendable (NodeLogEvent) -> Void)
        throws
    {
        let directory: StandbyDirectory = StandbyDirectory(path: configuration.dataDirectory)
        guard !directory.isInitialized || directory.isMarked && !directory.unwritten.isEmpty else {
            if directory.isMarked { directory.unmark() }
            return nil
        }
        guard let settings = configuration.standby, let plan = configuration.backups.own else {
            guard directory.isMarked else { return nil }
            throw StartError.usage(
                "\(directory.path) is that of a standby: start the node with --standby and --backup-to"
                    + (directory.isInitialized ? "" : ", or delete the directory"))
        }
        self.configuration = configuration
        self.directory = directory
        self.report = report
        memberList = try MemberList(configuration)
        target = plan.target
        identities = try readIdentities(from: settings.identityFiles)
        var status: StandbyStatus = StandbyStatus()
        status.clusterName = configuration.clusterName
        status.memberCount = memberList.members.count
        reporter = StandbyReporter(
            status, of: configuration.name, in: memberList.cluster, sites: SiteDirectory(in: plan.target)
        ) { report(.warning("this standby can't follow \(plan.destination): \($0)")) }
    }

    /// Why the node rejects clients.
    package var summary: String {
        "\(configuration.name) is a standby, and serves no clients until parley promote"
    }

    package var metrics: [UInt8] {
        let status: StandbyStatus = reporter.status
        let until: WallTime = status.isLoaded ? status.completeUntil : startedAt
        var metrics: Metrics = Metrics()
        let lag: Metrics.Gauge = BackupMetrics.standbyLag(in: &metrics)
        let ready: Metrics.Gauge = metrics.gauge(
            "parley_standby_ready", help: "1 if this standby has loaded its stores, and can read their files."
        )
        metrics.set(lag, to: Double(max(0, Clock.wallTime().milliseconds - until.milliseconds)) / 1_000)
        metrics.set(ready, to: status.isLoaded && status.problems.isEmpty ? 1 : 0)
        return metrics.exposition(.prometheus)
    }

    /// Blocks until the data directory is ready. It stays empty if the site was promoted without this disk,
    /// so that the node joins its peers.
    package func run() throws {
        var progress: Progress = Progress(
            site: SiteFollower(of: target, identities: identities, for: configuration, memberList))
        _ = try startThread(named: "standby status", owning: reporter) { $0.run() }
        defer { reporter.stop() }
        while true {
            do {
                if try step(&progress) { break }
            } catch StartError.usage(let message) {
                throw StartError.usage(message)
            } catch {
                let message: String = (error as? StartError)?.message ?? "\(error)"
                reporter.fail(message.replacing("--identity", with: "--standby-identity"))
                CurrentThread.sleep(for: StandbyReporter.pollInterval)
            }
            CurrentThread.sleep(for: StandbyReporter.promotionPollInterval)
        }
        guard directory.isInitialized else {
            directory.unmark()
            return report(.notice("the location has this site's own backups: looking for its other nodes"))
        }
        _ = try startThread(named: "standby", owning: directory) { directory in
            while !directory.unwritten.isEmpty { CurrentThread.sleep(for: StandbyReporter.pollInterval) }
            directory.unmark()
        }
    }

    /// Returns whether the node can start.
    private func step(_ progress: inout Progress) throws -> Bool {
        guard let records = reporter.records else { return false }
        let site: SiteFollower = progress.site
        let pending: SiteRecord.Succession? = try currentSuccession(among: records, site)
        if let pending, records.contains(.cut(pending.identity)) {
            // Without the marker, the disk has been replaced, and the node may have voted.
            return try !directory.isMarked || seed(site, for: pending)
        }
        guard !directory.isInitialized else {
            throw BackupError("this node has no snapshot yet, so it needs the location of its promotion")
        }
        let start: Instant = Clock.now()
        if let pending, site.root != nil {
            try freeze(for: pending, records, &progress)
            return false
        }
        progress.watch = nil
        guard progress.next <= start else { return false }
        if site.root == nil || takeover(of: site, among: records) != nil { try site.chooseRoot() }
        guard let root = site.root?.backup else { return false }
        if let takeover = takeover(of: site, among: records) {
            throw BackupError(
                "another site has taken over, and has no backup yet; \(Promotion.abandoning(takeover))")
        }
        // A promoted site may have moved its backups away from the records of its promotion.
        if root.header.cluster == memberList.cluster, !root.keyspace.ancestors.isEmpty { return true }
        try check(root)
        try directory.mark(for: configuration)
        try site.advance(isFinal: false)
        publish(site, records)
        progress.next =
            start + min(.milliseconds(Int(site.interval.milliseconds / 2)), Self.maxFollowInterval)
        return false
    }

    /// Returns the succession by which another site has replaced the followed cluster.
    private func takeover(of site: SiteFollower, among records: Set<SiteRecord>) -> SiteRecord.Succession? {
        records.successions.first {
            $0.identity == site.root?.backup.keyspace.historyID && $0.successor != memberList.cluster
        }
    }

    /// Returns the succession that makes this site the current one. It is over once this site has been
    /// replaced in turn, as after failing back.
    private func currentSuccession(among records: Set<SiteRecord>, _ site: SiteFollower) throws
        -> SiteRecord.Succession?
    {
        let own: [SiteRecord.Succession] = records.validSuccessions.filter {
            $0.successor == memberList.cluster
        }
        if let open = own.first(where: { !records.contains(.serving($0.identity)) }) { return open }
        guard !own.isEmpty else { return nil }
        if let root = site.root, root.backup.header.cluster != memberList.cluster, !directory.isInitialized {
            return own.first { $0.identity == root.backup.keyspace.historyID }
        }
        let index: BackupIndex = try BackupIndex(
            BackupFiles(target, identities: identities), choice: HistoryChoice())
        for history in HistoryChoice.newest(of: index.roots) {
            if let found = own.first(where: { $0.history == history.id }) { return found }
            guard history.cluster == memberList.cluster, !history.isSuperseded else { continue }
            for id in history.lineage?.ancestors ?? [] {
                if let found = own.first(where: { $0.history == id }) { return found }
            }
        }
        return nil
    }

    private func check(_ root: LoadedBackup) throws(StartError) {
        guard root.header.cluster != memberList.cluster else {
            throw .usage(
                "\(target.text) has the backups of a cluster with this name and these members: give the "
                    + "standby site another --cluster-name")
        }
        guard root.keyspace.replicatesBackups else {
            throw .usage("a standby needs a cluster at format level 6, which stops when it is replaced")
        }
        let isEncrypted: Bool = root.keyspace.backupSetting?.recipients.isEmpty == false
        if isEncrypted, configuration.backups.own?.recipients == [] {
            throw .usage("the cluster encrypts its backups, so the standby needs --backup-recipient too")
        }
    }

    /// Returns why the location may not be where the cluster writes, and looks for a succession.
    private func locationProblem(of root: Keyspace, _ records: Set<SiteRecord>) -> String? {
        guard !records.locations.isEmpty else { return "the location has no identity: is it mounted?" }
        let id: UInt64? = root.backupSetting.flatMap { root.backupLocation(at: $0.destination)?.id }
        let hasLeft: Bool = root.historyID.map { records.contains(.retired($0)) } ?? false
        guard hasLeft || id.map({ !records.contains(.location($0)) }) == true else { return nil }
        return
            "the cluster has ended its backups here, so it would not stop: follow its new location"
    }

    private func publish(
        _ site: SiteFollower, _ records: Set<SiteRecord>, after verdict: OldSiteWatch.Verdict? = nil,
        for request: UInt64 = 0
    ) {
        let old: StandbyStatus = reporter.status
        let hadFailed: Bool = reporter.hasFailed
        var status: StandbyStatus = old
        site.describe(into: &status)
        status.request = request
        status.isFrozen = verdict != nil
        status.hasSeenStop = verdict == .stopped
        if let problem = site.root.flatMap({ locationProblem(of: $0.backup.keyspace, records) }) {
            status.problems.append(StoreProblem(site: problem))
        }
        if case .unsafe(let problem) = verdict { status.problems.append(StoreProblem(site: problem)) }
        reporter.status = status
        for problem in status.problems where !old.problems.contains(where: { $0.name == problem.name }) {
            report(.warning("this standby is not ready: \(problem.text)"))
        }
        if status.isLoaded, hadFailed || status.history != old.history {
            report(.notice("this standby follows the history \(status.history) in \(target.text)"))
        }
    }

    /// Reads the last files once the old site has stopped or counts as lost. Reads them again while that
    /// fails, and for each command, since the old site may have returned and copied more.
    private func freeze(
        for succession: SiteRecord.Succession, _ records: Set<SiteRecord>, _ progress: inout Progress
    )
        throws
    {
        let site: SiteFollower = progress.site
        let status: StandbyStatus = reporter.status
        let request: UInt64 = reporter.request
        let isRetryDue: Bool = !status.problems.isEmpty && progress.next <= Clock.now()
        guard !status.isFrozen || status.request != request || isRetryDue else { return }
        let watch: OldSiteWatch =
            progress.watch
            ?? OldSiteWatch(
                of: succession.identity, interval: site.interval, announcedAt: reporter.announcedAt,
                at: Clock.now())
        progress.watch = watch
        try site.advance(isFinal: false)
        let members: [String] = site.root?.backup.keyspace.memberList.active.map(\.name) ?? []
        guard
            let verdict = watch.verdict(
                on: members, from: reporter.records ?? records, lastSignOfLife: site.lastSignOfLife,
                at: Clock.now())
        else { return }
        try site.advance(isFinal: true)
        publish(site, records, after: verdict, for: request)
        progress.next = Clock.now() + StandbyReporter.pollInterval
    }

    /// Returns whether the directories have their states.
    private func seed(_ site: SiteFollower, for succession: SiteRecord.Succession) throws -> Bool {
        guard let cut: PromotionCut = try SiteDirectory(in: target).read(.cut(succession.identity)) else {
            return false
        }
        if directory.isInitialized {
            report(.notice("reading the states again that had no checkpoint since the promotion"))
            try site.seed(from: cut, where: directory.unwritten.contains)
        } else {
            try RestoreMarker.removeContents(of: directory.path)
            try site.seed(from: cut) { _ in true }
            report(.notice("this standby has been promoted"))
        }
        configuration.promotedStates.promotedAt = Clock.now()
        return true
    }
}

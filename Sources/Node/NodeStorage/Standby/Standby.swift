import BackupStorage
import Cryptography
import DiskIO
import NodeCore
package import NodeSettings
import Platform
import Primitives
import Store
import Synchronization
import Telemetry
import WAL

/// Follows a location until this node is promoted, and then creates its data directory.
///
/// A promoted replica writes its first checkpoint while it serves. Until all have, the file `standby` stays,
/// and a restart reads the missing states from the location again.
package final class Standby: Sendable {
    private struct State {
        var status: StandbyStatus
        var written: StandbyStatus?
        var records: Set<SiteRecord>?
        var failure: String?
        var isDone: Bool = false
    }

    private static let markerName: String = "standby"
    private static let pollInterval: Instant.TimeAmount = .seconds(1)
    private static let promotionPollInterval: Instant.TimeAmount = .milliseconds(50)
    private static let maxFollowInterval: Instant.TimeAmount = .seconds(5)
    /// How late an old site's marker or reaction may be before the site counts as lost.
    private static let tolerance: Instant.TimeAmount = .milliseconds(1_500)
    /// How long an old site may take to drain and to copy its last writes.
    private static let stopTimeout: Instant.TimeAmount = .seconds(25)

    private let configuration: NodeConfiguration
    private let memberList: MemberList
    private let target: BackupTarget
    private let sites: SiteDirectory
    private let identities: [AgeIdentity]
    private let report: @Sendable (NodeLogEvent) -> Void
    private let startedAt: WallTime = Clock.wallTime()
    private let state: Mutex<State>

    /// Returns nil if the node has its data, or is no standby.
    package init?(_ configuration: NodeConfiguration, report: @escaping @Sendable (NodeLogEvent) -> Void)
        throws
    {
        let directory: String = configuration.dataDirectory
        let hasData: Bool = Self.isInitialized(directory)
        guard !hasData || Self.isMarked(directory) && !Self.lacksCheckpoints(in: directory).isEmpty else {
            if Self.isMarked(directory) { try Files.remove("\(directory)/\(Self.markerName)") }
            return nil
        }
        guard let settings = configuration.standby, let plan = configuration.backups.own else {
            guard Self.isMarked(directory) else { return nil }
            throw StartError.usage(
                "\(directory) is that of a standby: start the node with --standby and --backup-to"
                    + (hasData ? "" : ", or delete the directory"))
        }
        self.configuration = configuration
        self.report = report
        memberList = try MemberList(configuration)
        target = plan.target
        sites = SiteDirectory(in: plan.target)
        identities = try readIdentities(from: settings.identityFiles)
        var status: StandbyStatus = StandbyStatus()
        status.clusterName = configuration.clusterName
        status.memberCount = memberList.members.count
        state = Mutex(State(status: status))
    }

    // MARK: Monitoring

    /// Why the node rejects clients.
    package var summary: String {
        "\(configuration.name) is a standby, and serves no clients until parley promote"
    }

    /// Whether a promotion would find the node ready.
    package var isFollowing: Bool {
        state.withLock { $0.status.isLoaded && $0.status.problems.isEmpty && $0.failure == nil }
    }

    package var metrics: [UInt8] {
        let until: WallTime = state.withLock { $0.status.isLoaded ? $0.status.completeUntil : startedAt }
        var metrics: Metrics = Metrics()
        let lag: Metrics.Gauge = BackupMetrics.standbyLag(in: &metrics)
        let ready: Metrics.Gauge = metrics.gauge(
            "parley_standby_ready", help: "1 if this standby has loaded its stores, and can read their files."
        )
        metrics.set(lag, to: Double(max(0, Clock.wallTime().milliseconds - until.milliseconds)) / 1_000)
        metrics.set(ready, to: isFollowing ? 1 : 0)
        return metrics.exposition(.prometheus)
    }

    // MARK: Following

    /// Blocks until the data directory is ready. It stays empty if the site was promoted without this disk,
    /// so that the node joins its peers.
    package func run() throws {
        let site: SiteFollower = SiteFollower(
            of: target, identities: identities, for: configuration, memberList)
        _ = try startThread(named: "standby status", owning: self) { $0.exchangeRecords() }
        defer { state.withLock { $0.isDone = true } }
        var next: Instant = .zero
        while true {
            do {
                if try step(site, isDue: next <= Clock.now(), next: &next) { break }
            } catch StartError.usage(let message) {
                throw StartError.usage(message)
            } catch {
                fail((error as? StartError)?.message ?? "\(error)")
                CurrentThread.sleep(for: Self.pollInterval)
            }
            CurrentThread.sleep(for: Self.promotionPollInterval)
        }
        try? sites.remove(.standby(memberList.cluster, node: configuration.name))
        guard Self.isInitialized(configuration.dataDirectory) else {
            try? Files.remove("\(configuration.dataDirectory)/\(Self.markerName)")
            return report(.notice("this site has been promoted: joining its other nodes"))
        }
        _ = try startThread(named: "standby", owning: configuration.dataDirectory) { directory in
            while !Self.lacksCheckpoints(in: directory).isEmpty {
                CurrentThread.sleep(for: Self.pollInterval)
            }
            try? Files.remove("\(directory)/\(Self.markerName)")
        }
    }

    /// Returns whether the node can start.
    private func step(_ site: SiteFollower, isDue: Bool, next: inout Instant) throws -> Bool {
        guard let records = state.withLock({ $0.records }) else { return false }
        let directory: String = configuration.dataDirectory
        // A succession is over once the successor has been replaced in turn, as after failing back.
        let pending: SiteRecord.Succession? = try currentSuccession(among: records, site)
        if let pending, records.contains(.cut(pending.identity)) {
            // Without the marker, the disk has been replaced, and the node may have voted.
            guard Self.isMarked(directory) else { return true }
            guard let cut: PromotionCut = try sites.read(.cut(pending.identity)) else { return false }
            try seed(site, from: cut)
            return true
        }
        guard !Self.isInitialized(directory) else {
            throw BackupError("the record of this site's promotion is missing")
        }
        if let pending, site.root != nil {
            if !state.withLock({ $0.status.isFrozen && $0.status.problems.isEmpty && $0.failure == nil }),
                isDue || !isFrozen
            {
                try freeze(site, for: pending)
                next = Clock.now() + Self.pollInterval
            }
            return false
        }
        guard isDue else { return false }
        let start: Instant = Clock.now()
        let history: HistoryID? = pending?.history ?? configuration.standby?.history
        if site.root == nil { try site.chooseRoot(history) }
        try check(site)
        if !Self.isMarked(directory) { try mark() }
        try site.advance(history: history, isFinal: false)
        publish(site) { $0.isFrozen = false }
        next = start + min(.milliseconds(Int(interval(of: site).milliseconds / 2)), Self.maxFollowInterval)
        return false
    }

    private var isFrozen: Bool { state.withLock { $0.status.isFrozen } }

    /// Returns the succession that makes this site the current one.
    private func currentSuccession(among records: Set<SiteRecord>, _ site: SiteFollower) throws
        -> SiteRecord.Succession?
    {
        let own: [SiteRecord.Succession] = records.successions.filter { $0.successor == memberList.cluster }
        if let open = own.first(where: { !records.contains(.serving($0.identity)) }) { return open }
        let isPromoted: Bool = Self.isInitialized(configuration.dataDirectory)
        guard !own.isEmpty else { return nil }
        if let root = site.root, root.backup.header.cluster != memberList.cluster, !isPromoted {
            return own.first { $0.identity == root.backup.keyspace.historyID }
        }
        let index: BackupIndex = try BackupIndex(
            BackupFiles(target, identities: identities), choice: HistoryChoice())
        let current: [BackupHistory] = HistoryChoice.newest(of: index.roots)
        for history in current {
            let line: [HistoryID] =
                [history.id] + (history.cluster == memberList.cluster ? history.lineage?.ancestors ?? [] : [])
            if let found = line.lazy.compactMap({ id in own.first { $0.history == id } }).first {
                return found
            }
        }
        return nil
    }

    private func interval(of site: SiteFollower) -> Instant.TimeAmount {
        .milliseconds(Int(site.root?.backup.keyspace.backupSetting?.incrementalMilliseconds ?? 1_000))
    }

    private func check(_ site: SiteFollower) throws(StartError) {
        guard let root = site.root?.backup else { return }
        guard root.header.cluster != memberList.cluster else {
            throw .usage(
                "\(target.text) has the backups of a cluster with this name and these members: give the "
                    + "standby site another --cluster-name")
        }
        guard root.keyspace.replicatesBackups else {
            throw .usage("a standby needs a cluster at format level 6, which stops when it is replaced")
        }
        if root.keyspace.backupSetting?.recipients.isEmpty == false,
            configuration.backups.own?.recipients == []
        {
            throw .usage("the cluster encrypts its backups, so the standby needs --backup-recipient too")
        }
    }

    private func publish(_ site: SiteFollower, _ change: (inout StandbyStatus) -> Void) {
        var status: StandbyStatus = state.withLock { $0.status }
        let old: StandbyStatus = status
        site.describe(into: &status)
        status.isLoaded = site.root != nil
        change(&status)
        let hadFailed: Bool = state.withLock { state in
            status.request = state.status.request
            state.status = status
            return state.failure.take() != nil
        }
        for problem in status.problems where !old.problems.contains(where: { $0.name == problem.name }) {
            report(.warning("this standby can't follow \(problem.name): \(problem.message)"))
        }
        if status.isLoaded, hadFailed || status.history != old.history {
            report(.notice("this standby follows the history \(status.history) in \(target.text)"))
        }
    }

    private func fail(_ reason: String) {
        guard state.withLock({ exchange(&$0.failure, with: reason) }) != reason else { return }
        report(.warning("this standby can't follow \(target.text): \(reason)"))
    }

    /// Lists `sites` and answers requests, also while the other thread is loading.
    private func exchangeRecords() {
        var nextListing: Instant = .zero
        while !state.withLock({ $0.isDone }) {
            do {
                if nextListing <= Clock.now() {
                    nextListing = Clock.now() + Self.pollInterval
                    let records: Set<SiteRecord> = try sites.list()
                    let request: UInt64? = records.compactMap {
                        if case .request(let id) = $0 { id } else { nil }
                    }
                    .max()
                    let isPromoting: Bool = records.successions.contains {
                        $0.successor == memberList.cluster && !records.contains(.cut($0.identity))
                    }
                    if isPromoting || request != nil { nextListing = .zero }
                    state.withLock { state in
                        state.records = records
                        state.status.request = request ?? state.status.request
                        if !records.contains(.standby(memberList.cluster, node: configuration.name)) {
                            state.written = nil
                        }
                    }
                }
                try writeStatus()
            } catch {
                fail("\(error)")
                CurrentThread.sleep(for: Self.pollInterval)
            }
            CurrentThread.sleep(for: Self.promotionPollInterval)
        }
    }

    private func writeStatus() throws {
        var (status, written, failure) = state.withLock { ($0.status, $0.written, $0.failure) }
        if let failure { status.problems.append(StoreProblem(name: Namespace.defaultName, message: failure)) }
        // The marker shows that the location has been read, so that no mistyped path is created.
        guard Self.isMarked(configuration.dataDirectory), !state.withLock({ $0.isDone }),
            status.request != written?.request
                || (status.isFrozen || written?.isFrozen == true) && status != written
        else { return }
        try sites.write(.standby(memberList.cluster, node: configuration.name), status)
        state.withLock { $0.written = status }
    }

    // MARK: Promotion

    /// Waits until the old site has stopped or counts as lost, and reads its last files.
    private func freeze(_ site: SiteFollower, for succession: SiteRecord.Succession) throws {
        let start: Instant = Clock.now()
        let interval: Instant.TimeAmount = interval(of: site)
        let reaction: Instant =
            start + Succession.pollInterval(for: interval, hasStandby: true) + Self.tolerance
        let members: [String] = site.root?.backup.keyspace.memberList.active.map(\.name) ?? []
        var stopped: [String] = []
        while true {
            let records: Set<SiteRecord> = state.withLock { $0.records } ?? []
            guard records.contains(.succession(succession)) else { return }
            try site.advance(history: succession.history, isFinal: false)
            let stopping: [String] = members.filter {
                records.contains(.stopping(succession.identity, node: $0))
            }
            stopped = members.filter { records.contains(.stopped(succession.identity, node: $0)) }
            let now: Instant = Clock.now()
            let isSilent: Bool = stopping.isEmpty && now - site.lastSignOfLife > interval + Self.tolerance
            let areStopped: Bool = stopping.allSatisfy(stopped.contains) || now > start + Self.stopTimeout
            if isFrozen || isSilent || stopped == members || now > reaction && areStopped { break }
            CurrentThread.sleep(for: Self.promotionPollInterval)
        }
        try site.advance(history: succession.history, isFinal: true)
        publish(site) { status in
            status.isFrozen = true
            status.hasSeenStop = stopped == members
        }
    }

    private func seed(_ site: SiteFollower, from cut: PromotionCut) throws {
        let directory: String = configuration.dataDirectory
        if Self.isInitialized(directory) {
            report(.notice("reading the states again that had no checkpoint since the promotion"))
            try site.seed(from: cut, where: Self.lacksCheckpoints(in: directory).contains)
        } else {
            try RestoreMarker.removeContents(of: directory)
            try site.seed(from: cut) { _ in true }
            report(.notice("this standby has been promoted"))
        }
    }

    // MARK: The data directory

    private func mark() throws {
        let directory: String = configuration.dataDirectory
        try RestoreMarker.checkUnused(configuration)
        try Files.createDirectory(directory)
        _ = try Files.open("\(directory)/\(Self.markerName)", .createOrUpdate)
        try Files.syncDirectory(directory)
    }

    private static func isMarked(_ directory: String) -> Bool {
        (try? Files.list(directory))?.contains(markerName) ?? false
    }

    static func isInitialized(_ directory: String) -> Bool {
        (try? Files.list(directory))?.contains("identity") ?? false
    }

    private static func lacksCheckpoints(in directory: String) -> [String] {
        ([directory] + ReplicaDirectory.all(in: directory).map(\.path)).filter { path in
            isInitialized(path)
                && (try? CheckpointStore(disk: ReadOnlyDisk(), directory: "\(path)/checkpoints").list()
                    .isEmpty)
                    ?? true
        }
    }
}

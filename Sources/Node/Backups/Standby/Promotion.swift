import Platform
package import Primitives
package import Storage
import Store

/// Makes a standby site take over. It needs only the location, and can be repeated after any interruption.
///
/// It asks the standby nodes for their status, records the succession, waits until they have read the old
/// site's last files, and writes the cut from which all of them continue.
package struct Promotion {
    package struct Outcome {
        package let clusterName: String
        /// No write before this time is missing.
        package let completeUntil: WallTime
        /// Whether all nodes of the old site have confirmed that they have stopped.
        package let hasOldSiteStopped: Bool
        package let warnings: [String]
    }

    private typealias Answers = [ClusterID: [String: StandbyStatus]]

    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)
    /// How long a standby node may take to answer, once a majority has.
    private static let answerTimeout: Instant.TimeAmount = .seconds(2)
    private static let requestTimeout: Instant.TimeAmount = .seconds(10)
    /// For this long after a promotion, a command may be its repetition.
    private static let repetitionMilliseconds: Int64 = 3_600_000
    private static let stepTimeout: Instant.TimeAmount = .seconds(120)

    /// Chooses among several standby sites.
    package var clusterName: String?
    /// Confirms the followed history, if others may be current.
    package var history: HistoryID?
    /// Whether the standby may lack writes that the location is known to have had.
    package var allowsLoss: Bool = false
    private let location: String
    private let sites: SiteDirectory

    package init(_ location: String, variables: (String) -> String?) throws(BackupError) {
        self.location = location
        sites = SiteDirectory(in: try BackupTarget(location, variables: variables))
    }

    /// Returns nil if an earlier command has already promoted the site.
    package func run(onProgress: (String) -> Void) throws -> Outcome? {
        let records: Set<SiteRecord> = try sites.list()
        guard !records.locations.isEmpty else {
            throw BackupError(
                "\(location) has no scheduled backups at format level 6: is the path right, and mounted?")
        }
        let last: (record: SiteRecord.Succession, details: SuccessionDetails)? = try records.validSuccessions
            .compactMap { record in
                try sites.read(.succession(record)).map { (record, $0 as SuccessionDetails) }
            }
            .max { $0.1.time < $1.1.time }
        if let last, records.openSuccessions.contains(last.record),
            records.contains(.cut(last.record.identity)),
            clusterName.map({ $0 == last.details.clusterName }) ?? records.standbyNodes.isEmpty
        {
            try awaitServing(last.record)
            onProgress("\(last.details.clusterName) is serving")
            return nil
        }
        let answers: Answers = try ask(records)
        if let last, records.contains(.serving(last.record.identity)), isRecent(last.details),
            clusterName == last.details.clusterName,
            // A site may be a standby again, or have the name of the one that it follows.
            !answers.values.flatMap(\.values).contains(where: {
                $0.clusterName == clusterName && $0.identity != last.record.identity
            })
        {
            onProgress("\(last.details.takeover): there is nothing to promote")
            return nil
        }
        guard !records.standbyNodes.isEmpty else {
            let since: String = last.map { "; \($0.details.takeover)" } ?? ""
            throw BackupError("no standby follows \(location)\(since)")
        }
        let (cluster, statuses) = try chooseSite(among: answers)
        if let last, clusterName == nil, last.details.bystanders.contains(cluster), isRecent(last.details) {
            throw BackupError(
                "\(last.details.clusterName) has just been promoted: to promote another site, name it "
                    + "with --cluster-name")
        }
        guard let status = statuses.values.first(where: \.isLoaded) else { throw notLoaded(statuses) }
        var succession: SiteRecord.Succession = .init(
            of: status.identity, history: status.history, by: cluster)
        let details: SuccessionDetails = SuccessionDetails(
            clusterName: status.clusterName, time: Clock.wallTime(),
            bystanders: answers.keys.filter { $0 != cluster })
        if !allowsLoss, let obstacle = obstacles(to: status.placements, on: Set(statuses.keys)).first {
            throw BackupError("\(obstacle); to promote the site all the same, add --allow-loss")
        }
        if let begun = records.successions.first(where: {
            $0.identity == status.identity && $0.successor == cluster
        }) {
            succession = begun
        } else {
            try check(statuses, follow: succession)
            try record(succession, details)
        }
        onProgress("the succession is recorded; waiting for the old site's last writes")
        let reports: [StandbyStatus] = try awaitReports(of: Array(statuses.keys), in: cluster, succession)
        let cut: PromotionCut = try sites.read(.cut(succession.identity)) ?? PromotionCut(of: reports)
        // The old site may have begun a new history just before.
        if let history = cut[Namespace.defaultName]?.history, history != succession.history {
            let old: SiteRecord.Succession = succession
            succession = .init(of: old.identity, history: history, by: cluster)
            try sites.write(.succession(succession), details)
            try sites.remove(.succession(old))
        }
        try sites.write(.cut(succession.identity), cut)
        onProgress("starting \(status.clusterName)")
        try awaitServing(succession)
        return Outcome(
            clusterName: status.clusterName,
            completeUntil: reports.map(\.completeUntil).min() ?? status.completeUntil,
            hasOldSiteStopped: reports.allSatisfy(\.hasSeenStop),
            warnings: Set(reports.flatMap(\.problems).map(\.text)).sorted()
                // The last files may have added namespaces.
                + obstacles(to: reports.first?.placements ?? [], on: Set(statuses.keys))
                + cut.omitted.map { "the namespace \($0) was left out" })
    }

    /// What to do about a successor that will never serve.
    static func abandoning(_ record: SiteRecord.Succession) -> String {
        "if that site is lost for good, delete \(SiteRecord.succession(record).name) and "
            + "\(SiteRecord.cut(record.identity).name) in the location's directory "
            + "\(SiteRecord.directory), and promote another standby, or use parley restore"
    }

    private func isRecent(_ details: SuccessionDetails) -> Bool {
        Clock.wallTime().milliseconds - details.time.milliseconds < Self.repetitionMilliseconds
    }

    /// Returns why stores would not serve at once.
    private func obstacles(to placements: [StorePlacement], on running: Set<String>) -> [String] {
        placements.compactMap { store in
            let absent: [String] = store.nodes.filter { !running.contains($0) }
            if absent.count * 2 >= store.nodes.count {
                return "\(store.name) can't serve without \(absent.joined(separator: ", "))"
            }
            return store.isDeferred
                ? "\(store.name) needs the memory of hosts, which can only join later" : nil
        }
    }

    /// Returns the status of each standby site's running nodes by name.
    private func ask(_ records: Set<SiteRecord>) throws -> Answers {
        let nodes: [SiteRecord] = records.standbyNodes
        guard !nodes.isEmpty else { return [:] }
        for case .request(let old) in records { try sites.remove(.request(old)) }
        let request: UInt64 = max(1, Entropy.seed())
        try sites.write(.request(request))
        defer { try? sites.remove(.request(request)) }
        let start: Instant = Clock.now()
        while true {
            var answers: Answers = [:]
            for (record, status) in try read(nodes) where status.request == request {
                if case .standby(let cluster, let node) = record {
                    answers[cluster, default: [:]][node] = status
                }
            }
            let timeout: Instant.TimeAmount =
                candidates(among: answers).isEmpty ? Self.requestTimeout : Self.answerTimeout
            let isComplete: Bool = answers.values.reduce(0) { $0 + $1.count } == nodes.count
            if isComplete || Clock.now() - start > timeout { return answers }
            CurrentThread.sleep(for: Self.pollInterval)
        }
    }

    /// Returns the sites that have the requested name and a running majority.
    private func candidates(among answers: Answers) -> Answers {
        answers.filter { _, statuses in
            statuses.values.allSatisfy {
                clusterName ?? $0.clusterName == $0.clusterName && statuses.count * 2 > $0.memberCount
            }
        }
    }

    private func chooseSite(among answers: Answers) throws -> (ClusterID, [String: StandbyStatus]) {
        let ready: Answers = candidates(among: answers)
        if let site = ready.first, ready.count == 1 { return (site.key, site.value) }
        let found: String = answers.values.map { statuses in
            let first: StandbyStatus = statuses.values.first ?? StandbyStatus()
            return "\(first.clusterName) (\(statuses.count) of \(first.memberCount) nodes)"
        }.sorted().joined(separator: ", ")
        throw BackupError(
            (ready.isEmpty
                ? "no standby site\(clusterName.map { " named \($0)" } ?? "") has a running majority"
                : "several standby sites follow \(location): choose one with --cluster-name")
                + (found.isEmpty ? "" : "; these have answered: \(found)"))
    }

    private func read(_ nodes: [SiteRecord]) throws -> [(SiteRecord, StandbyStatus)] {
        try nodes.concurrentMap(limit: 8) { [sites] record -> (SiteRecord, StandbyStatus)? in
            try sites.read(record).map { (record, $0) }
        }.compactMap(\.self)
    }

    private func notLoaded(_ statuses: [String: StandbyStatus]) -> BackupError {
        let problem: String? = statuses.values.flatMap(\.problems).first?.message
        return BackupError(
            problem.map { "the standby can't load the backups: \($0)" }
                ?? "the standby is still loading the backups: try again when parley_standby_ready is 1")
    }

    /// Throws unless the standby could serve, because the succession stops the old site.
    private func check(_ statuses: [String: StandbyStatus], follow succession: SiteRecord.Succession) throws {
        let loaded: [StandbyStatus] = statuses.values.filter {
            $0.isLoaded && $0.history == succession.history
        }
        guard loaded.allSatisfy({ loaded.count * 2 > $0.memberCount }) else { throw notLoaded(statuses) }
        guard history ?? succession.history == succession.history else {
            throw BackupError(
                "the standby follows the history \(succession.history): restart its nodes with "
                    + "--standby-history"
            )
        }
        if history == nil, let rival = loaded.flatMap(\.rivals).first {
            throw BackupError(
                "the standby follows the history \(succession.history), but \(rival) may be the current one "
                    + "(see parley backup list): confirm with --history \(succession.history), or restart "
                    + "its nodes with --standby-history")
        }
        try checkComplete(loaded)
    }

    private func checkComplete(_ statuses: [StandbyStatus]) throws {
        guard !allowsLoss, let problem = statuses.flatMap(\.problems).first else { return }
        throw BackupError(
            "the standby may lack writes: \(problem.text); try again, or add --allow-loss to continue "
                + "without them")
    }

    /// Of two commands that record different successors at once, at least one sees the other's record.
    private func record(_ succession: SiteRecord.Succession, _ details: SuccessionDetails) throws {
        func checkRivals(undoing: Bool) throws {
            let all: [SiteRecord.Succession] = try sites.list().successions
            guard
                let rival = all.first(where: {
                    $0.identity == succession.identity && $0.successor != succession.successor
                })
            else { return }
            if undoing { try sites.remove(.succession(succession)) }
            throw BackupError("another standby site is taking over; \(Self.abandoning(rival))")
        }
        try checkRivals(undoing: false)
        try sites.write(.succession(succession), details)
        try checkRivals(undoing: true)
    }

    private func awaitReports(of nodes: [String], in cluster: ClusterID, _ succession: SiteRecord.Succession)
        throws -> [StandbyStatus]
    {
        var reports: [StandbyStatus] = []
        var majoritySince: Instant?
        try wait(for: "the standby nodes to read the last files") {
            reports = try read(nodes.map { .standby(cluster, node: $0) }).map(\.1).filter {
                $0.isFrozen && $0.identity == succession.identity
            }
            guard Set(reports.map(\.history)).count == 1 else { return false }
            guard let first = reports.first, reports.count * 2 > first.memberCount else { return false }
            let since: Instant = majoritySince ?? Clock.now()
            majoritySince = since
            return reports.count == nodes.count || Clock.now() - since > Self.answerTimeout
        }
        try checkComplete(reports)
        return reports
    }

    private func awaitServing(_ succession: SiteRecord.Succession) throws {
        try wait(for: "the new site to serve: see the logs of its nodes; \(Self.abandoning(succession))") {
            try sites.list().contains(.serving(succession.identity))
        }
    }

    private func wait(for subject: String, until isDone: () throws -> Bool) throws {
        let deadline: Instant = Clock.now() + Self.stepTimeout
        while try !isDone() {
            guard Clock.now() < deadline else { throw BackupError("timed out waiting for \(subject)") }
            CurrentThread.sleep(for: Self.pollInterval)
        }
    }
}

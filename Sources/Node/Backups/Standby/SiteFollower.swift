import NodeSettings
import Platform
import Primitives
import Security
import Storage
import Store

/// Holds the current state of `default`, and of the stores that this node will host after a promotion.
///
/// The nodes' markers show which stores have new files, so an idle cluster's shards cost no request.
final class SiteFollower {
    private static let requestsAtOnce: Int = 16
    /// The interval of looking for a new history of the cluster, and of placing the namespaces again.
    private static let reviewInterval: Instant.TimeAmount = .seconds(10)
    private static let silence: Instant.TimeAmount = .seconds(2)
    /// By how much more than three intervals one store's backups may be behind the others.
    private static let maxSkew: Instant.TimeAmount = .seconds(30)
    private static let maxRetryDelay: Instant.TimeAmount = .seconds(30)

    private(set) var root: StoreFollower?
    /// The other histories that may be current.
    private(set) var rivals: [HistoryID] = []
    /// When a marker was last seen to change.
    private(set) var lastSignOfLife: Instant = Clock.now()
    private var shards: [String: (group: GroupID, follower: StoreFollower)] = [:]
    private var hosted: [Namespace] = []
    private var placements: [StorePlacement] = []
    private var memoryProblem: String?
    private var isSeeding: Bool = false
    private var loadsAtOnce: Int = 1
    private var problems: [String: String] = [:]
    private var markers: [BackupMarker] = []
    private var claimedHistories: Set<HistoryID> = []
    private var nextReview: Instant = .zero
    private var nextLoad: (time: Instant, delay: Instant.TimeAmount) = (.zero, .zero)
    private let configuration: NodeConfiguration
    private let memberList: MemberList
    private let target: BackupTarget
    private let identities: [AgeIdentity]

    init(
        of target: BackupTarget, identities: [AgeIdentity], for configuration: NodeConfiguration,
        _ memberList: MemberList
    ) {
        self.target = target
        self.identities = identities
        self.configuration = configuration
        self.memberList = memberList
    }

    /// A reader caches headers and their failures, so each pass gets its own.
    private var files: BackupFiles {
        BackupFiles(target, identities: identities, maxMemory: isSeeding ? nil : configuration.memory.warning)
    }

    private var followers: [StoreFollower] { (root.map { [$0] } ?? []) + shards.values.map(\.follower) }

    /// The interval of the followed cluster's incremental files and markers.
    var interval: Instant.TimeAmount {
        .milliseconds(Int(root?.backup.keyspace.backupSetting?.incrementalMilliseconds ?? 1_000))
    }

    func describe(into status: inout StandbyStatus) {
        status.identity = root?.backup.keyspace.historyID ?? .zero
        status.history = root?.history ?? .zero
        status.positions = followers.map(\.position)
        status.problems = problems.sorted { $0.key < $1.key }.map { StoreProblem(name: $0, message: $1) }
        status.isLoaded = root != nil
        status.rivals = rivals
        status.placements = placements
        if let memoryProblem { status.problems.append(StoreProblem(site: memoryProblem)) }
        let newest: Int64 = followers.map(\.completeUntil.milliseconds).max() ?? 0
        for store in followers
        where problems[store.name] == nil
            && newest - store.completeUntil.milliseconds > (interval * 3 + Self.maxSkew).milliseconds
        {
            status.problems.append(
                StoreProblem(name: store.name, message: "its backups end at \(store.completeUntil.rfc3339)"))
        }
        let absent: [WallTime] = hosted.filter { shards[$0.name] == nil }.map(\.createdAt)
        status.completeUntil = (followers.map(\.completeUntil) + absent).min() ?? WallTime(milliseconds: 0)
    }

    // MARK: Following

    /// Loads `default` unless the followed history is still current.
    func chooseRoot() throws(BackupReadError) {
        let index: BackupIndex = try BackupIndex(files, choice: HistoryChoice())
        var current: [BackupHistory] = HistoryChoice.newest(of: index.roots)
        // A replaced history is never followed, because it lacks later writes and revocations.
        if let named = configuration.standby?.history {
            let own: [BackupHistory] = current.filter { $0.id == named }
            current = own.isEmpty ? current.filter { $0.lineage?.ancestors.contains(named) == true } : own
            guard !current.isEmpty else {
                throw BackupReadError(.notFound, "no current history is or continues \(named)")
            }
        }
        guard let chosen = current.first(where: { $0.id == root?.history || current.count == 1 }) else {
            let choices: String = current.map { "\($0.id)" }.joined(separator: ", ")
            throw BackupReadError(
                .notFound,
                current.isEmpty
                    ? "it has no scheduled backups"
                    : "several histories are current (\(choices)): choose one with --standby-history")
        }
        rivals = current.map(\.id).filter { $0 != chosen.id }
        root?.acknowledgeHistories()
        if let root, root.history == chosen.id, !root.needsReload { return }
        if root?.history != chosen.id { (shards, hosted, problems) = ([:], [], [:]) }
        root = nil
        root = try StoreFollower(
            Namespace.defaultName, from: chosen, beside: index.roots, upTo: nil, in: index.files)
        problems[Namespace.defaultName] = root?.failure?.message
        nextReview = .zero
    }

    private func readMarkers() throws(BackupReadError) {
        guard let root else { return }
        let names: [String] = root.backup.keyspace.memberList.active.map {
            BackupMarker.name(of: root.history, node: $0.name)
        }
        let found: [BackupMarker] = try names.concurrentMap(limit: Self.requestsAtOnce) { [files] in
            if case .success(let marker) = try files.marker(at: $0) { marker } else { nil as BackupMarker? }
        }.compactMap(\.self)
        guard !found.isEmpty, exchange(&markers, with: found) != found else { return }
        lastSignOfLife = Clock.now()
    }

    /// Applies what is new. `isFinal` looks at every store, whatever the markers say.
    func advance(isFinal: Bool) throws {
        let now: Instant = Clock.now()
        try readMarkers()
        // The markers also fall silent when the cluster begins a new history.
        let isReview: Bool = isFinal || nextReview <= now || now - lastSignOfLife > Self.silence
        let claims: [HistoryID: [BackupMarker.Claim]] = Dictionary(
            grouping: markers.flatMap(\.claims), by: \.history)
        // The claim of an unknown history may be that of a followed store which has branched.
        let hasNewClaims: Bool = !Set(claims.keys).isSubset(of: claimedHistories)
        claimedHistories = Set(claims.keys)
        let failures: [(String, String?)] = try followers.concurrentMap(limit: Self.requestsAtOnce) {
            [files] store in
            let lists: Bool = isFinal || hasNewClaims || isReview && store.name == Namespace.defaultName
            do throws(BackupReadError) {
                try store.advance(
                    with: claims[store.history] ?? [], lists: lists, isFinal: isFinal, in: files)
                return (store.name, nil)
            } catch { return (store.name, error.message) }
        }
        for (name, failure) in failures { problems[name] = failure }
        if root.map({ $0.hasNewHistory || $0.needsReload }) ?? true || nextReview <= now && !rivals.isEmpty {
            try chooseRoot()
        }
        // A node that was paused may find that its site has been promoted without it.
        guard let root, root.backup.header.cluster != memberList.cluster else { return }
        if exchange(&root.hasNewCatalogue, with: false) || nextReview <= now {
            var copy: LoadedBackup = root.backup
            let previous: [GroupID] = hosted.map(\.group)
            _ = try place(&copy, omitting: [])
            hosted.removeAll(where: \.isDeferred)
            if hosted.map(\.group) != previous { nextLoad = (.zero, .zero) }
            nextReview = now + Self.reviewInterval
        }
        guard isFinal || hasNewClaims || nextLoad.time <= now else { return }
        try loadShards(at: nil)
        nextLoad.delay = problems.isEmpty ? .zero : min(nextLoad.delay * 2 + .seconds(1), Self.maxRetryDelay)
        nextLoad.time = Clock.now() + nextLoad.delay
    }

    /// Places the namespaces by the state alone, so that all members agree, and drops those of other nodes.
    private func place(_ root: inout LoadedBackup, omitting omitted: [String]) throws(StartError)
        -> NamespaceRestore
    {
        var options: RestoreOptions = RestoreOptions()
        options.namespaces.omitted = omitted.filter { !root.keyspace.shards(of: $0).isEmpty }
        var namespaces: NamespaceRestore = try NamespaceRestore(&root, options, configuration, memberList)
        try namespaces.place(&root)
        loadsAtOnce = namespaces.budget.concurrency
        hosted = root.keyspace.namespaces().filter { namespaces.isHosted($0.name) }
        placements = root.keyspace.namespaces().filter(\.isReady).map {
            StorePlacement(name: $0.name, nodes: $0.replicas.map(\.nodeName), isDeferred: $0.isDeferred)
        }
        let deferred: [Int] = hosted.filter(\.isDeferred).map(\.restored.deferredBytes)
        let resident: Int = hosted.compactMap { shards[$0.name]?.follower.backup.keyspace.memoryUsage.total }
            .reduce(root.keyspace.memoryUsage.total, +)
        let isFitting: Bool = (try? namespaces.budget.check(needing: resident + (deferred.max() ?? 0))) != nil
        memoryProblem = isFitting ? nil : "\(configuration.name) has too little memory for its shards"
        let groups: Set<GroupID> = Set(hosted.map(\.group))
        shards = shards.filter { groups.contains($0.value.group) }
        problems = problems.filter { name, _ in
            name == Namespace.defaultName || hosted.contains { $0.name == name }
        }
        return namespaces
    }

    /// Loads the hosted stores that are missing, or that their incremental files can't bring to the cut.
    private func loadShards(at cut: PromotionCut?) throws(BackupReadError) {
        let needed: [Namespace] = hosted.filter { entry in
            guard let store = shards[entry.name]?.follower else { return true }
            guard let cut else { return store.hasNewHistory || store.needsReload }
            return cut[entry.name].map { $0 != store.position } ?? false
        }
        guard !needed.isEmpty, let root else { return }
        let index: BackupIndex = try BackupIndex(files, choice: HistoryChoice())
        let owner: BackupHistory? = index.roots.first { $0.id == root.history }
        let results: [Result<StoreFollower, BackupReadError>] = try needed.concurrentMap(limit: loadsAtOnce) {
            [shards, cluster = root.backup.header.cluster] entry in
            Result { () throws(BackupReadError) in
                let all: [BackupHistory] = try index.histories(of: [entry.name] + index.unnamedStores)
                let group: ClusterID = Namespace.clusterID(of: entry.group, in: cluster)
                let end: StorePosition? = cut?[entry.name]
                let named: BackupHistory? = all.first { $0.id == end?.history }
                let history: BackupHistory =
                    if let named { named } else {
                        try index.history(among: all, cluster: group, under: owner, at: .latest)
                    }
                if cut == nil, let old = shards[entry.name]?.follower, old.history == history.id,
                    !old.needsReload
                {
                    old.acknowledgeHistories()
                    return old
                }
                return try StoreFollower(
                    entry.name, from: history, beside: all, upTo: end?.index, in: index.files)
            }
        }
        for (entry, result) in zip(needed, results) {
            switch result {
            case .success(let follower):
                if shards[entry.name]?.follower !== follower {
                    problems[entry.name] = follower.failure?.message
                }
                shards[entry.name] = (entry.group, follower)
            case .failure(let error):
                if cut != nil { throw error.about(entry.name) }
                problems[entry.name] = error.message
            }
        }
    }

    // MARK: Promotion

    /// Brings the stores to the cut, and creates their directories. Only those that `isNeeded` selects get
    /// their state.
    func seed(from cut: PromotionCut, where isNeeded: (_ directory: String) -> Bool) throws {
        guard let end = cut[Namespace.defaultName] else { throw BackupError("the cut lacks default") }
        isSeeding = true
        _ = try followers.concurrentMap(limit: Self.requestsAtOnce) { [files] store in
            guard let end = cut[store.name], end.history == store.history, store.position.index < end.index
            else { return }
            // A failure leaves the store to be loaded again.
            try? store.advance(with: [], lists: true, isFinal: true, upTo: end.index, in: files)
        }
        if root?.position != end {
            root = nil
            let index: BackupIndex = try BackupIndex(files, choice: HistoryChoice())
            guard let history = index.roots.first(where: { $0.id == end.history }) else {
                throw BackupError("the history \(end.history) is missing")
            }
            root = try StoreFollower(end.name, from: history, beside: [], upTo: end.index, in: index.files)
        }
        guard let root else { return }
        var state: LoadedBackup = root.backup
        var namespaces: NamespaceRestore = try place(&state, omitting: cut.omitted)
        hosted.removeAll { entry in
            let replica: NodeID = entry.replica(on: memberList.localID)?.id ?? .zero
            return !isNeeded(
                ReplicaDirectory(group: entry.group, replica: replica, in: configuration.dataDirectory).path)
        }
        namespaces.keepsStates = true
        // Those that wait for hosts do not fit into the memory together.
        let batches: [[Namespace]] =
            hosted.filter(\.isDeferred).map { [$0] } + [hosted.filter { !$0.isDeferred }]
        for batch in batches {
            hosted = batch
            try loadShards(at: cut)
            // The states are consumed, so a second attempt loads them again.
            let stores: [StoreFollower] = batch.compactMap { shards.removeValue(forKey: $0.name)?.follower }
            if let short = (stores + [root]).first(where: { cut[$0.name] ?? $0.position != $0.position }) {
                throw BackupError("the files of \(short.name) end before the entry at which it was promoted")
            }
            _ = try stores.concurrentMap(limit: Self.requestsAtOnce) { [namespaces] store in
                try namespaces.write(store.name, from: store.take()) { _, _, _ in }
            }
        }
        self.root = nil
        _ = root.take()
        for name in namespaces.names { namespaces.complete(name, bytes: 0) }
        if isNeeded(configuration.dataDirectory) { try namespaces.finish(root: &state) { _, _, _ in } }
    }
}

import Primitives
import Storage
import Store

/// Finds the histories in a location: those of `default` at its top, and the others in `ns-NAME`.
struct BackupIndex {
    private static let prefix: String = "ns-"

    let files: BackupFiles
    /// The histories of `default`, oldest first.
    let roots: [BackupHistory]
    /// The names of the namespaces and shards that have a directory.
    let stores: [String]
    let choice: HistoryChoice
    /// The markers of the nodes.
    private let markers: [BackupMarker]
    /// The histories that standby sites have taken over.
    private let superseded: [HistoryID]

    init(_ files: BackupFiles, choice: HistoryChoice) throws(BackupReadError) {
        guard let listing = try files.listing(of: "") else {
            throw BackupReadError(.notFound, "\(files.location) does not exist")
        }
        self.files = files
        self.choice = choice
        stores = listing.directories.filter { $0.hasPrefix(Self.prefix) }
            .map { String($0.dropFirst(Self.prefix.count)) }.sorted()
        var contents: DirectoryContents = DirectoryContents()
        try contents.add(listing, at: "", in: files)
        markers = contents.markers
        let sites: BackupListing? =
            listing.directories.contains(SiteRecord.directory)
            ? try files.listing(of: SiteRecord.directory) : nil
        superseded = Set(sites?.files.keys.compactMap { SiteRecord($0) } ?? []).successions.map(\.history)
        roots = try BackupHistory.all(in: contents, markers: markers, superseded: superseded, in: files)
    }

    /// Returns a store's directory; empty for `default`.
    static func directory(of store: String) -> String { store == Namespace.defaultName ? "" : prefix + store }

    /// Why a history at the top is not that of `default`; nil if it may be.
    func subdirectoryProblem(of root: BackupHistory) -> String? {
        root.manifest?.store.settings.map {
            "\(files.location) is the subdirectory of the namespace \($0.name): "
                + "only the directory above it shows whether files are missing"
        }
    }

    /// Reads the directories of these stores.
    func contents(of names: [String]) throws(BackupReadError) -> DirectoryContents {
        var contents: DirectoryContents = DirectoryContents()
        for name in names where stores.contains(name) || name == Namespace.defaultName {
            let directory: String = Self.directory(of: name)
            guard let listing = try files.listing(of: directory) else { continue }
            try contents.add(listing, at: directory.isEmpty ? "" : "\(directory)/", in: files)
        }
        return contents
    }

    /// Returns the histories in the directories of these stores, oldest first.
    func histories(of names: [String]) throws(BackupReadError) -> [BackupHistory] {
        try histories(in: try contents(of: names))
    }

    func histories(in contents: DirectoryContents) throws(BackupReadError) -> [BackupHistory] {
        let finalClaims: [BackupMarker.Claim] = contents.markers.flatMap(\.claims)
        return try BackupHistory.all(
            in: contents, markers: markers + contents.markers, superseded: superseded, in: files
        ).map {
            history in
            var marked: BackupHistory = history
            marked.isClosed = finalClaims.contains {
                $0.history == history.id && $0.index.rawValue >= history.lastIndex
            }
            return marked
        }
    }

    /// Returns the history of `default` that was current at a time.
    func root(at time: RestoreTime, where isEligible: (BackupHistory) -> Bool = { _ in true })
        throws(BackupReadError) -> BackupHistory
    {
        guard let root = try choice.select(from: roots.filter(isEligible), at: time, in: files) else {
            throw BackupReadError(.notFound, "\(files.location) has no scheduled backups")
        }
        return root
    }

    /// Returns the history of a store's group that belongs to `root`, or to any root if that is nil.
    func history(of store: String, cluster: ClusterID, under root: BackupHistory?, at time: RestoreTime)
        throws(BackupReadError) -> BackupHistory
    {
        try history(
            among: try histories(of: [store] + unnamedStores), cluster: cluster, under: root, at: time)
    }

    /// Returns the history of a store's group, in whichever history of its cluster has it.
    func history(of store: String, cluster: ClusterID, at time: RestoreTime) throws(BackupReadError)
        -> BackupHistory
    {
        if store == Namespace.defaultName { return try root(at: time) { $0.cluster == cluster } }
        let all: [BackupHistory] = try histories(of: [store] + unnamedStores)
        do throws(BackupReadError) {
            if all.contains(where: { $0.cluster == cluster && $0.lineage == nil }),
                let own = try? history(among: all, cluster: cluster, under: try root(at: time), at: time)
            {
                return own
            }
            return try history(among: all, cluster: cluster, under: nil, at: time)
        } catch { throw error.about(store) }
    }

    /// A replica whose namespace is unknown writes to a directory that is named after its group.
    var unnamedStores: [String] { stores.filter { $0.hasPrefix("_") } }

    func history(
        among all: [BackupHistory], cluster: ClusterID, under root: BackupHistory?, at time: RestoreTime
    )
        throws(BackupReadError) -> BackupHistory
    {
        var candidates: [BackupHistory] = all.filter { $0.cluster == cluster }
        if let root, !candidates.contains(where: { choice.required.contains($0.id) }) {
            candidates = narrow(candidates, to: root)
        }
        // A history without a readable file may be the right one, and its span has the cause.
        guard
            let history = try choice.select(from: candidates, at: time, in: files)
                ?? all.last(where: { $0.cluster == nil })
        else { throw BackupReadError(.notFound, "it has no backup in \(files.location)") }
        return history
    }

    /// Returns the histories of `default` that a store is known to belong to.
    func owners(of history: BackupHistory) -> [HistoryID] {
        history.lineage.map { [$0.id] }
            ?? markers.filter { $0.claims.contains { $0.history == history.id } }.map(\.history)
    }

    /// Cluster IDs come from names, so a restored single node or a namesake repeats those of all its groups.
    private func narrow(_ histories: [BackupHistory], to root: BackupHistory) -> [BackupHistory] {
        let own: [BackupHistory] = histories.filter { owners(of: $0).contains(root.id) }
        guard own.isEmpty else { return own }
        let unclaimed: [BackupHistory] = histories.filter { owners(of: $0).isEmpty }
        guard let next = roots.first(where: { $0.cluster == root.cluster && $0.start > root.end }) else {
            return unclaimed
        }
        let earlier: [BackupHistory] = unclaimed.filter { $0.end < next.start }
        return earlier.isEmpty ? unclaimed : earlier
    }
}

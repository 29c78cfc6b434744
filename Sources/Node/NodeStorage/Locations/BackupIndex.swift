import BackupStorage
import Primitives
import Store

/// Finds the histories in a location: those of `default` at its top, and the others in `ns-NAME`.
final class BackupIndex {
    private static let prefix: String = "ns-"

    let files: BackupFiles
    /// The histories of `default`, oldest first.
    private(set) var roots: [BackupHistory] = []
    /// The names of the namespaces and shards that have a directory.
    let stores: [String]
    private let choice: HistoryChoice
    /// The markers of the nodes.
    private var markers: [BackupMarker] = []

    init(_ files: BackupFiles, choice: HistoryChoice) throws(BackupReadError) {
        guard let listing = try files.listing(of: "") else {
            throw BackupReadError(.notFound, "\(files.location) does not exist")
        }
        self.files = files
        self.choice = choice
        stores = listing.directories.filter { $0.hasPrefix(Self.prefix) }
            .map { String($0.dropFirst(Self.prefix.count)) }.sorted()
        let contents = try read(listing, in: "")
        markers = contents.markers
        roots = try BackupHistory.all(of: contents.files, claims: markers.flatMap(\.claims), in: files)
    }

    private func read(_ listing: BackupListing, in directory: String) throws(BackupReadError)
        -> (files: [StoredFile], markers: [BackupMarker])
    {
        var stored: [StoredFile] = []
        var markers: [BackupMarker] = []
        for (name, bytes) in listing.files.sorted(by: { $0.key < $1.key }) {
            if let parsed = BackupFileName(name) {
                stored.append(StoredFile(path: directory + name, name: parsed, bytes: bytes))
            } else if BackupMarker.isMarker(name),
                case .success(let marker) = try files.marker(at: directory + name)
            {
                markers.append(marker)
            }
        }
        return (stored, markers)
    }

    /// Returns the histories in the directories of these stores, oldest first.
    func histories(of names: [String]) throws(BackupReadError) -> [BackupHistory] {
        var stored: [StoredFile] = []
        var finalClaims: [BackupMarker.Claim] = []
        for name in names where stores.contains(name) {
            guard let listing = try files.listing(of: Self.prefix + name) else { continue }
            let contents = try read(listing, in: "\(Self.prefix)\(name)/")
            stored += contents.files
            finalClaims += contents.markers.flatMap(\.claims)
        }
        let claims: [BackupMarker.Claim] = markers.flatMap(\.claims) + finalClaims
        return try BackupHistory.all(of: stored, claims: claims, in: files).map { history in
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
        guard let root = try choice.current(of: roots.filter(isEligible), at: time) else {
            throw BackupReadError(.notFound, "\(files.location) has no scheduled backups")
        }
        return root
    }

    /// Returns the history of a store's group that belongs to `root`, or to any root if that is nil.
    func history(of store: String, cluster: ClusterID, under root: BackupHistory?, at time: RestoreTime)
        throws(BackupReadError) -> BackupHistory
    {
        // A replica whose namespace is unknown writes to a directory that is named after its group.
        let all: [BackupHistory] = try histories(of: [store] + stores.filter { $0.hasPrefix("_") })
        return try history(among: all, cluster: cluster, under: root, at: time)
    }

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
            let history = try choice.current(of: candidates, at: time)
                ?? all.last(where: { $0.cluster == nil })
        else { throw BackupReadError(.notFound, "it has no backup in \(files.location)") }
        return history
    }

    /// Cluster IDs come from names, so a restored single node or a namesake repeats those of all its groups.
    private func narrow(_ histories: [BackupHistory], to root: BackupHistory) -> [BackupHistory] {
        func owners(of history: BackupHistory) -> [HistoryID] {
            markers.filter { $0.claims.contains { $0.history == history.id } }.map(\.history)
        }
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

package import Primitives
package import Storage
package import Store

/// Finds and deletes the files of deleted namespaces and of replaced histories.
///
/// It judges by names alone, because nodes may be unable to read the files.
package struct EndedHistories: Sendable {
    /// The names of each ended history's files, by its directory and tag.
    package typealias Found = [Place: Set<String>]

    package struct Place: Hashable, Sendable {
        /// Empty for the top of the location.
        let directory: String
        let tag: UInt64
    }

    private struct Files {
        var names: Set<String> = []
        var end: WallTime?
        var lastFull: WallTime?
    }

    private static let day: Int64 = 86_400_000
    private static let prefix: String = "ns-"

    private let target: BackupTarget
    private let own: HistoryID
    private let ancestors: [HistoryID]
    /// The names of the namespaces and shards in the catalogue.
    private let stores: Set<String>
    /// A history whose last file is older has expired.
    private let expiredBefore: WallTime
    /// A history that is in use has a later full backup.
    private let activeSince: WallTime

    /// Returns nil while nothing may be deleted. `span` is that of the retention, in milliseconds.
    package init?(in target: BackupTarget, of root: Keyspace, span: Int64, at now: WallTime) {
        let entries: [Namespace] = root.namespaces()
        guard let own = root.backupHistory, !entries.contains(where: { $0.isDeferred || $0.isRestoring }),
            !root.restoreJobs.contains(where: \.isActive)
        else { return nil }
        self.init(
            in: target, own: own, ancestors: root.ancestors, stores: Set(entries.map(\.name)), span: span,
            at: now)
        // A restore from old files may have taken the wrong ones, or left out a namespace.
        if let restoredAt = root.restoredAt, restoredAt >= expiredBefore { return nil }
    }

    init(
        in target: BackupTarget, own: HistoryID, ancestors: [HistoryID], stores: Set<String>, span: Int64,
        at now: WallTime
    ) {
        self.target = target
        self.own = own
        self.ancestors = ancestors
        self.stores = stores
        expiredBefore = WallTime(milliseconds: now.milliseconds - max(30 * Self.day, 2 * span))
        activeSince = WallTime(milliseconds: now.milliseconds - max(2 * Self.day, span))
    }

    /// Lists the location, and deletes the histories for which an earlier pass has found the same files.
    /// Returns the other ended histories, and the number of files that were deleted.
    package func run(agreeingWith earlier: Found) throws -> (found: Found, deleted: Int) {
        var found: Found = try find()
        var deleted: Int = 0
        for (place, names) in found where earlier[place] == names {
            let directory: BackupTarget =
                place.directory.isEmpty ? target : target.subdirectory(place.directory)
            let destination: any BackupDestination = try directory.open()
            // Only backups have a time, so they go last, in case this pass is interrupted.
            let backups: Set<String> = names.filter { BackupFileName($0) != nil }
            for name in names.subtracting(backups).sorted() + backups.sorted() {
                try destination.remove(name)
            }
            deleted += names.count
            found[place] = nil
        }
        return (found, deleted)
    }

    private func find() throws -> Found {
        let source: any BackupFileSource = target.openForReading()
        guard let top = try source.listing(of: "") else { return [:] }
        let roots: [UInt64: Files] = Self.histories(in: top)
        // The namespaces of another cluster are not in this one's catalogue.
        guard roots.keys.allSatisfy({ $0 == own.rawValue || ancestors.contains(HistoryID($0)) }),
            !top.files.keys.contains(where: { BackupFileName($0).map { $0.tag == nil } ?? false }),
            roots[own.rawValue].map(isActive) == true
        else { return [:] }
        var found: Found = [:]
        for (tag, files) in roots where tag != own.rawValue && hasExpired(files) {
            found[Place(directory: "", tag: tag)] = files.names
        }
        for directory in top.directories.sorted() where directory.hasPrefix(Self.prefix) {
            guard let listing = try source.listing(of: directory) else { continue }
            let histories: [UInt64: Files] = Self.histories(in: listing)
            let isInCatalogue: Bool = stores.contains(String(directory.dropFirst(Self.prefix.count)))
            guard !isInCatalogue || histories.values.contains(where: isActive) else { continue }
            for (tag, files) in histories where hasExpired(files) {
                found[Place(directory: directory, tag: tag)] = files.names
            }
        }
        return found
    }

    private func hasExpired(_ files: Files) -> Bool { files.end.map { $0 < expiredBefore } ?? false }
    private func isActive(_ files: Files) -> Bool { files.lastFull.map { $0 >= activeSince } ?? false }

    private static func histories(in listing: BackupListing) -> [UInt64: Files] {
        var histories: [UInt64: Files] = [:]
        for name in listing.files.keys {
            if let file = BackupFileName(name) {
                guard let tag = file.tag else { continue }
                var files: Files = histories.removeValue(forKey: tag) ?? Files()
                files.names.insert(name)
                files.end = max(files.end ?? file.time, file.time)
                if file.isFull { files.lastFull = max(files.lastFull ?? file.time, file.time) }
                histories[tag] = files
            } else if BackupMarker.isMarker(name) || BackupManifest.parse(name: name) != nil,
                let tag = UInt64(name.prefix { $0 != "." }, radix: 16)
            {
                histories[tag, default: Files()].names.insert(name)
            }
        }
        return histories
    }
}

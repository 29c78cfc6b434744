import Primitives
import Storage

/// The backups, markers and manifests in directories of a location.
struct DirectoryContents {
    private(set) var files: [StoredFile] = []
    private(set) var markers: [BackupMarker] = []
    private(set) var manifests: [BackupManifest] = []
    /// Why markers or manifests can't be read.
    private(set) var failures: [RecordFailure] = []

    /// `prefix` is the directory's path with its trailing slash.
    mutating func add(_ listing: BackupListing, at prefix: String, in location: BackupFiles)
        throws(BackupReadError)
    {
        let earlier: (files: Int, failures: Int) = (files.count, failures.count)
        let markerNames: [String] = listing.files.keys.filter(BackupMarker.isMarker).sorted()
        let found: [BackupMarker] = readable(
            try markerNames.concurrentMap(limit: location.concurrency) {
                try location.marker(at: prefix + $0)
            }, named: markerNames, at: prefix)
        markers += found
        var sizes: [String: Int] = listing.files
        // A node may have written a file and its marker since the listing. That file is not missing.
        if Self.areAhead(found, of: listing) {
            sizes = try location.listing(of: String(prefix.dropLast()))?.files ?? sizes
        }
        let names: [String] = sizes.keys.sorted()
        files += names.compactMap { name in
            BackupFileName(name).map {
                StoredFile(path: prefix + name, name: $0, bytes: max(0, sizes[name] ?? 0))
            }
        }
        let manifestNames: [String] = names.filter { BackupManifest.parse(name: $0) != nil }
        manifests += readable(
            try manifestNames.concurrentMap(limit: location.concurrency) {
                try location.manifest(at: prefix + $0)
            }, named: manifestNames, at: prefix)
        let unreadable: [RecordFailure] = failures[earlier.failures...].filter(\.mayBeCurrent)
        location.setUnreadableRecords(
            unreadable.map { $0.beside(Array(files[earlier.files...]), manifests) }, at: prefix)
    }

    private static func areAhead(_ markers: [BackupMarker], of listing: BackupListing) -> Bool {
        var ends: [UInt64: UInt64] = [:]
        for file in listing.files.keys.compactMap({ BackupFileName($0) }) where file.isCommitted {
            if let tag = file.tag { ends[tag] = max(file.last, ends[tag, default: 0]) }
        }
        return markers.flatMap(\.claims).contains { $0.index.rawValue > ends[$0.history.rawValue] ?? .max }
    }

    private mutating func readable<Value>(
        _ outcomes: [BackupFiles.Outcome<Value>], named names: [String], at prefix: String
    ) -> [Value] {
        for case (let name, .failure(let error)) in zip(names, outcomes) {
            failures.append(RecordFailure(error, name: name, at: prefix))
        }
        return outcomes.compactMap { try? $0.get() }
    }
}

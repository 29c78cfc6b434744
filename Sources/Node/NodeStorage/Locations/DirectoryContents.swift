import BackupStorage

/// The backups, markers and manifests in directories of a location.
struct DirectoryContents {
    private(set) var files: [StoredFile] = []
    private(set) var markers: [BackupMarker] = []
    private(set) var manifests: [BackupManifest] = []
    /// Why markers or manifests can't be read.
    private(set) var failures: [BackupReadError] = []

    /// `prefix` is the directory's path with its trailing slash.
    mutating func add(_ listing: BackupListing, at prefix: String, in location: BackupFiles)
        throws(BackupReadError)
    {
        let names: [String] = listing.files.keys.sorted()
        files += names.compactMap { name in
            BackupFileName(name).map {
                StoredFile(path: prefix + name, name: $0, bytes: listing.files[name] ?? 0)
            }
        }
        let markerNames: [String] = names.filter(BackupMarker.isMarker)
        let manifestNames: [String] = names.filter { BackupManifest.parse(name: $0) != nil }
        markers += readable(
            try markerNames.concurrentMap(limit: location.concurrency) {
                try location.marker(at: prefix + $0)
            })
        manifests += readable(
            try manifestNames.concurrentMap(limit: location.concurrency) {
                try location.manifest(at: prefix + $0)
            })
    }

    private mutating func readable<Value>(_ outcomes: [BackupFiles.Outcome<Value>]) -> [Value] {
        for case .failure(let error) in outcomes { failures.append(error) }
        return outcomes.compactMap { try? $0.get() }
    }
}

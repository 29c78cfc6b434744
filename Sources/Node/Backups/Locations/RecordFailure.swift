import Primitives
import Storage

/// A marker or manifest that can't be used.
struct RecordFailure: Sendable {
    /// A replaced group may write files for this many milliseconds after its successor has begun.
    private static let maxOverlap: Int64 = 60_000

    let error: BackupReadError
    /// The history in the file's name; nil if the name has none.
    let history: HistoryID?
    private let isMarker: Bool
    /// The directory's path with its trailing slash.
    private let prefix: String
    /// Whether another node's manifest of the history is readable.
    private(set) var hasCopy: Bool = false
    /// The time of the history's first file in the directory.
    private(set) var start: WallTime?

    init(_ error: BackupReadError, name: String, at prefix: String) {
        self.error = error
        self.prefix = prefix
        history = UInt64(name.prefix { $0 != "." }, radix: 16).map { HistoryID($0) }
        isMarker = BackupMarker.isMarker(name)
    }

    /// Whether the record may be the newest of its kind. One for a retired key is older than the others.
    var mayBeCurrent: Bool { error.kind == .unreadable || error.kind == .damaged }

    /// Returns the failure with what the rest of its directory shows.
    func beside(_ files: [StoredFile], _ manifests: [BackupManifest]) -> RecordFailure {
        var failure: RecordFailure = self
        failure.hasCopy = !isMarker && manifests.contains { $0.history == history }
        failure.start = files.filter { $0.name.tag == history?.rawValue }.map(\.name.time).min()
        return failure
    }

    /// Returns whether the record could show that a history's last files are missing, or that another
    /// history has replaced it.
    func mayHideEnd(of other: BackupHistory) -> Bool {
        let isBeside: Bool = other.files.contains { $0.path == prefix + $0.name.text }
        // The records at the top also describe the namespaces of their cluster.
        let isAbove: Bool = prefix.isEmpty && !isBeside
        let isOwn: Bool =
            isAbove
            ? history == nil || other.lineage?.id ?? history == history
            : isBeside && history ?? other.id == other.id
        if isMarker { return isOwn && !other.claims.contains { $0.index.rawValue >= other.lastIndex } }
        guard !hasCopy else { return false }
        if isOwn { return isBeside || other.lineage != nil }
        guard isBeside, let start else { return false }
        return start > other.start && start.milliseconds + Self.maxOverlap >= other.end.milliseconds
    }
}

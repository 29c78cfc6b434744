import BackupStorage
import Primitives
import Store

/// The times to which a history can be restored, judged by the names and a few headers of its files.
///
/// A segment begins with the last change in a full backup. It ends at the last time for which an incremental
/// file or a marker confirms that the files up to there contain every committed entry.
struct RestorableSpan {
    struct Segment {
        let start: WallTime
        let end: WallTime
        /// The log indexes from the first full backup to the end of the incremental files that follow it.
        let indexes: ClosedRange<UInt64>
    }

    /// The number of incremental files that are tried to learn where a segment ends.
    private static let maxProbes: Int = 16

    /// The segments in order. Between two of them, incremental files are missing.
    private(set) var segments: [Segment] = []
    /// Why later files than those of the last segment can't be used; nil if there are none.
    private(set) var endFailure: BackupReadError?
    /// Why earlier full backups than that of the first segment can't be used; nil if there are none.
    private var startFailure: BackupReadError?

    init(of history: BackupHistory, in location: BackupFiles) throws(BackupReadError) {
        let files: [StoredFile] = history.files.filter(\.name.isCommitted).sorted {
            ($0.name.first, $0.name.last, $0.path) < ($1.name.first, $1.name.last, $1.path)
        }
        var unreadable: BackupReadError?
        for full in files where full.name.isFull {
            if let last = segments.last, full.name.last <= last.indexes.upperBound { continue }
            switch try location.snapshotHeader(of: full) {
            case .failure(let error): unreadable = error
            case .success(let header):
                if segments.isEmpty { startFailure = unreadable }
                unreadable = nil
                try addSegment(from: header, files: files, claims: history.claims, in: location)
            }
        }
        guard let last = segments.last else {
            endFailure =
                unreadable
                ?? BackupReadError(
                    .notFound, "the history \(history.id) has no full backup: choose another with --history")
            return
        }
        let next: UInt64 = last.indexes.upperBound + 1
        guard history.lastIndex >= next else { return }
        let cause: String = unreadable?.message ?? "the incremental file with log entry \(next) is missing"
        endFailure = BackupReadError(
            unreadable?.kind ?? .damaged,
            "\(cause); the files before it can be restored with --at \(last.end.rfc3339)")
    }

    private mutating func addSegment(
        from header: CheckpointHeader, files: [StoredFile], claims: [BackupMarker.Claim],
        in location: BackupFiles
    ) throws(BackupReadError) {
        let first: UInt64 = header.index.rawValue
        var last: UInt64 = first
        for file in files where !file.name.isFull && file.name.last > last && file.name.first <= last + 1 {
            last = min(file.name.last, .max - 1)
        }
        var end: WallTime = claims.filter { $0.index.rawValue <= last }.map(\.until).reduce(
            header.lastTime, max)
        let newestFirst: [StoredFile] = files.filter { (first...last).contains($0.name.last) }.sorted {
            ($0.name.last, $0.path) > ($1.name.last, $1.path)
        }
        var failure: BackupReadError?
        var confirmed: UInt64 = 0
        for file in newestFirst.prefix(Self.maxProbes) where file.name.last >= confirmed {
            let time: BackupFiles.Outcome<WallTime> =
                if file.name.isFull {
                    try location.snapshotHeader(of: file).map(\.lastTime)
                } else {
                    try location.incrementalHeader(of: file).map(\.until)
                }
            switch time {
            case .failure(let error): failure = failure ?? error
            case .success(let time):
                end = max(end, time)
                confirmed = file.name.last
            }
        }
        endFailure = confirmed < last ? failure : nil
        segments.append(Segment(start: header.lastTime, end: end, indexes: first...last))
    }

    /// Returns the segment that restores a time. `assumesIdle` extends the last one indefinitely.
    func segment(for time: RestoreTime, assumesIdle: Bool) throws(BackupReadError) -> Segment {
        let limit: WallTime = time.limit
        if let match = segments.last(where: { $0.start <= limit && limit <= $0.end }) { return match }
        if let next = segments.firstIndex(where: { $0.start > limit }) {
            let start: String = segments[next].start.rfc3339
            guard next > 0 else {
                throw startFailure
                    ?? BackupReadError(
                        .outsideSpan, "\(time) is outside the span: the backups begin at \(start)")
            }
            let previous: Segment = segments[next - 1]
            throw BackupReadError(
                .outsideSpan,
                "\(time) is in a gap of the backups from \(previous.end.rfc3339) to \(start): the "
                    + "incremental file with log entry \(previous.indexes.upperBound + 1) is missing")
        }
        if let endFailure { throw endFailure }
        guard let last = segments.last else { preconditionFailure("an empty span has a failure") }
        if time == .latest || assumesIdle { return last }
        throw BackupReadError(
            .outsideSpan,
            "\(time) is outside the span: the backups end at \(last.end.rfc3339); use that time, "
                + "or --at latest",
            isAfterEnd: true)
    }

    /// Returns the restorable time that is closest to `time`, preferably a later one.
    func nearest(to time: RestoreTime) -> RestoreTime {
        if let next = segments.first(where: { time.limit <= $0.end }) {
            return .time(max(time.limit, next.start))
        }
        guard endFailure != nil, let last = segments.last else { return .latest }
        return .time(last.end)
    }
}

import Primitives
import Storage
import Store

/// The times to which a history can be restored, judged by the names and a few headers of its files.
///
/// A segment begins with the last change in a full backup. It ends at the last time for which an incremental
/// file or a marker confirms that the files up to there contain every committed entry. A step of the clock
/// also ends one segment and begins another.
struct RestorableSpan {
    struct Segment {
        let start: WallTime
        let end: WallTime
        /// The log indexes from the first full backup to the end of the incremental files that follow it.
        let indexes: ClosedRange<UInt64>
        let period: ClockPeriod

        func contains(_ time: WallTime) -> Bool { start <= time && time <= end }
    }

    /// The number of incremental files that are tried to learn where a segment ends.
    private static let maxProbes: Int = 16

    /// The segments in log order.
    private(set) var segments: [Segment] = []
    /// Why later files than those of the last segment can't be used; nil if no file or marker shows any.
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
                try addSegments(from: header, files: files, of: history, in: location)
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
        let isLastMissing: Bool = history.lastIndex < next && endFailure == nil
        guard !isLastMissing || history.claims.contains(where: { $0.index.rawValue >= next }) else {
            endFailure = location.recordHidingEnd(of: history).map {
                BackupReadError(
                    $0.kind,
                    "\($0), so later writes may be missing; the known ones can be restored with "
                        + "--at \(last.end.rfc3339)", isAfterEnd: true)
            }
            return
        }
        if history.lastIndex < next { unreadable = endFailure }
        let cause: String = unreadable?.message ?? "the incremental file with log entry \(next) is missing"
        endFailure = BackupReadError(
            unreadable?.kind ?? .damaged,
            "\(cause); the files before it can be restored with --at \(last.end.rfc3339)",
            isAfterEnd: isLastMissing)
    }

    private mutating func addSegments(
        from header: CheckpointHeader, files: [StoredFile], of history: BackupHistory,
        in location: BackupFiles
    ) throws(BackupReadError) {
        let first: UInt64 = header.index.rawValue
        var last: UInt64 = first
        for file in files where !file.name.isFull && file.name.last > last && file.name.first <= last + 1 {
            last = min(file.name.last, .max - 1)
        }
        endFailure = nil
        for period in ClockPeriod.all(between: history.clockSteps) where period.indexes.overlaps(first...last)
        {
            let start: WallTime =
                period.indexes.contains(first) ? max(period.start, header.lastTime) : period.start
            var end: WallTime = period.end
            if last < period.indexes.upperBound {
                let known: ClosedRange<UInt64> = max(first, period.indexes.lowerBound)...last
                end = min(end, try confirmedEnd(of: known, from: start, files, history.claims, in: location))
            }
            segments.append(
                Segment(
                    start: period.time(of: start), end: period.time(of: end), indexes: first...last,
                    period: period))
        }
    }

    private mutating func confirmedEnd(
        of indexes: ClosedRange<UInt64>, from start: WallTime, _ files: [StoredFile],
        _ claims: [BackupMarker.Claim], in location: BackupFiles
    ) throws(BackupReadError) -> WallTime {
        var end: WallTime = start
        let newestFirst: [StoredFile] = files.filter { indexes.contains($0.name.last) }.sorted {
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
        endFailure = confirmed < indexes.upperBound ? failure : nil
        // A claim confirms nothing about the entries of a file that can't be read.
        let last: UInt64 = endFailure == nil ? indexes.upperBound : confirmed
        return claims.filter { indexes.lowerBound <= $0.index.rawValue && $0.index.rawValue <= last }
            .map(\.until).reduce(end, max)
    }

    func contains(_ time: WallTime) -> Bool { segments.contains { $0.contains(time) } }

    private func isAmbiguous(_ time: WallTime) -> Bool {
        let matches: [Segment] = segments.filter { $0.contains(time) }
        return matches.first?.period != matches.last?.period
    }

    /// The restorable times in order. There is a gap between each two ranges.
    var ranges: [ClosedRange<WallTime>] {
        let bounds: [Int64] = Set(segments.flatMap { [$0.start.milliseconds, $0.end.milliseconds + 1] })
            .sorted()
        var ranges: [ClosedRange<WallTime>] = []
        for (low, high) in zip(bounds, bounds.dropFirst()) {
            var start: WallTime = WallTime(milliseconds: low)
            guard contains(start), !isAmbiguous(start) else { continue }
            if ranges.last?.upperBound.milliseconds == low - 1 { start = ranges.removeLast().lowerBound }
            ranges.append(start...WallTime(milliseconds: high - 1))
        }
        return ranges
    }

    /// Returns the segment that restores a time. `assumesIdle` extends the last one indefinitely, even if a
    /// marker shows that its last files are missing.
    func segment(for time: RestoreTime, assumesIdle: Bool) throws(BackupReadError) -> Segment {
        let limit: WallTime = time.limit
        guard !isAmbiguous(limit) else { throw .ambiguous(time) }
        if let match = segments.last(where: { $0.contains(limit) }) { return match }
        if let last = segments.last, limit < last.start {
            guard let previous = segments.lastIndex(where: { $0.start <= limit }) else {
                throw startFailure
                    ?? BackupReadError(
                        .outsideSpan,
                        "\(time) is outside the span: the backups begin at \(segments[0].start.rfc3339)")
            }
            let before: Segment = segments[previous]
            let after: Segment = segments[previous + 1]
            let cause: String =
                before.indexes == after.indexes
                ? "the cluster's clock has skipped that period"
                : "the incremental file with log entry \(before.indexes.upperBound + 1) is missing"
            throw BackupReadError(
                .outsideSpan,
                "\(time) is in a gap of the backups from \(before.end.rfc3339) to \(after.start.rfc3339): "
                    + cause
            )
        }
        if let endFailure, !(assumesIdle && endFailure.isAfterEnd) { throw endFailure }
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
        if let next = ranges.first(where: { time.limit <= $0.upperBound }) {
            return .time(max(time.limit, next.lowerBound))
        }
        guard endFailure != nil, let last = segments.last else { return .latest }
        return .time(last.end)
    }
}

// Recovery of the log from its segment files. The rules are in WAL.docc/LogFormat.md.

public import Consensus
import Primitives

/// The result of recovery.
public struct Recovered: Sendable, Equatable {
    /// The newest hard state; zeros if there was none. Its commit index never exceeds the log's last index.
    public var hardState: HardState
    /// The terms of the log's entries, from `base` (before the first entry) to the last one.
    public var log: LogTerms
    /// The configurations among the entries, ascending by index.
    public var configurations: [IndexedConfiguration]
    /// Messages for the operator about truncations, repairs and cleanups.
    public var notes: [String]
    /// Set if an unknown number of acknowledged entries and votes may be missing.
    public var loss: LogLoss?
    /// The last position of an incomplete final write, whose entries may have been acknowledged.
    public var lostTail: LogPosition?
}

/// Reads the whole log and changes nothing.
struct LogRecovery<D: Disk> {
    let disk: D
    let directory: String
    let identity: DirectoryIdentity
    let limits: Limits

    /// Every file name in the directory.
    private(set) var names: [String] = []
    /// The live segments, oldest first.
    private(set) var segments: [Segment] = []
    /// Segments that are obsolete because a snapshot later reset the log.
    private(set) var obsolete: [Segment] = []
    private(set) var metadata = LogMetadata(after: .origin)
    private(set) var configurations: [IndexedConfiguration] = []
    private(set) var notes: [String] = []
    private(set) var loss: LogLoss?
    private(set) var lostTail: LogPosition?
    /// The newest extents in the extent file, and in the newest segment's trailer.
    private(set) var recorded: LogExtent?
    private(set) var trailer: LogExtent?
    /// Whether an incomplete record follows the last valid one.
    private var isTorn: Bool = false
    /// Where the newest segment's records end, and the last one's checksum.
    private(set) var end = 0
    private(set) var chain: UInt32 = 0
    /// Whether an entry in this segment overwrites entries of segments that are already removed, which shows
    /// that a compaction was interrupted. If so, recovery skips this segment too, and the log begins in a
    /// later one.
    private var isCompactionInterrupted = false
    private var headers: [(header: SegmentHeader, checksum: UInt32)] = []

    init(disk: D, directory: String, identity: DirectoryIdentity, limits: Limits) throws(WALError) {
        self.disk = disk
        self.directory = directory
        self.identity = identity
        self.limits = limits
        do throws(WALError) {
            try withWALError { () throws(DiskError) in
                try disk.syncDirectory(directory)
                names = try disk.list(directory)
                recorded = try ExtentWriter.read(in: directory, salt: identity.salt, on: disk)
            }
            try openSegments()
            try dropObsolete()
            for position in segments.indices {
                try withWALError { () throws(DiskError) in try segments[position].open(on: disk) }
                try scan(position)
                if position < segments.count - 1 { segments[position].close(on: disk) }
            }
            try validate()
            try compareWithExtents()
        } catch {
            close()
            throw error
        }
    }

    /// The result for the caller.
    var recovered: Recovered {
        Recovered(
            hardState: metadata.hardState ?? HardState(), log: metadata.terms, configurations: configurations,
            notes: notes, loss: loss, lostTail: lostTail)
    }

    /// Closes all files.
    func close() {
        for segment in segments + obsolete where segment.isOpen { disk.close(segment.file) }
    }

    private mutating func openSegments() throws(WALError) {
        let sequences = names.compactMap { SegmentDirectory<D>.number(in: $0, suffix: ".log") }.sorted()
        guard let newest = sequences.last else { throw .absent(directory: directory) }
        for sequence in sequences {
            let path = directory + "/" + SegmentDirectory<D>.segmentName(sequence)
            let file = try withWALError { () throws(DiskError) in try disk.open(path) }
            var sector = [UInt8](repeating: 0, count: SegmentHeader.byteCount)
            do throws(WALError) {
                let (size, count) = try withWALError { () throws(DiskError) in
                    if sequence == newest { try disk.syncAndDropCache(file) }
                    return (try disk.size(of: file), try disk.read(file, at: 0, into: &sector))
                }
                let found = try SegmentHeader.decode(
                    Array(sector[..<count]), sequence: sequence, identity: identity, file: path)
                headers.append(found)
                segments.append(Segment(sequence: sequence, file: file, size: size, base: found.header.base))
                if sequence != newest { segments[segments.count - 1].close(on: disk) }
            } catch {
                disk.close(file)
                throw error
            }
        }
    }

    /// Moves the segments before the latest snapshot reset to `obsolete`, and checks that the remaining
    /// segments have no gap.
    private mutating func dropObsolete() throws(WALError) {
        let first = headers.lastIndex { $0.header.isReset } ?? 0
        obsolete = Array(segments[..<first])
        segments.removeFirst(first)
        headers.removeFirst(first)
        for (older, newer) in zip(segments, segments.dropFirst()) where newer.sequence != older.sequence + 1 {
            throw .corrupt(
                file: directory + "/" + SegmentDirectory<D>.segmentName(older.sequence + 1), offset: 0,
                reason: "the segment is missing")
        }
        metadata = LogMetadata(after: segments[0].base)
        if first > 0 {
            notes.append(
                """
                the log was reset to begin after position \(segments[0].base), so older segments were removed
                """
            )
        }
    }

    private mutating func scan(_ position: Int) throws(WALError) {
        let segment = segments[position]
        let isLast = position == segments.count - 1
        if isCompactionInterrupted {
            isCompactionInterrupted = false
            let hardState = metadata.hardState
            metadata = LogMetadata(after: segment.base)
            metadata.hardState = hardState
            configurations = []
            notes.append(
                """
                an interrupted log compaction was completed: the log now begins after position \
                \(segment.base)
                """
            )
        }
        guard position == 0 || segment.base == metadata.terms.last else {
            throw corrupt(
                segment, 0,
                """
                this segment begins after log position \(segment.base), but the preceding segments end at \
                position \(metadata.terms.last)
                """
            )
        }
        let window = FileWindow(segment.file, size: segment.size, chunk: limits.readBytes)
        var scanner = SegmentScanner(
            window, sequence: segment.sequence, identity: identity, offset: SegmentHeader.byteCount,
            chain: headers[position].checksum)
        let expectedEnd = isLast ? nil : headers[position + 1].header.previousEnd
        while scanner.offset != expectedEnd {
            let found = try withWALError { () throws(DiskError) in try scanner.next(on: disk) }
            guard let found else { break }
            try replay(found, in: segment, bytes: scanner.window.bytes)
        }
        if isLast {
            var proof = try withWALError { () throws(DiskError) in try scanner.proofOfLoss(on: disk) }
            if isPlanted(.takesDamageForTornTail) { proof = nil }
            if let proof {
                throw corrupt(
                    segment, scanner.offset,
                    """
                    the data here is unreadable, but a later record at offset \(proof) shows that it had \
                    been synced to disk
                    """
                )
            }
            (end, chain) = (scanner.offset, scanner.chain)
            isTorn = try withWALError { () throws(DiskError) in try scanner.isTorn(on: disk) }
            if isPlanted(.refusesTornTail), isTorn { throw corrupt(segment, scanner.offset, "torn") }
        } else if scanner.offset != expectedEnd || scanner.chain != headers[position + 1].header.previous {
            throw corrupt(
                segment, scanner.offset,
                """
                the valid records end here, but the next segment's header says that they end at offset \
                \(expectedEnd ?? 0)
                """
            )
        }
    }

    private mutating func replay(
        _ found: FoundRecord, in segment: Segment, bytes: [UInt8]
    ) throws(WALError) {
        let header = found.header
        switch header.kind {
        case .restart:
            break
        case .hardState:
            guard header.length == 8 else { throw corrupt(segment, found.offset, "malformed hard state") }
            let vote: UInt64 = load(bytes, at: found.payload)
            metadata.hardState = HardState(
                term: Term(header.term), vote: vote == 0 ? nil : NodeID(vote), commit: LogIndex(header.index))
        case .entry:
            let (index, term) = (LogIndex(header.index), Term(header.term))
            let terms = metadata.terms
            if index <= terms.base.index && !headers[0].header.isReset { isCompactionInterrupted = true }
            guard !isCompactionInterrupted else { return }
            guard Entry.Kind(rawValue: header.entryKind) != nil, index > terms.base.index,
                index <= terms.lastIndex.next, term >= (terms.term(at: index.previous) ?? .zero),
                index > (metadata.hardState?.commit ?? .zero)
            else {
                throw corrupt(
                    segment, found.offset,
                    """
                    entry \(index) of term \(term) has an unknown kind or is inconsistent with the preceding \
                    log
                    """
                )
            }
            while let last = configurations.last, last.index >= index { configurations.removeLast() }
            if header.entryKind == Entry.Kind.configuration.rawValue {
                let payload = Array(bytes[found.payload..<found.payload + Int(header.length)])
                guard let configuration = try? Configuration(decoding: payload) else {
                    throw corrupt(segment, found.offset, "malformed configuration")
                }
                configurations.append(IndexedConfiguration(index: index, configuration: configuration))
            }
            let mark = LogMetadata.Mark(
                index: index, sequence: segment.sequence, offset: found.offset, chain: found.chain)
            metadata.add(
                index: index, term: term, at: mark, bytes: header.recordBytes, spacing: limits.markSpacing)
        }
    }

    /// Runs the checks that need the whole log.
    private mutating func validate() throws(WALError) {
        let last = metadata.terms.last
        guard !isCompactionInterrupted else {
            throw corrupt(segments[segments.count - 1], end, "the entries before this segment are missing")
        }
        var state = metadata.hardState ?? HardState()
        guard state.commit <= last.index else {
            throw corrupt(
                segments[segments.count - 1], end,
                "the log ends at index \(last.index), but index \(state.commit) is known to be committed")
        }
        if state.term < last.term {
            notes.append(
                "the stored term was raised from \(state.term) to \(last.term) to match the last log entry")
            state = HardState(term: last.term, vote: nil, commit: state.commit)
            metadata.hardState = state
        }
    }

    /// Finds out whether the log once reached further than its valid records.
    private mutating func compareWithExtents() throws(WALError) {
        let newest: Segment = segments[segments.count - 1]
        let capacity: Int = max(headers[headers.count - 1].header.capacity, newest.size)
        trailer = try withWALError { () throws(DiskError) in
            try LogExtent.read(
                2, from: newest.file, at: max(0, capacity - LogExtent.trailerBytes),
                seed: SegmentHeader.seed(sequence: newest.sequence, salt: identity.salt), on: disk
            ).max { $0.number < $1.number }
        }
        if isPlanted(.takesDamageForTornTail) { return }
        let assessment: LossAssessment = LossAssessment(
            directory: directory, segment: newest, capacity: capacity, end: end, trailer: trailer,
            recorded: recorded)
        (loss, lostTail) = (assessment.loss, assessment.lostTail(of: metadata.terms))
        if isPlanted(.cutLogVotes) { loss = nil }
        let state: HardState = assessment.promised(beyond: metadata.hardState ?? HardState())
        if state != HardState() { metadata.hardState = state }
        let last: LogPosition = metadata.terms.last
        if let loss {
            notes.append("\(loss.reason): entries or votes that the node acknowledged may be missing")
        } else if let lostTail {
            notes.append("the log ends at \(last), because its last write, up to \(lostTail), is incomplete")
        } else if isTorn {
            notes.append("the log was truncated after \(last): the discarded data was never acknowledged")
        }
    }

    private func corrupt(_ segment: Segment, _ offset: Int, _ reason: String) -> WALError {
        .corrupt(file: segment.file.path, offset: offset, reason: reason)
    }
}

/// Runs a disk operation during opening or creation, converting its error to a ``WALError``.
func withWALError<Result>(_ body: () throws(DiskError) -> Result) throws(WALError) -> Result {
    do {
        return try body()
    } catch {
        throw error.isNoSpace ? .noSpace(error) : .disk(error)
    }
}

// Reading entries back, for slow followers and for replay.

public import Consensus
public import Primitives

extension WriteAheadLog {
    /// Returns the entries in `from..<to` that exist and fit in `maxBytes` of payload, but at least one if
    /// any exists. Entries that are not synced yet are included. Each record's checksums are verified.
    ///
    /// Throws ``WALError/compacted(first:)`` if the log begins after `from`.
    public func entries(from: LogIndex, to: LogIndex, maxBytes: Int = .max) throws(WALError) -> [Entry] {
        try checkUsable()
        guard from >= metadata.terms.firstIndex else { throw .compacted(first: metadata.terms.firstIndex) }
        let end = min(to, metadata.terms.lastIndex.next)
        guard from < end, var markIndex = metadata.mark(before: from) else { return [] }
        var result: [Entry] = []
        var budget = maxBytes
        var reopened: Segment?
        defer { reopened?.close(on: files.directory.disk) }
        var scanner = try scanner(at: metadata.marks[markIndex], reopened: &reopened)
        var next = from
        while next < end {
            let mark = metadata.marks[markIndex]
            if mark.sequence != scanner.sequence { scanner = try self.scanner(at: mark, reopened: &reopened) }
            scanner.seek(to: mark.offset, chain: mark.chain)
            let limit =
                markIndex + 1 < metadata.marks.count ? min(end, metadata.marks[markIndex + 1].index) : end
            while next < limit {
                let entry = try nextEntry(&scanner)
                guard entry.index >= next else { continue }
                guard entry.index == next else {
                    throw damaged(scanner, "found log entry \(entry.index) where entry \(next) was expected")
                }
                budget -= entry.payload.count
                if budget < 0 && !result.isEmpty { return result }
                result.append(entry)
                next = next.next
            }
            markIndex += 1
        }
        return result
    }

    private func nextEntry(_ scanner: inout SegmentScanner) throws(WALError) -> Entry {
        while true {
            if !scanner.window.isPending, let batch = pendingBatch(scanner.sequence),
                scanner.offset >= batch.offset
            {
                scanner.window = FileWindow(pending: batch)
            }
            let found: FoundRecord?
            do {
                found = try scanner.next(on: files.directory.disk)
            } catch {
                throw .disk(error)
            }
            guard let found else {
                throw damaged(scanner, "a log record that was written earlier can no longer be read")
            }
            let header = found.header
            guard header.kind == .entry, let kind = Entry.Kind(rawValue: header.entryKind) else { continue }
            let payload = scanner.window.bytes[found.payload..<found.payload + Int(header.length)]
            return Entry(
                index: LogIndex(header.index), term: Term(header.term), kind: kind, payload: Array(payload))
        }
    }

    private func pendingBatch(_ sequence: UInt64) -> Batch? {
        if tail.sequence == sequence { return tail.bytes.isEmpty ? nil : tail }
        return unwritten.first { $0.sequence == sequence }
    }

    /// `reopened` holds an older segment while it is read. The caller must close it.
    private func scanner(at mark: LogMetadata.Mark, reopened: inout Segment?) throws(WALError)
        -> SegmentScanner
    {
        reopened?.close(on: files.directory.disk)
        let window: FileWindow
        if let batch = pendingBatch(mark.sequence), mark.offset >= batch.offset {
            window = FileWindow(pending: batch)
        } else {
            // Segments are numbered without gaps, so the difference in sequence numbers is the array index.
            var segment: Segment = files.segments[Int(mark.sequence - files.segments[0].sequence)]
            if !segment.isOpen {
                try withWALError { () throws(DiskError) in try segment.open(on: files.directory.disk) }
                reopened = segment
            }
            window = FileWindow(
                segment.file, size: segment.size,
                chunk: min(limits.readBytes, 64 << 10))
        }
        return SegmentScanner(
            window, sequence: mark.sequence, identity: identity, offset: mark.offset, chain: mark.chain)
    }

    private func damaged(_ scanner: SegmentScanner, _ reason: String) -> WALError {
        .corrupt(
            file: files.directory.path(SegmentDirectory<D>.segmentName(scanner.sequence)),
            offset: scanner.offset,
            reason: reason)
    }
}

// The format of an incremental backup file: committed log entries, and a header that identifies the cluster
// that wrote them.
package import Consensus
import Migration
package import Primitives
package import Storage
package import Store

/// Identifies a full backup by its contents, whatever the file is called.
package struct BaseID: Equatable, Sendable {
    package let position: LogPosition
    let revision: Revision
    package let time: WallTime
}

extension BaseID {
    /// The base of a log that has no checkpoint.
    static let empty: BaseID = BaseID(position: .origin, revision: .zero, time: WallTime(milliseconds: 0))

    package init(of state: Keyspace) {
        self.init(
            position: LogPosition(index: state.appliedIndex, term: state.appliedTerm),
            revision: state.revision, time: state.lastTime)
    }

    /// Takes what the name of a full backup says; nil for another file.
    package init?(_ name: BackupFileName) {
        guard case .full(let index, let term) = name.content else { return nil }
        self.init(
            position: LogPosition(index: LogIndex(index), term: Term(term)), revision: .zero, time: name.time)
    }

    package init(_ header: CheckpointHeader) {
        self.init(
            position: LogPosition(index: header.index, term: header.term), revision: header.revision,
            time: header.lastTime)
    }
}

/// A file of consecutive committed entries: a magic string, the header, the number of entries, the entries,
/// and a checksum of all of these.
package struct IncrementalFile {
    /// The entry before a file's first one.
    package struct PreviousEntry: Equatable, Sendable {
        let term: Term
        /// See ``IncrementalFile/fingerprint(of:)``; nil if the entry is known only from a snapshot.
        let fingerprint: UInt32?

        package init(term: Term, fingerprint: UInt32?) {
            self.term = term
            self.fingerprint = fingerprint
        }
    }

    /// Identifies the node, cluster and full backup that the file's entries belong to.
    package struct Origin: Equatable, Sendable {
        /// The random ID of the data directory that wrote the file. See ``BackupOwner/writer``.
        let writer: UInt64
        let history: HistoryID?
        /// The newest full backup of the node that wrote the file.
        let base: BaseID
        let previous: PreviousEntry

        package init(writer: UInt64, history: HistoryID?, base: BaseID, previous: PreviousEntry) {
            self.writer = writer
            self.history = history
            self.base = base
            self.previous = previous
        }
    }

    package struct Header: Equatable, Sendable {
        /// The maximum size of an encoded header.
        static let maxBytes = 256

        let cluster: ClusterID
        /// The file reaches up to this time: no entry after its last one was committed before then.
        let until: WallTime
        /// The source of the entries; nil in format 1, which earlier releases wrote.
        let origin: Origin?

        package init(cluster: ClusterID, until: WallTime, origin: Origin?) {
            self.cluster = cluster
            self.until = until
            self.origin = origin
        }
    }

    let header: Header
    let entries: [Entry]

    package init(header: Header, entries: [Entry]) {
        self.header = header
        self.entries = entries
    }

    package static func fingerprint(of entry: Entry) -> UInt32 {
        CRC32C.checksum(entry.payload, continuing: UInt32(truncatingIfNeeded: entry.term.rawValue))
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: entries.reduce(Header.maxBytes) { $0 + $1.payload.count + 24 })
        header.write(to: &writer)
        writer.varint(UInt64(entries.count))
        for entry in entries {
            writer.counter(entry.index)
            writer.counter(entry.term)
            writer.byte(entry.kind.rawValue)
            writer.sized(entry.payload)
        }
        writer.fixed(CRC32C.checksum(writer.bytes))
        return writer.take()
    }
}

extension IncrementalFile {
    init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var trailer = ByteReader(bytes.suffix(4))
        guard try trailer.fixed() == CRC32C.checksum(bytes.dropLast(4)) else { throw .malformed }
        var reader = ByteReader(bytes.dropLast(4))
        let header = try Header(from: &reader)
        var entries: [Entry] = []
        for _ in 0..<(try reader.count()) {
            let (index, term): (LogIndex, Term) = (try reader.counter(), try reader.counter())
            guard let kind = Entry.Kind(rawValue: try reader.byte()), index.rawValue < .max,
                entries.last.map({ $0.index.next == index && $0.term <= term }) ?? true
            else { throw .malformed }
            entries.append(Entry(index: index, term: term, kind: kind, payload: Array(try reader.sized())))
        }
        try reader.expectEnd()
        self.init(header: header, entries: entries)
    }

    /// Returns nil if the file is damaged, or its entries do not match its name.
    init?(_ bytes: [UInt8], named name: BackupFileName) {
        guard let file = try? IncrementalFile(decoding: bytes), name.first > 0,
            file.entries.first?.index.rawValue == name.first, file.entries.last?.index.rawValue == name.last
        else { return nil }
        self = file
    }
}

extension IncrementalFile.Header {
    private static let magic: [UInt8] = Array("parley changes 2\n".utf8)

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        if let old = try UntaggedBackups.incrementalHeader(from: &reader) {
            (cluster, until, origin) = (old.cluster, old.until, nil)
            return
        }
        guard Array(try reader.raw(Self.magic.count)) == Self.magic else { throw .malformed }
        cluster = try reader.counter()
        until = WallTime(milliseconds: try reader.signed())
        let writer: UInt64 = try reader.fixed()
        let history: HistoryID? = try reader.bool() ? try reader.counter(HistoryID.self) : nil
        let base = BaseID(
            position: LogPosition(index: try reader.counter(), term: try reader.counter()),
            revision: try reader.counter(), time: WallTime(milliseconds: try reader.signed()))
        let term: Term = try reader.counter()
        let fingerprint: UInt32? = try reader.bool() ? try reader.fixed() as UInt32 : nil
        origin = IncrementalFile.Origin(
            writer: writer, history: history, base: base,
            previous: IncrementalFile.PreviousEntry(term: term, fingerprint: fingerprint))
    }

    fileprivate func write(to writer: inout ByteWriter) {
        guard let origin else { preconditionFailure("format 1 is never written") }
        writer.raw(Self.magic)
        writer.counter(cluster)
        writer.signed(until.milliseconds)
        writer.fixed(origin.writer)
        writer.bool(origin.history != nil)
        if let history = origin.history { writer.counter(history) }
        writer.counter(origin.base.position.index)
        writer.counter(origin.base.position.term)
        writer.counter(origin.base.revision)
        writer.signed(origin.base.time.milliseconds)
        writer.counter(origin.previous.term)
        writer.bool(origin.previous.fingerprint != nil)
        if let fingerprint = origin.previous.fingerprint { writer.fixed(fingerprint) }
    }
}

extension Entry {
    /// When the command was proposed; nil for other entries.
    package var commandTime: WallTime? { kind == .command ? (try? Command(decoding: payload))?.time : nil }
}

extension Keyspace {
    /// Applies an entry outside a running replica, where no client waits for notifications. Returns whether
    /// it has changed the catalogue of namespaces.
    @discardableResult
    mutating func replay(_ entry: Entry) -> Bool {
        guard entry.kind == .command else {
            skip(index: entry.index, term: entry.term)
            return false
        }
        _ = apply(encoded: entry.payload, index: entry.index, term: entry.term)
        return takeNotifications().contains {
            if case .changed(let row) = $0 { row.isNamespace } else { false }
        }
    }

    /// Returns the tail that would have won a Raft election, which has the committed entries of all others.
    func newestTail(of tails: [IncrementalFile]) -> [Entry] {
        var newest: [Entry] = []
        for file in tails {
            let shared: Entry? = file.entries.first { $0.index == appliedIndex }
            guard let last = file.entries.last,
                shared?.term ?? file.header.origin?.previous.term == appliedTerm
            else { continue }
            if let best = newest.last, (best.term, best.index) >= (last.term, last.index) { continue }
            newest = file.entries
        }
        return newest
    }
}

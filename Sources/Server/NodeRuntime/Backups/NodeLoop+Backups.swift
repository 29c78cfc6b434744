// Backups are the checkpoints that a node writes anyway: a client that wants everything has one written, and
// is sent the file as fast as it reads.
import API
import Consensus
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// A client that is told of a backup, or sent one.
struct Download {
    /// So many are under way at most; more are refused.
    static let limit = 16
    /// Bytes that are read at a time.
    static let piece = 128 << 10
    /// A client with so many bytes unsent gets no more for now.
    static let unsent = 64 << 10

    let query: BackupQuery
    let traits: RequestTraits
    /// What is still to be sent; nil until the answer has begun.
    var rest: Range<Int>?
    /// Whether the next piece is being read.
    var isReading = false
}

extension NodeLoop {
    func backup(_ query: BackupQuery, _ plan: LocalPlan, on connection: ConnectionID) {
        switch query {
        case .list:
            guard begin(query, plan.traits, on: connection) else { return }
            backups.deliver(.list(connection))
        case .fetch(let id?, _):
            open(LogPosition(index: id.index, term: id.term), query, plan.traits, on: connection)
        case .make, .fetch(nil, _):
            let wanted = node.replica.keyspace.appliedIndex
            settleBackup(
                query, plan, holding: wanted,
                Waiter(
                    connection: connection, cause: .backup(query, plan, holding: wanted),
                    deadline: now + plan.freshness.timeout), isOver: false)
        }
    }

    /// Sends a backup with everything up to an entry once there is one.
    func settleBackup(
        _ query: BackupQuery, _ plan: LocalPlan, holding wanted: LogIndex, _ waiter: Waiter, isOver: Bool
    ) {
        let newest = node.replica.checkpoint.position
        if newest.index >= wanted { return open(newest, query, plan.traits, on: waiter.connection) }
        guard !isOver else {
            return refuse(
                waiter.connection, .overloaded, plan.traits, detail: "the snapshot was not written in time")
        }
        // One that is being written may hold less.
        node.wantCheckpoint(at: now, wall: wall)
        hold(waiter.connection, waiter.cause, until: waiter.deadline, plan.traits)
    }

    private func begin(
        _ query: BackupQuery, _ traits: RequestTraits, on connection: ConnectionID
    ) -> Bool {
        guard downloads.count < Download.limit else {
            refuse(connection, .overloaded, traits, detail: "\(Download.limit) snapshots are being sent")
            return false
        }
        downloads[connection] = Download(query: query, traits: traits)
        return true
    }

    private func open(
        _ position: LogPosition, _ query: BackupQuery, _ traits: RequestTraits, on connection: ConnectionID
    ) {
        guard begin(query, traits, on: connection) else { return }
        backups.deliver(.open(connection, position))
    }

    /// The thread that reads backups has something.
    func take(_ report: BackupReport) {
        let connection = report.connection
        guard let download = downloads[connection] else { return }
        let traits = download.traits
        switch report.content {
        case .listed(let notes):
            endDownload(connection)
            answer(connection, api.render(backups: notes, traits: traits, context: context()))
        case .opened(let note):
            guard case .fetch(_, let part) = download.query else {
                endDownload(connection)
                return answer(connection, api.render(made: note, traits: traits, context: context()))
            }
            send(note, part, traits, on: connection)
        case .piece(let bytes):
            downloads[connection]?.isReading = false
            guard let rest = download.rest, server.write(connection, bytes, at: now) else {
                return endDownload(connection)
            }
            downloads[connection]?.rest = rest.dropFirst(bytes.count)
            if bytes.count == rest.count { end(connection) }
        case .damaged(let position, let reason):
            endDownload(connection)
            refuse(connection, .snapshotNotFound, traits, detail: "that snapshot is damaged: ask again")
            take(CheckpointReport.damaged(position, reason))
        case .absent:
            endDownload(connection)
            guard download.rest != nil else { return refuse(connection, .snapshotNotFound, traits) }
            // Half a file must not pass for a whole one.
            server.close(connection)
            forget(connection)
        }
    }

    private func send(
        _ note: BackupNote, _ part: BackupPart?, _ traits: RequestTraits, on connection: ConnectionID
    ) {
        var (head, bytes) = api.head(of: note, part, traits: traits, context: context())
        guard !bytes.isEmpty else {
            endDownload(connection)
            return answer(connection, head)
        }
        noteEnd(on: connection, head)
        dress(&head, for: connection)
        guard server.beginStream(connection, head, length: bytes.count, at: now) else {
            return endDownload(connection)
        }
        if traits.flags.contains(.isHead) { return end(connection) }
        downloads[connection]?.rest = bytes
    }

    private func end(_ connection: ConnectionID) {
        endDownload(connection)
        server.endStream(connection, at: now, into: &inbound)
    }

    func endDownload(_ connection: ConnectionID) {
        if downloads.removeValue(forKey: connection) != nil { backups.deliver(.close(connection)) }
    }

    /// Has the next pieces read for those who have taken most of the last one.
    func progressDownloads() {
        for (connection, download) in downloads where wantsPiece(connection, download) {
            guard let rest = download.rest else { continue }
            downloads[connection]?.isReading = true
            backups.deliver(.read(connection, rest.prefix(Download.piece)))
        }
    }

    /// Whether a backup could go on at once.
    var hasReadyDownload: Bool { !downloads.isEmpty && downloads.contains { wantsPiece($0.key, $0.value) } }

    private func wantsPiece(_ connection: ConnectionID, _ download: Download) -> Bool {
        download.rest != nil && !download.isReading
            && server.outputCount(of: connection) < Download.unsent
    }
}

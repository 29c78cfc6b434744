import BackupStorage
import Cryptography
import Platform
import Primitives
import Store
import Synchronization

/// A full backup or an incremental file in a location.
struct StoredFile {
    /// The path below the location.
    let path: String
    let name: BackupFileName
    let bytes: Int

    func contains(entryAfter index: UInt64) -> Bool { name.last > index && name.first <= index + 1 }
}

/// Reads and decodes the files of a location.
///
/// A method throws if the location is unavailable. It returns a failure if only its file is unusable, because
/// another node's copy or an older backup may replace that.
final class BackupFiles: Sendable {
    typealias Outcome<Value> = Result<Value, BackupReadError>

    // Safe, because a thread takes the connection out of the pool while it uses it.
    private struct Connection: @unchecked Sendable { let source: any BackupFileSource }

    private static let requestsPerBucket: Int = 8

    private let target: BackupTarget
    private let identities: [AgeIdentity]
    /// Reading is cancelled when the process uses more memory.
    private let maxMemory: Int?
    private let idleConnections: Mutex<[Connection]> = Mutex([])
    private let snapshotHeaders: Mutex<[String: Outcome<CheckpointHeader>]> = Mutex([:])

    init(_ target: BackupTarget, identities: [AgeIdentity], maxMemory: Int? = nil) {
        self.target = target
        self.identities = identities
        self.maxMemory = maxMemory
    }

    var location: String { target.text }
    /// The number of requests that one reader keeps in flight.
    var concurrency: Int { target.isBucket ? Self.requestsPerBucket : 1 }

    private func withSource<Value>(_ body: (any BackupFileSource) throws -> Value) rethrows -> Value {
        let connection: Connection =
            idleConnections.withLock { $0.popLast() } ?? Connection(source: target.openForReading())
        defer { idleConnections.withLock { $0.append(connection) } }
        return try body(connection.source)
    }

    func checkMemory() throws(BackupReadError) {
        guard let maxMemory, Memory.used() > maxMemory else { return }
        Memory.trim()
        if Memory.used() > maxMemory {
            throw BackupReadError(.cancelled, "it does not fit into the memory limit")
        }
    }

    func listing(of directory: String, prefix: String = "", after: String? = nil) throws(BackupReadError)
        -> BackupListing?
    {
        do { return try withSource { try $0.listing(of: directory, prefix: prefix, after: after) } } catch {
            throw BackupReadError(.unavailable, "can't list \(location): \(error)")
        }
    }

    func snapshotHeader(of file: StoredFile) throws(BackupReadError) -> Outcome<CheckpointHeader> {
        if let known = snapshotHeaders.withLock({ $0[file.path] }) { return known }
        let header: Outcome<CheckpointHeader> = try read(file.path) { stream in
            let header: CheckpointHeader = try BackupReader(stream).snapshotHeader()
            guard header.index.rawValue == file.name.last else {
                throw BackupReadError(.foreign, "the contents of \(file.path) do not match its name")
            }
            return header
        }
        snapshotHeaders.withLock { $0[file.path] = header }
        return header
    }

    func snapshot(_ file: StoredFile, progress: @escaping (Int) -> Bool) throws(BackupReadError)
        -> Outcome<LoadedBackup>
    {
        try read(file.path) { stream in
            stream.progress = progress
            stream.readsAll = true
            var reader: BackupReader = try BackupReader(stream)
            return try reader.load()
        }
    }

    func incrementalHeader(of file: StoredFile) throws(BackupReadError) -> Outcome<IncrementalFile.Header> {
        try read(file.path) { stream in
            var reader: ByteReader = ByteReader(try stream.read(upTo: IncrementalFile.Header.maxBytes))
            return try IncrementalFile.Header(from: &reader)
        }
    }

    func incremental(_ file: StoredFile) throws(BackupReadError) -> Outcome<IncrementalFile> {
        try read(file.path) { stream in
            // Nodes end a file at 8 MiB, plus one batch of entries. Only a tail has no fixed limit.
            let limit: Int = file.name.isCommitted ? 256 << 20 : 1 << 30
            stream.readsAll = true
            guard let contents = IncrementalFile(try stream.read(upTo: limit), named: file.name) else {
                throw ByteReaderError.malformed
            }
            return contents
        }
    }

    func marker(at path: String) throws(BackupReadError) -> Outcome<BackupMarker> {
        try read(path) { try BackupMarker(decoding: try $0.read(upTo: BackupMarker.maxBytes)) }
    }

    func manifest(at path: String) throws(BackupReadError) -> Outcome<BackupManifest> {
        try read(path) { try BackupManifest(decoding: try $0.read(upTo: BackupManifest.maxBytes)) }
    }

    private func read<Value>(_ path: String, _ decode: (BackupStream) throws -> Value) throws(BackupReadError)
        -> Outcome<Value>
    {
        let stream: BackupStream = BackupStream(name: path, identities: identities) {
            [self] offset, count in
            if offset > 0 { try checkMemory() }
            let bytes: [UInt8]?
            do { bytes = try withSource { try $0.read(path, at: offset, count: count) } } catch {
                throw BackupReadError(
                    error is S3Error ? .unavailable : .damaged, "can't read \(path): \(error)")
            }
            guard let bytes else { throw BackupReadError(.notFound, "\(path) has been deleted meanwhile") }
            return bytes
        }
        do { return .success(try decode(stream)) } catch {
            let failure: BackupReadError =
                error as? BackupReadError ?? BackupReadError(.damaged, "\(path) is damaged or truncated")
            guard failure.affectsOneFile else { throw failure }
            return .failure(failure)
        }
    }
}

import Platform
import Primitives
import Security
import Storage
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

    private static let requestsPerBucket: Int = 8

    private let target: BackupTarget
    private let identities: [AgeIdentity]
    /// Reading is cancelled when the process uses more memory.
    private let maxMemory: Int?
    /// The markers and manifests that the last scan of each directory could not get or decode.
    private let unreadableRecords: Mutex<[String: [RecordFailure]]> = Mutex([:])
    private let snapshotHeaders: Mutex<[String: Outcome<CheckpointHeader>]> = Mutex([:])

    init(_ target: BackupTarget, identities: [AgeIdentity], maxMemory: Int? = nil) {
        self.target = target
        self.identities = identities
        self.maxMemory = maxMemory
    }

    var location: String { target.text }
    /// The number of requests that one reader keeps in flight.
    var concurrency: Int { target.isBucket ? Self.requestsPerBucket : 1 }

    func setUnreadableRecords(_ records: [RecordFailure], at prefix: String) {
        unreadableRecords.withLock { $0[prefix] = records.isEmpty ? nil : records }
    }

    /// Returns the failure of a marker or manifest that could show that a history is not the latest state.
    func recordHidingEnd(of history: BackupHistory) -> BackupReadError? {
        unreadableRecords.withLock { $0 }.sorted { $0.key < $1.key }.flatMap(\.value)
            .first { $0.mayHideEnd(of: history) }?.error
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
        do { return try target.openForReading().listing(of: directory, prefix: prefix, after: after) } catch {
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
        if case .failure(let error) = header, error.kind == .unreadable { return header }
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
        let outcome: Outcome<Value> = try read(path, confirmsEnd: false, decode)
        guard target.isBucket, case .failure(let error) = outcome, error.kind == .damaged else {
            return outcome
        }
        // The response may have been at fault, rather than the object.
        return try read(path, confirmsEnd: true, decode)
    }

    private func read<Value>(_ path: String, confirmsEnd: Bool, _ decode: (BackupStream) throws -> Value)
        throws(BackupReadError) -> Outcome<Value>
    {
        let stream: BackupStream = BackupStream(name: path, identities: identities) {
            [self] offset, count in
            if offset > 0 { try checkMemory() }
            var bytes: [UInt8] = try fetch(path, at: offset, count: count)
            while confirmsEnd, bytes.count < count {
                let rest: [UInt8] = try fetch(path, at: offset + bytes.count, count: count - bytes.count)
                if rest.isEmpty { break }
                bytes += rest
            }
            return bytes
        }
        do { return .success(try decode(stream)) } catch {
            let failure: BackupReadError =
                error as? BackupReadError ?? BackupReadError(.damaged, "\(path) is damaged or truncated")
            guard failure.affectsOneFile else { throw failure }
            return .failure(failure)
        }
    }

    private func fetch(_ path: String, at offset: Int, count: Int) throws(BackupReadError) -> [UInt8] {
        let bytes: [UInt8]?
        do { bytes = try target.openForReading().read(path, at: offset, count: count) } catch {
            let isOutage: Bool = (error as? S3Error)?.affectsOneObject == false
            throw BackupReadError(isOutage ? .unavailable : .unreadable, "can't read \(path): \(error)")
        }
        guard let bytes else { throw BackupReadError(.notFound, "\(path) has been deleted meanwhile") }
        return bytes
    }
}

import BackupStorage
import Cryptography
import Primitives
import Store

/// A full backup or an incremental file in a location.
struct StoredFile {
    /// The path below the location.
    let path: String
    let name: BackupFileName
    let bytes: Int
}

/// Reads and decodes the files of a location.
///
/// A method throws if the location is unavailable. It returns a failure if only its file is unusable, because
/// another node's copy or an older backup may replace that.
final class BackupFiles {
    typealias Outcome<Value> = Result<Value, BackupReadError>

    let location: String
    private let source: any BackupFileSource
    private let identities: [AgeIdentity]
    private var snapshotHeaders: [String: Outcome<CheckpointHeader>] = [:]

    init(_ target: BackupTarget, identities: [AgeIdentity]) {
        location = target.text
        source = target.openForReading()
        self.identities = identities
    }

    func listing(of directory: String) throws(BackupReadError) -> BackupListing? {
        do { return try source.listing(of: directory) } catch {
            throw BackupReadError(.unavailable, "can't list \(location): \(error)")
        }
    }

    func snapshotHeader(of file: StoredFile) throws(BackupReadError) -> Outcome<CheckpointHeader> {
        if let known = snapshotHeaders[file.path] { return known }
        let header: Outcome<CheckpointHeader> = try read(file.path) { stream in
            let header: CheckpointHeader = try BackupReader(stream).snapshotHeader()
            guard header.index.rawValue == file.name.last else {
                throw BackupReadError(.foreign, "the contents of \(file.path) do not match its name")
            }
            return header
        }
        snapshotHeaders[file.path] = header
        return header
    }

    func snapshot(_ file: StoredFile, progress: @escaping (Int) -> Bool) throws(BackupReadError)
        -> Outcome<LoadedBackup>
    {
        try read(file.path) { stream in
            stream.progress = progress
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
            guard let contents = IncrementalFile(try stream.read(upTo: limit), named: file.name) else {
                throw ByteReaderError.malformed
            }
            return contents
        }
    }

    func marker(at path: String) throws(BackupReadError) -> Outcome<BackupMarker> {
        try read(path) { try BackupMarker(decoding: try $0.read(upTo: BackupMarker.maxBytes)) }
    }

    private func read<Value>(_ path: String, _ decode: (BackupStream) throws -> Value) throws(BackupReadError)
        -> Outcome<Value>
    {
        let stream: BackupStream = BackupStream(name: path, identities: identities) {
            [source] offset, count in
            let bytes: [UInt8]?
            do { bytes = try source.read(path, at: offset, count: count) } catch {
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

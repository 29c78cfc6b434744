import Primitives
import Security
import Storage
import Store

/// Reads a backup file: one store's snapshot, or a tar archive with a snapshot for each namespace.
struct BackupReader {
    private static let suffix = ".parley"
    private static let chunkBytes: Int = 1 << 20

    private let input: BackupStream
    /// The first bytes of a file that is no archive; nil once they have been used.
    private var start: [UInt8]?
    /// The header of the archive's next file.
    private var header: TarHeader?
    private var isAtStart: Bool = true
    /// When the archive was written; nil if the file is no archive.
    let archivedAt: WallTime?

    init(_ input: BackupStream) throws(BackupReadError) {
        let block: [UInt8] = try input.read(upTo: TarHeader.blockSize)
        self.input = input
        header = TarHeader(decoding: block)
        archivedAt = header?.time
        start = header == nil ? block : nil
    }

    init(path: String, identities: [AgeIdentity]) throws(BackupReadError) {
        try self.init(try BackupStream(path: path, identities: identities))
    }

    /// The name and size of the archive's next snapshot; nil after the last, and if the file is no archive.
    var nextPart: (name: String, bytes: Int)? {
        header.map { (String($0.name.dropLast(Self.suffix.count)), $0.size) }
    }

    /// Reads and verifies the next snapshot. The first one in an archive is that of the default namespace.
    mutating func load() throws(BackupReadError) -> LoadedBackup {
        var reader: Store.CheckpointReader = Store.CheckpointReader()
        var count: Int = 0
        reader.allowsEtcdTrailer = archivedAt == nil
        do {
            try readPart { chunk in
                try reader.receive(chunk)
                count += chunk.count
            }
            let keyspace: Keyspace = try reader.finish()
            guard let header = reader.header else { throw CheckpointError.truncated }
            return LoadedBackup(
                keyspace: keyspace, header: header,
                summary: BackupSummary(
                    bytes: count, revision: header.revision, time: header.lastTime, keys: keyspace.count))
        } catch { throw failure(error) }
    }

    /// Skips the next snapshot without verifying it.
    mutating func skip() throws(BackupReadError) {
        do { try readPart { _ in } } catch { throw failure(error) }
    }

    /// Reads only the header of a file that is no archive.
    func snapshotHeader() throws(BackupReadError) -> CheckpointHeader {
        var reader: Store.CheckpointReader = Store.CheckpointReader()
        do { try reader.receive((start ?? []) + (try input.read(upTo: BackupStream.headerBytes))) } catch {
            guard reader.header != nil else { throw failure(error) }
        }
        guard let header = reader.header else { throw failure(CheckpointError.truncated) }
        return header
    }

    private mutating func readPart(_ body: ([UInt8]) throws -> Void) throws {
        if let start = start.take() {
            try body(start)
            return try read(.max, body)
        }
        guard let name = nextPart?.name, let header = header.take() else {
            preconditionFailure("the last snapshot was read already")
        }
        guard header.name.hasSuffix(Self.suffix), Namespace.isValidName(Namespace.split(name).namespace),
            (name == Namespace.defaultName) == isAtStart
        else { throw invalid(.foreign, "it is a tar archive, but was not written by parley backup") }
        isAtStart = false
        try read(header.size, body)
        let rest = try input.read(upTo: header.padding + TarHeader.blockSize).dropFirst(header.padding)
        self.header = TarHeader(decoding: Array(rest))
        guard rest.count == TarHeader.blockSize else { throw CheckpointError.truncated }
        guard self.header != nil || rest.allSatisfy({ $0 == 0 }) else {
            throw invalid(.damaged, "the archive is damaged after \(header.name)")
        }
    }

    private func read(_ size: Int, _ body: ([UInt8]) throws -> Void) throws {
        var remaining: Int = size
        while remaining > 0 {
            let chunk: [UInt8] = try input.read(upTo: min(Self.chunkBytes, remaining))
            if chunk.isEmpty { return }
            try body(chunk)
            remaining -= chunk.count
        }
    }

    private func failure(_ error: any Error) -> BackupReadError {
        guard let error = error as? CheckpointError else {
            return error as? BackupReadError ?? invalid(.damaged, "\(error)")
        }
        return invalid(error == .notACheckpoint ? .foreign : .damaged, Self.describe(error))
    }

    private func invalid(_ kind: BackupReadError.Kind, _ reason: String) -> BackupReadError {
        BackupReadError(kind, "\(input.name) is not a valid backup: \(reason)")
    }

    static func describe(_ error: CheckpointError) -> String {
        switch error {
        case .notACheckpoint: "it has no backup header; if it is compressed, decompress it first"
        case .unknownVersion(let version): "it was written by a later release (format \(version))"
        case .truncated: "it is truncated"
        case .corrupt(let offset, let reason): "the block at byte \(offset) is damaged (\(reason))"
        }
    }
}

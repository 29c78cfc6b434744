import BackupStorage
import NodeSettings
import Platform
import Primitives
import Store

/// Reads a backup file: one store's snapshot, or a tar archive with a snapshot for each namespace.
struct BackupReader: ~Copyable {
    private static let suffix = ".parley"

    private let path: String
    private let input: BackupInput
    /// The first bytes of a file that is no archive; nil once they have been used.
    private var start: [UInt8]?
    /// The header of the archive's next file.
    private var header: TarHeader?
    private var offset = 0
    /// When the archive was written; nil if the file is no archive.
    let archivedAt: WallTime?

    init(_ path: String) throws(StartError) {
        do {
            let input = try BackupInput(path)
            let block = try input.read(upTo: TarHeader.blockSize)
            let header = TarHeader(decoding: block)
            (self.path, self.header, archivedAt) = (path, header, header?.time)
            start = header == nil ? block : nil
            self.input = input
        } catch {
            throw Self.failure(error, reading: path)
        }
    }

    /// Reads and verifies the first snapshot, which in an archive is that of the default namespace.
    mutating func first(_ progress: BackupProgressHandler) throws(StartError) -> LoadedBackup {
        guard let first = try next(progress) else {
            preconditionFailure("the first snapshot was read already")
        }
        return first.backup
    }

    /// Reads and verifies the next snapshot. Returns nil after the last.
    mutating func next(
        _ progress: BackupProgressHandler
    ) throws(StartError) -> (namespace: String, backup: LoadedBackup)? {
        do {
            if let start = start.take() {
                return (Namespace.defaultName, try load(after: start, size: .max, progress))
            }
            guard let header = header.take() else { return nil }
            let name = String(header.name.dropLast(Self.suffix.count))
            guard header.name.hasSuffix(Self.suffix), Namespace.isValidName(Namespace.split(name).namespace),
                (name == Namespace.defaultName) == (offset == 0)
            else { throw BackupError("it is a tar archive, but was not written by parley backup") }
            let backup = try load(after: [], size: header.size, progress)
            let rest = try input.read(upTo: header.padding + TarHeader.blockSize).dropFirst(header.padding)
            self.header = TarHeader(decoding: Array(rest))
            guard rest.count == TarHeader.blockSize else { throw CheckpointError.truncated }
            guard self.header != nil || rest.allSatisfy({ $0 == 0 }) else {
                throw BackupError("the archive is damaged after \(header.name)")
            }
            return (name, backup)
        } catch {
            throw Self.failure(error, reading: path)
        }
    }

    private mutating func load(
        after start: [UInt8], size: Int, _ progress: BackupProgressHandler
    ) throws -> LoadedBackup {
        var (reader, chunk, count) = (Store.CheckpointReader(), start, 0)
        reader.allowsEtcdTrailer = archivedAt == nil
        repeat {
            if !chunk.isEmpty { try reader.receive(chunk) }
            (count, offset) = (count + chunk.count, offset + chunk.count)
            progress("read", offset, input.size)
            chunk = try input.read(upTo: min(1 << 20, size - count))
        } while !chunk.isEmpty
        let keyspace = try reader.finish()
        guard let header = reader.header else { throw CheckpointError.truncated }
        return LoadedBackup(
            keyspace: keyspace, header: header,
            summary: BackupSummary(
                bytes: count, revision: header.revision, time: header.lastTime, keys: keyspace.count))
    }

    private static func failure(_ error: any Error, reading path: String) -> StartError {
        switch error {
        case let error as CheckpointError: .failure("\(path) is not a valid backup: \(describe(error))")
        case let error as BackupError: .failure("\(path) is not a valid backup: \(error)")
        case _ where (try? Files.list(path)) != nil:
            .failure("\(path) is a directory: name one of the .parley files in it")
        default: .failure("can't read the backup: \(error)")
        }
    }

    private static func describe(_ error: CheckpointError) -> String {
        switch error {
        case .notACheckpoint: "it has no backup header; if it is compressed, decompress it first"
        case .unknownVersion(let version): "it was written by a later release (format \(version))"
        case .truncated: "it is truncated"
        case .corrupt(let offset, let reason): "the block at byte \(offset) is damaged (\(reason))"
        }
    }
}

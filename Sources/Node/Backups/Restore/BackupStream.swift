import Platform
import Security
import WAL

/// Reads a backup file sequentially with bounded memory, and decrypts it if it is in the age format.
final class BackupStream {
    /// Returns the bytes at an offset, which only grows: fewer than `count` only at the end.
    typealias Fetch = (_ offset: Int, _ count: Int) throws -> [UInt8]

    /// Includes a snapshot's first block, but never the whole second one.
    static let headerBytes: Int = 32 << 10
    /// The first read is short, because many callers need only a header. It includes the first age chunk.
    private static let firstFetchBytes: Int = 128 << 10
    private static let fetchBytes: Int = 8 << 20

    let name: String
    /// The size of the stored file, if it is known.
    private(set) var size: Int?
    /// Receives the number of stored bytes read so far, and returns whether to continue.
    var progress: (Int) -> Bool = { _ in true }
    /// Whether the caller wants more than a header.
    var readsAll: Bool = false
    private let identities: [AgeIdentity]
    private let fetch: Fetch
    private var decryptor: AgeDecryptor?
    private var buffer: ArraySlice<UInt8> = []
    private var offset: Int = 0
    private var isAtEnd: Bool = false

    init(name: String, identities: [AgeIdentity], fetch: @escaping Fetch) {
        self.name = name
        self.identities = identities
        self.fetch = fetch
    }

    /// Opens a local file or a pipe, or standard input if `path` is `-`.
    convenience init(path: String, identities: [AgeIdentity]) throws(BackupReadError) {
        guard (try? Files.list(path)) == nil else {
            throw BackupReadError(.foreign, "\(path) is a directory: name one of the .parley files in it")
        }
        let input: BackupInput
        do throws(DiskError) { input = try BackupInput(path) } catch {
            throw BackupReadError(
                error.code == DiskError.noEntry ? .notFound : .unavailable, "can't read the backup: \(error)")
        }
        self.init(name: path, identities: identities) { _, count in try input.read(upTo: count) }
        size = input.size
    }

    /// Returns the next bytes: fewer than `count` only at the end.
    func read(upTo count: Int) throws(BackupReadError) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count, !buffer.isEmpty || !isAtEnd {
            if buffer.isEmpty { try refill() }
            let part: ArraySlice<UInt8> = buffer.prefix(count - bytes.count)
            bytes += part
            buffer = buffer.dropFirst(part.count)
        }
        return bytes
    }

    private func refill() throws(BackupReadError) {
        let count: Int = offset == 0 && !readsAll ? Self.firstFetchBytes : Self.fetchBytes
        var chunk: [UInt8]
        do { chunk = try fetch(offset, count) } catch {
            throw error as? BackupReadError
                ?? BackupReadError(.unavailable, "can't read the backup: \(error)")
        }
        if offset == 0, AgeDecryptor.isEncrypted(chunk) {
            guard !identities.isEmpty else {
                throw BackupReadError(.encrypted, "\(name) is encrypted: give its key with --identity FILE")
            }
            decryptor = AgeDecryptor(identities: identities)
        }
        offset += chunk.count
        isAtEnd = chunk.count < count
        guard progress(offset) else { throw BackupReadError(.cancelled, "reading \(name) was cancelled") }
        do throws(AgeError) {
            if let plain = try decryptor?.update(chunk) { chunk = plain }
            if isAtEnd, let rest = try decryptor?.finish() { chunk += rest }
        } catch {
            throw BackupReadError(error == .noMatchingIdentity ? .encrypted : .damaged, "\(name): \(error)")
        }
        buffer = chunk[...]
    }
}

/// Reads the keys in the files of `--identity`.
func readIdentities(from paths: [String]) throws(BackupReadError) -> [AgeIdentity] {
    let maxFileBytes: Int = 1 << 20
    var identities: [AgeIdentity] = []
    for path in paths {
        guard !path.uppercased().contains("AGE-SECRET-KEY-1") else {
            throw BackupReadError(
                .encrypted, "--identity takes the name of a file, not the secret key itself")
        }
        do {
            identities += try AgeIdentity.parse(file: try BackupInput(path).read(upTo: maxFileBytes))
        } catch { throw BackupReadError(.encrypted, "--identity: \(error)") }
    }
    return identities
}

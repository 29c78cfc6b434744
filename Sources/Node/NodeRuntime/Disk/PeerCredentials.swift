import Platform
import TLS

/// The last valid certificate, key and authorities for connections to peers.
///
/// libcurl reads its files for every new connection. It gets copies in memory, so that an invalid or
/// half-written file on disk does not cut this node off from its peers.
final class PeerCredentials: Sendable {
    /// Far more than any bundle of authorities.
    private static let maxBytes = 8 << 20

    private let source: TLSFiles
    /// Certificate and key share one file, so that they change together.
    private let identity: MemoryFile
    private let authorities: MemoryFile?

    /// Returns nil if the files cannot be copied, as without `/proc`. libcurl then reads the originals.
    init?(_ files: TLSFiles) {
        guard let content = try? Self.read(files), let identity = try? MemoryFile(content.identity),
            (try? Self.read(identity.path)) == content.identity
        else { return nil }
        let authorities = content.authorities.flatMap { try? MemoryFile($0) }
        guard (authorities == nil) == (content.authorities == nil) else { return nil }
        (source, self.identity, self.authorities) = (files, identity, authorities)
    }

    /// The paths of the copies.
    var files: TLSFiles {
        var files = TLSFiles(certificate: identity.path, key: identity.path)
        files.authorities = authorities?.path
        return files
    }

    /// Copies the files again if they have changed and are valid. Returns why not, or nil on success.
    func refresh() -> String? {
        do {
            let content = try Self.read(source)
            let current = try authorities.map { try Self.read($0.path) }
            guard try Self.read(identity.path) != content.identity || current != content.authorities else {
                return nil
            }
            var checked = TLSFiles(certificate: source.certificate, key: source.key)
            checked.clientAuthorities = source.authorities ?? source.clientAuthorities
            _ = try ServerSecrets(checked)
            // The files changed again while they were checked: the next refresh takes them.
            guard try Self.read(source) == content else { return nil }
            try identity.replace(with: content.identity)
            if let bytes = content.authorities { try authorities?.replace(with: bytes) }
            return nil
        } catch let error as StartError {
            return error.line
        } catch {
            return "\(error)"
        }
    }

    private static func read(_ files: TLSFiles) throws -> (identity: [UInt8], authorities: [UInt8]?) {
        let identity = try read(files.certificate) + [10] + read(files.key)
        return (identity, try (files.authorities ?? files.clientAuthorities).map { try read($0) })
    }

    private static func read(_ path: String) throws(StartError) -> [UInt8] {
        guard isRegularFile(path) else { throw .failure("cannot read \(path): it is missing or not a file") }
        do throws(SystemError) {
            let file = try Files.open(path, .read)
            return try file.read(at: 0, count: min(Int(try file.size()), maxBytes))
        } catch {
            throw .failure("cannot read \(path): \(error.reason)")
        }
    }
}

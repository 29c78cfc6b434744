import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives
import Security

/// Holds a downloaded snapshot until it is complete: a small one in memory, a large one in a file that has no
/// name. The file is encrypted with a key that is never stored, because the backup may have to be.
final class SnapshotSpool {
    private final class TemporaryFile {
        let descriptor: Descriptor

        init(owning number: Int32) { descriptor = Descriptor(owning: number) }
    }

    private static let maxMemoryBytes: Int = 16 << 20
    /// The space to leave to other programs, such as a node on the same disk.
    private static let spareBytes: Int = 256 << 20

    private let file: TemporaryFile?
    private let directory: String
    private let key: [UInt8] = Crypto.random(32)
    private var chunks: [[UInt8]] = []
    /// The position of each sealed chunk in the file.
    private var extents: [Range<Int>] = []

    /// Returns nil if the directory is not writable, or lacks space for the snapshot and a copy of it.
    init?(for size: Int, in directory: String) {
        self.directory = directory
        guard size > Self.maxMemoryBytes else {
            file = nil
            return
        }
        guard let space = FileSystemSpace(of: directory), (space.free - Self.spareBytes) / 2 > size else {
            return nil
        }
        var path: [CChar] = "\(directory)/.parley-XXXXXX".rawBytes.map(CChar.init(bitPattern:)) + [0]
        let number: Int32 = mkstemp(&path)
        guard number >= 0 else { return nil }
        unlink(path)
        file = TemporaryFile(owning: number)
    }

    func append(_ chunk: [UInt8]) throws(CommandFailure) {
        guard let file else { return chunks.append(chunk) }
        let start: Int = extents.last?.upperBound ?? 0
        var cipher: AEAD = AEAD()
        let sealed: [UInt8] = cipher.seal(chunk, key: key, nonce: Self.nonce(at: start), associated: [])
        try withSystemErrors("cannot write a temporary file in \(directory)") { () throws(SystemError) in
            try file.descriptor.write(sealed, at: Int64(start))
            try Files.startWriteback(file.descriptor.number)
        }
        extents.append(start..<start + sealed.count)
    }

    func forEachChunk(_ body: ([UInt8]) throws -> Void) throws {
        guard let file else { return try chunks.forEach(body) }
        var cipher: AEAD = AEAD()
        let context: String = "cannot read a temporary file in \(directory)"
        for extent in extents {
            let sealed: [UInt8] = try withSystemErrors(context) { () throws(SystemError) in
                try file.descriptor.read(at: Int64(extent.lowerBound), count: extent.count)
            }
            let nonce: [UInt8] = Self.nonce(at: extent.lowerBound)
            guard let chunk: [UInt8] = cipher.open(sealed[...], key: key, nonce: nonce, associated: []) else {
                throw CommandFailure(.failure, "\(context): it is damaged")
            }
            try body(chunk)
        }
    }

    private static func nonce(at offset: Int) -> [UInt8] {
        (0..<12).map { UInt8(truncatingIfNeeded: offset >> (8 * $0)) }
    }
}

import CPlatform
import Glibc

/// A file in memory with a fixed path, for libraries that only read from paths.
public final class MemoryFile: Sendable {
    private let descriptor: Descriptor

    /// The path, which is valid in this process only.
    public var path: String { "/proc/self/fd/\(descriptor.number)" }

    /// Creates a file with this content.
    public init(_ content: [UInt8]) throws(SystemError) { descriptor = try Self.create(content) }

    /// Replaces the content atomically: a reader that has the file open keeps the old content.
    public func replace(with content: [UInt8]) throws(SystemError) {
        let next = try Self.create(content)
        let (source, target) = (next.number, descriptor.number)
        try attempt("dup2") { dup2(source, target) }
        _ = fcntl(target, F_SETFD, FD_CLOEXEC)
        _ = consume next
    }

    private static func create(_ content: [UInt8]) throws(SystemError) -> Descriptor {
        let file = Descriptor(owning: try attempt("memfd_create") { parley_memory_file() })
        try file.write(content, at: 0)
        return file
    }
}

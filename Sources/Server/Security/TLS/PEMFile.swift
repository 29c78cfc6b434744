import Glibc

/// A PEM file that is read again when it changes.
struct PEMFile {
    private static let maxBytes = 64 << 20

    let path: String
    /// Names the file in errors, as in "the key n1.key".
    let description: String
    private var version: Version?
    private var content: PEM?

    init(_ role: String, _ path: String) { (self.path, description) = (path, "the \(role) \(path)") }

    /// Whether ``read(force:)`` may return something new.
    var hasChanged: Bool { content == nil || Version(path) != version }

    /// Returns the current content. A pipe is read only once.
    mutating func read(force: Bool = false) throws(TLSError) -> PEM {
        // Record the file's version (its `stat` data) before reading it, so that a change during the read is
        // noticed next time.
        let current = Version(path)
        if let content, current == version, !force || current == .stream { return content }
        guard version != .stream || current != .stream else {
            throw TLSError(line: "cannot read \(description) again: it is not a regular file")
        }
        (version, content) = (current, nil)
        let parsed = try PEM(try bytes(), source: description)
        content = parsed
        return parsed
    }

    var isRegular: Bool { Version(path).map { $0 != .stream } ?? false }

    func bytes() throws(TLSError) -> [UInt8] {
        func failure() -> TLSError {
            TLSError(line: "cannot read \(description): \(String(cString: strerror(errno)))")
        }
        let number = open(path, O_RDONLY | O_CLOEXEC)
        guard number >= 0 else { throw failure() }
        defer { close(number) }
        var (bytes, chunk) = ([UInt8](), [UInt8](repeating: 0, count: 16 << 10))
        while bytes.count <= Self.maxBytes {
            let count = Glibc.read(number, &chunk, 16 << 10)
            if count == 0 { return bytes }
            if count > 0 { bytes += chunk[..<count] } else if errno != EINTR { throw failure() }
        }
        throw TLSError(line: "cannot use \(description): it is larger than \(Self.maxBytes >> 20) MiB")
    }

    private enum Version: Equatable {
        case file(device: UInt, inode: UInt, size: Int, seconds: Int, nanoseconds: Int)
        case stream

        init?(_ path: String) {
            var status = stat()
            guard stat(path, &status) == 0 else { return nil }
            // Detect changes by ctime rather than mtime, because `cp -p` preserves mtime.
            self =
                status.st_mode & S_IFMT != S_IFREG
                ? .stream
                : .file(
                    device: UInt(status.st_dev), inode: UInt(status.st_ino), size: Int(status.st_size),
                    seconds: status.st_ctim.tv_sec, nanoseconds: status.st_ctim.tv_nsec)
        }
    }
}

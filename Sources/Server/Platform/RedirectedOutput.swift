import Glibc

/// A descriptor that was redirected to a regular file. The file's path can be reopened after log rotation.
public struct RedirectedOutput: Sendable {
    /// The file that standard error is redirected to, if any. It is looked up once, when this property is
    /// first read.
    public static let standardError = RedirectedOutput(STDERR_FILENO)

    /// The file's path when this value was created.
    public let path: String
    private let descriptor: Int32

    /// Looks up the file that the descriptor refers to. Returns nil for a terminal, a pipe, a socket or an
    /// unlinked file.
    public init?(_ descriptor: Int32) {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let length = readlink("/proc/self/fd/\(descriptor)", &buffer, buffer.count)
        guard length > 0 else { return nil }
        path = String(decoding: buffer[..<length].map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        self.descriptor = descriptor
        guard let status = currentStatus, status.st_mode & S_IFMT == S_IFREG, isAtPath(status) else {
            return nil
        }
    }

    /// Reopens ``path``, creating the file if it is missing, and redirects the descriptor to it. After an
    /// error the descriptor is unchanged.
    public func reopen() throws(SystemError) {
        guard let old = currentStatus else { throw SystemError(code: EBADF, call: "fstat") }
        // Do not reopen a file that was not rotated. The process may lack permission to open a file that its
        // supervisor opened for it.
        guard !isAtPath(old) else { return }
        // Use O_NONBLOCK in case the path is now a named pipe, because opening one would otherwise block
        // until it has a reader.
        let flags = O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK
        let file = Descriptor(owning: try systemCall("open") { Glibc.open(path, flags, old.st_mode & 0o666) })
        let number = file.number
        try systemCall("dup2") { dup2(number, descriptor) }
        // If standard output goes to the same file (`>file 2>&1`), redirect it too. Otherwise it would keep
        // the rotated file's disk space in use.
        var output = stat()
        if fstat(STDOUT_FILENO, &output) == 0, (output.st_dev, output.st_ino) == (old.st_dev, old.st_ino) {
            _ = dup2(number, STDOUT_FILENO)
        }
        _ = consume file
    }

    private var currentStatus: stat? {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? status : nil
    }

    private func isAtPath(_ open: stat) -> Bool {
        var named = stat()
        return stat(path, &named) == 0 && (named.st_dev, named.st_ino) == (open.st_dev, open.st_ino)
    }
}

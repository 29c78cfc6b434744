// Files named on the command line. Like all arguments, their paths may contain arbitrary bytes.

import Glibc
import ParleyClient
package import Platform

/// Opens a file for reading.
package func openInput(_ path: String) throws(SystemError) -> Descriptor {
    Descriptor(owning: try systemCall("open") { open(cString(path), O_RDONLY | O_CLOEXEC) })
}

package func lineNumber(at offset: Int, in text: [UInt8]) -> Int {
    1 + text.prefix(offset).count { $0 == UInt8(ascii: "\n") }
}

/// A file that only its owner can read.
package enum PrivateFile {
    private static let maxTokenBytes: Int = 4 << 10

    /// Whether this is the file in which a node keeps its recovery token.
    package static func isRecoveryToken(_ path: String) -> Bool {
        guard path.split(separator: "/").last == "recovery-token", let file = try? Files.open(path, .read),
            let token = try? Terminal.readAll(file.number, limit: maxTokenBytes)
        else { return false }
        return token.starts(with: "parley-machine-".utf8)
    }

    /// Appends the file's token to `PATH.previous` first, because it may be the only copy.
    package static func replaceToken(with token: String, in path: String) throws(SystemError) {
        if let file = try? Files.open(path, .read),
            let old = try Terminal.readAll(file.number, limit: maxTokenBytes), !old.isEmpty
        {
            let copy: Descriptor = Descriptor(
                owning: try systemCall("open") {
                    open(
                        cString(path + ".previous"), O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC,
                        0o600)
                })
            try systemCall("fchmod") { fchmod(copy.number, 0o600) }
            let newline: UInt8 = UInt8(ascii: "\n")
            try Terminal.writeAll(old.last == newline ? old : old + [newline], to: copy.number)
        }
        try write(token + "\n", to: path)
    }

    /// Replaces the file atomically: it is never visible incomplete or with wider permissions.
    package static func write(_ text: String, to path: String) throws(SystemError) {
        let temporaryPath = path + ".part"
        unlink(cString(temporaryPath))
        let file = Descriptor(
            owning: try systemCall("open") {
                open(cString(temporaryPath), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            })
        try Terminal.writeAll(text.rawBytes, to: file.number)
        try systemCall("rename") { rename(cString(temporaryPath), cString(path)) }
    }
}

/// A file that is written under a temporary name and renamed when complete. Pipes and devices are written
/// directly. The file holds cluster data, so it is not readable by other users.
package struct OutputFile: ~Copyable {
    private let path: String
    private let descriptor: Descriptor
    /// The temporary path; nil if the output is written directly.
    private var temporaryPath: String?

    /// Data is flushed in chunks of this size, so that a node on the same disk does not wait for one large
    /// flush.
    private static var flushChunkBytes: Int { 512 << 10 }

    /// Opens the output file; `-` means standard output. If `path` is a symbolic link, the link is kept and
    /// its target is written.
    package init(_ path: String) throws(SystemError) {
        var status = stat()
        let isStandardOutput = Self.isStandardOutput(path)
        let isSpecialFile =
            isStandardOutput || stat(cString(path), &status) == 0 && status.st_mode & S_IFMT != S_IFREG
        let target = isSpecialFile ? path : Self.target(of: path)
        let name = isSpecialFile ? path : target + ".part"
        let mode = FilePermissions.forFile(at: name)
        let number = try systemCall("open") {
            isStandardOutput ? dup(STDOUT_FILENO) : open(cString(name), O_WRONLY | O_CREAT | O_CLOEXEC, mode)
        }
        let opened = Descriptor(owning: number)
        // Restrict the permissions explicitly: the file may already exist, created by the shell or by an
        // earlier release.
        FilePermissions.closeToOthers(descriptor: number)
        if !isSpecialFile {
            // Lock the file, because two commands that wrote it at once would mix their bytes.
            let isLocked = flock(number, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
            guard !isLocked, Self.isSame(name, number) else { throw SystemError(code: EBUSY, call: "flock") }
            try opened.resize(to: 0)
        }
        self.path = target
        temporaryPath = isSpecialFile ? nil : name
        descriptor = opened
    }

    /// Whether writing to this path is writing to standard output, as with `-` and `/dev/stdout`.
    package static func isStandardOutput(_ path: String) -> Bool {
        path == "-" || isSame(path, STDOUT_FILENO)
    }

    /// Prints a status line to standard output, or to standard error if the file itself is written to
    /// standard output.
    package static func report(_ line: String, beside path: String?) {
        Terminal.write(line + "\n", to: path.map(isStandardOutput) == true ? STDERR_FILENO : STDOUT_FILENO)
    }

    private static func isSame(_ path: String, _ descriptor: Int32) -> Bool {
        var (named, opened) = (stat(), stat())
        return stat(cString(path), &named) == 0 && fstat(descriptor, &opened) == 0
            && (named.st_dev, named.st_ino) == (opened.st_dev, opened.st_ino)
    }

    /// Returns the path that `path` resolves to through symbolic links, even if that file does not exist yet.
    private static func target(of path: String) -> String {
        var (path, buffer) = (path, [CChar](repeating: 0, count: 4_096))
        for _ in 0..<40 {
            let count = readlink(cString(path), &buffer, 4_096)
            guard count > 0 else { break }
            let link = String(rawBytes: buffer[..<count].map(UInt8.init(bitPattern:)))
            path = link.hasPrefix("/") ? link : directory(of: path) + link
        }
        return path
    }

    /// Returns the parent directory, with a trailing slash.
    private static func directory(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
    }

    package func write(_ bytes: [UInt8]) throws(SystemError) {
        guard temporaryPath != nil else { return try Terminal.writeAll(bytes, to: descriptor.number) }
        var rest = bytes[...]
        while !rest.isEmpty {
            try Terminal.writeAll(Array(rest.prefix(Self.flushChunkBytes)), to: descriptor.number)
            try Files.startWriteback(descriptor.number)
            rest = rest.dropFirst(Self.flushChunkBytes)
        }
    }

    /// Completes the file. It is durable when this returns.
    package mutating func finish() throws(SystemError) {
        let number = descriptor.number
        guard let temporaryPath else {
            // Sync anyway, because standard output may be redirected to a file. Ignore the errors from pipes
            // and devices, which can't be synced.
            guard fsync(number) != 0, ![EINVAL, EROFS, ENOTSUP].contains(errno) else { return }
            throw SystemError(code: errno, call: "fsync")
        }
        try systemCall("fsync") { fsync(number) }
        try systemCall("rename") { rename(cString(temporaryPath), cString(path)) }
        self.temporaryPath = nil
        let directory = open(cString(Self.directory(of: path)), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        // Skip the directory sync if the directory is writable but not readable, or if the file system can't
        // sync directories.
        guard directory >= 0 || errno != EACCES else { return }
        defer { close(directory) }
        guard directory < 0 || fsync(directory) != 0 && errno != EINVAL else { return }
        throw SystemError(code: errno, call: "fsync")
    }

    deinit { if let temporaryPath { unlink(cString(temporaryPath)) } }
}

// Reading backups and incremental files, which may be read-only or come through a pipe.
import Glibc
import Platform
import WAL

/// A file that is read once, sequentially.
final class BackupInput {
    /// Its length in bytes; nil for a pipe.
    let size: Int?
    private let path: String
    private let descriptor: Descriptor
    private var offset: Int = 0

    /// Opens the file at `path`, or standard input if `path` is `-`.
    init(_ path: String) throws(DiskError) {
        let number: Int32
        do throws(SystemError) {
            number = try systemCall("open") {
                path == "-" ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC)
            }
        } catch { throw DiskError(.open, path, code: error.code) }
        var status = stat()
        size = fstat(number, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? Int(status.st_size) : nil
        self.path = path
        descriptor = Descriptor(owning: number)
    }

    /// Returns the next bytes: fewer than `count` only at the end.
    func read(upTo count: Int) throws(DiskError) -> [UInt8] {
        let count: Int = min(count, size.map { $0 - offset } ?? count)
        var (buffer, done) = ([UInt8](repeating: 0, count: count), 0)
        let number = descriptor.number
        while done < count {
            let got = buffer.withUnsafeMutableBytes {
                Glibc.read(number, $0.baseAddress! + done, count - done)
            }
            if got == 0 { break }
            if got > 0 {
                done += got
            } else if errno == EAGAIN {
                // The parent process may have made the pipe non-blocking.
                var wait = pollfd(fd: number, events: Int16(POLLIN), revents: 0)
                poll(&wait, 1, -1)
            } else if errno != EINTR {
                throw DiskError(.read, path, code: errno)
            }
        }
        offset += done
        buffer.removeLast(count - done)
        return buffer
    }
}

import Glibc
import Platform

/// Writes audit records to standard output or standard error.
enum AuditStream {
    /// Linux's F_SETPIPE_SZ and F_GETPIPE_SZ, which Glibc does not export to Swift.
    private static let setPipeSize: Int32 = 1031
    private static let getPipeSize: Int32 = 1032
    private static let firstPauseMicroseconds: UInt32 = 50
    private static let longestPauseMicroseconds: UInt32 = 50_000

    static func write(_ line: [UInt8], to descriptor: Int32) throws(SystemError) {
        if line.count > PIPE_BUF { makeRoom(for: line.count, in: descriptor) }
        try SharedOutput.write(line, to: descriptor)
    }

    /// A pipe splits a long write unless all of it fits. A log line or the process's exit could then damage
    /// the record.
    private static func makeRoom(for count: Int, in descriptor: Int32) {
        let capacity: Int32 = fcntl(descriptor, getPipeSize)
        guard capacity > 0 else { return }
        if count > capacity { _ = fcntl(descriptor, setPipeSize, Int32(clamping: count)) }
        var pause: UInt32 = firstPauseMicroseconds
        while isReaderBehind(descriptor) {
            usleep(pause)
            pause = min(2 * pause, longestPauseMicroseconds)
        }
    }

    /// Whether a pipe still has a reader, and unread bytes.
    private static func isReaderBehind(_ descriptor: Int32) -> Bool {
        var errors: pollfd = pollfd(fd: descriptor, events: 0, revents: 0)
        var unread: Int32 = 0
        return poll(&errors, 1, 0) <= 0 && ioctl(descriptor, UInt(FIONREAD), &unread) == 0 && unread > 0
    }
}

import Platform
import Primitives
import WAL

/// Closes unlinked files on a thread of its own.
///
/// The last `close` frees a file's blocks and cached pages, which can be slow for a whole log
/// segment. A compaction can drop dozens of segments, and writes must not wait for that.
enum FileReclaimer {
    /// The pause after each file, in which the disk serves the log.
    private static let pause = Instant.TimeAmount.milliseconds(20)

    /// The thread starts at first use, and is shared by all replicas.
    private static let queue: Mailbox<DiskFile>? = {
        guard let queue = try? Mailbox<DiskFile>(capacity: 1_024) else { return nil }
        do throws(SystemError) {
            _ = try startThread(named: "reclaimer", owning: queue) { run($0) }
            return queue
        } catch { return nil }
    }()

    /// Takes ownership of a file.
    static func close(_ file: DiskFile) {
        if queue?.post(file) != true { PosixDisk().close(file) }
    }

    private static func run(_ queue: Mailbox<DiskFile>) {
        try? CurrentThread.lowerPriority()
        var files: [DiskFile] = []
        while true {
            queue.wait(until: .never, into: &files)
            while let file = files.popLast() {
                PosixDisk().close(file)
                CurrentThread.sleep(for: pause)
            }
        }
    }
}

import Glibc
import Platform
import Primitives

/// Closes unlinked files on a thread of its own.
///
/// The last `close` frees a file's blocks and cached pages, which takes tens of milliseconds for a log
/// segment. A compaction can drop dozens of segments, and writes must not wait for that.
enum FileReclaimer {
    /// The pause after each file, in which the disk serves the log.
    private static let pauseMicroseconds: UInt32 = 20_000

    /// The thread starts at first use, and is shared by all replicas.
    private static let queue: Mailbox<Int32>? = {
        guard let queue = try? Mailbox<Int32>(capacity: 1_024) else { return nil }
        do throws(SystemError) {
            _ = try startThread(named: "reclaimer", owning: queue) { run($0) }
            return queue
        } catch { return nil }
    }()

    /// Takes ownership of a descriptor.
    static func close(_ descriptor: Int32) {
        if queue?.post(descriptor) != true { _ = Glibc.close(descriptor) }
    }

    private static func run(_ queue: Mailbox<Int32>) {
        try? CurrentThread.lowerPriority()
        var descriptors: [Int32] = []
        while true {
            queue.wait(until: .never, into: &descriptors)
            while let descriptor = descriptors.popLast() {
                _ = Glibc.close(descriptor)
                usleep(pauseMicroseconds)
            }
        }
    }
}

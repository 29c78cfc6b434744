import Platform
import Primitives
import WAL

/// Frees the space of removed files in small steps, on a thread of its own.
///
/// Freeing gigabytes at once can block every sync on the file system for hundreds of milliseconds, above all
/// if it is mounted with `discard`.
enum FileReclaimer {
    private static let disk = PosixDisk()
    private static let minFileBytes = 1 << 20, stepBytes = 4 << 20
    /// The pause after each step, in which the disk serves the log.
    private static let pause = Instant.TimeAmount.milliseconds(5)
    private static let minFreeBytes = 1 << 30

    /// The thread starts at first use, and is shared by all replicas. Each queued file holds a descriptor.
    private static let queue: Mailbox<DiskFile>? = {
        guard let queue = try? Mailbox<DiskFile>(capacity: 1_024) else { return nil }
        do throws(SystemError) {
            _ = try startThread(named: "reclaimer", owning: queue) { run($0) }
            return queue
        } catch { return nil }
    }()

    /// Returns whether a file is large, and the disk can wait for its space.
    static func accepts(_ path: String, size: Int) -> Bool {
        size >= minFileBytes && hasSpace(beside: path, size)
    }

    /// Takes ownership of an unlinked file, even if it throws.
    static func reclaim(_ file: DiskFile) throws(DiskError) {
        var isQueued = false
        defer { if !isQueued { disk.close(file) } }
        // Otherwise a crash could restore the name of a truncated file.
        if try disk.size(of: file) > stepBytes { try disk.syncDirectory(directory(of: file.path)) }
        isQueued = queue?.post(file) == true
    }

    /// Truncates a file step by step, unless it has another name or a reader.
    static func shrink(_ file: DiskFile) {
        guard Files.isLastReference(file.number), let size = try? disk.size(of: file) else { return }
        for length in stride(from: size - stepBytes, to: 0, by: -stepBytes) {
            // The directory of a deleted replica is gone, so use the descriptor.
            guard hasSpace(beside: "/proc/self/fd/\(file.number)", length) else { return }
            do {
                try disk.truncate(file, to: length)
                // Otherwise a journal would merge many steps into one commit.
                try disk.sync(file)
            } catch { return }
            CurrentThread.sleep(for: pause)
        }
    }

    private static func hasSpace(beside path: String, _ bytes: Int) -> Bool {
        FileSystemSpace(of: path).map { $0.free >= minFreeBytes + 2 * bytes } ?? false
    }

    private static func directory(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    }

    private static func run(_ queue: Mailbox<DiskFile>) {
        try? CurrentThread.lowerPriority()
        var files: [DiskFile] = []
        while true {
            queue.wait(until: .never, into: &files)
            while let file = files.popLast() {
                shrink(file)
                disk.close(file)
                CurrentThread.sleep(for: pause)
            }
        }
    }
}

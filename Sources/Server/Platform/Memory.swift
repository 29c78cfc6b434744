// How much memory the process may have, and how much it has.

import CPlatform
import Glibc
import Primitives

/// The memory of this process.
public enum Memory {
    /// What the container has (control groups of either version), or else the machine, in bytes.
    public static func available() -> Int {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        if isPlanted(.ignoresContainer) { return machine }
        let groups = contents(of: "/proc/self/cgroup") ?? ""
        return min(machine, limit(inGroups: groups, read: contents(of:)) ?? machine)
    }

    /// The least limit of the memory control groups that `/proc/self/cgroup` names, and of those above them.
    ///
    /// A container mostly sees its own group as the topmost one, under a path that does not exist there: so
    /// the topmost one is looked at in any case.
    static func limit(inGroups groups: String, read: (String) -> String?) -> Int? {
        var least: Int?
        for line in groups.split(separator: "\n") {
            let parts = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3 else { continue }
            let (root, files): (String, [String])
            if parts[1].isEmpty {
                // Above `memory.high` the kernel throttles the process until it hardly runs.
                (root, files) = ("/sys/fs/cgroup", ["memory.max", "memory.high"])
            } else if parts[1].split(separator: ",").contains("memory") {
                // `memory.stat` includes the limits of ancestors that a container can't see.
                (root, files) = ("/sys/fs/cgroup/memory", ["memory.limit_in_bytes", "memory.stat"])
            } else {
                continue
            }
            var path = parts[2]
            while true {
                for file in files {
                    guard let limit = read("\(root)\(path == "/" ? "" : path)/\(file)").flatMap(parse)
                    else { continue }
                    least = min(least ?? limit, limit)
                }
                guard let slash = path.lastIndex(of: "/") else { break }
                path = path[..<slash]
            }
        }
        return least
    }

    /// Parses the limit in a cgroup file. Without a limit there is "max", or a number beyond all memory.
    private static func parse(_ text: String) -> Int? {
        let lines = text.split(separator: "\n")
        let inherited = lines.first { $0.hasPrefix("hierarchical_memory_limit ") }?.split(separator: " ").last
        return (inherited ?? lines.first).flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil }
    }

    /// The bytes that the process has now, without what the kernel can take back, as of files.
    public static func used() -> Int {
        let pages = pages()
        return (pages.resident - pages.ofFiles) * sysconf(Int32(_SC_PAGESIZE))
    }

    /// The bytes that the process has now, with what the kernel can take back.
    public static func resident() -> Int { pages().resident * sysconf(Int32(_SC_PAGESIZE)) }

    /// Stays open, since it is read ten times a second.
    private static let pageCounts = open("/proc/self/statm", O_RDONLY | O_CLOEXEC)

    private static func pages() -> (resident: Int, ofFiles: Int) {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { text in
            let count = pread(pageCounts, text.baseAddress, text.count - 1, 0)
            guard count > 0 else { return (0, 0) }
            text[count] = 0
            // In all, resident, of those such as files have.
            var rest = text.baseAddress
            _ = strtol(rest!, &rest, 10)
            let resident = strtol(rest!, &rest, 10)
            return (resident, strtol(rest!, nil, 10))
        }
    }

    /// Gives what was freed back to the kernel. Takes milliseconds for each 100 MB, in which other threads
    /// may have to wait for memory.
    public static func trim() {
        if isPlanted(.keepsFreedMemory) { return }
        parley_trim_memory()
    }

    /// The beginning of a small file of the kernel's; nil if there is none.
    private static func contents(of path: String) -> String? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        return withUnsafeTemporaryAllocation(byteCount: 4_096, alignment: 1) { buffer in
            let count = read(file, buffer.baseAddress, buffer.count)
            return count < 0 ? nil : String(decoding: buffer[..<count], as: UTF8.self)
        }
    }
}

/// The file system that a folder is on.
public struct FileSystemRoom: Sendable, Equatable {
    /// What this process may still write, in bytes.
    public var free: Int
    /// All that fits, in bytes.
    public var total: Int

    package init(free: Int, total: Int) {
        self.free = free
        self.total = total
    }

    /// Asks the kernel (`statvfs`); nil if it does not say.
    public init?(of folder: String) {
        var (available, total) = (Int64(0), Int64(0))
        guard parley_disk_room(folder, &available, &total) == 0 else { return nil }
        self.init(free: Int(available), total: Int(total))
    }
}

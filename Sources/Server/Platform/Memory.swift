// The process's memory limit and usage.

import CPlatform
import Glibc
import Primitives

/// The memory of this process.
public enum Memory {
    /// Returns the memory limit in bytes: the container's (cgroup v1 or v2), or else the machine's physical
    /// memory.
    public static func available() -> Int {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        if isPlanted(.ignoresContainer) { return machine }
        let groups = contents(of: "/proc/self/cgroup") ?? ""
        return min(machine, limit(inGroups: groups, read: contents(of:)) ?? machine)
    }

    /// Returns the lowest memory limit of the cgroups listed in `/proc/self/cgroup` and their ancestors.
    ///
    /// The root cgroup is always checked too. Inside a container, the container's own cgroup usually appears
    /// as the root, and the listed path does not exist.
    static func limit(inGroups groups: String, read: (String) -> String?) -> Int? {
        var lowest: Int?
        for line in groups.split(separator: "\n") {
            let parts = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3 else { continue }
            let (root, files): (String, [String])
            if parts[1].isEmpty {
                // cgroup v2. Treat `memory.high` as a limit too, because above it the kernel throttles the
                // process until it hardly runs.
                (root, files) = ("/sys/fs/cgroup", ["memory.max", "memory.high"])
            } else if parts[1].split(separator: ",").contains("memory") {
                // cgroup v1. Also read `memory.stat`, because it reports the limit inherited from parent
                // cgroups that a container can't see.
                (root, files) = ("/sys/fs/cgroup/memory", ["memory.limit_in_bytes", "memory.stat"])
            } else {
                continue
            }
            var path = parts[2]
            while true {
                for file in files {
                    guard let limit = read("\(root)\(path == "/" ? "" : path)/\(file)").flatMap(parse)
                    else { continue }
                    lowest = min(lowest ?? limit, limit)
                }
                guard let slash = path.lastIndex(of: "/") else { break }
                path = path[..<slash]
            }
        }
        return lowest
    }

    /// Parses the limit in a cgroup file. An unlimited cgroup has "max", or a number larger than any memory.
    private static func parse(_ text: String) -> Int? {
        let lines = text.split(separator: "\n")
        let inherited = lines.first { $0.hasPrefix("hierarchical_memory_limit ") }?.split(separator: " ").last
        return (inherited ?? lines.first).flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil }
    }

    /// Returns the process's resident bytes, excluding file-backed pages that the kernel can reclaim.
    public static func used() -> Int {
        let pages = pages()
        return (pages.resident - pages.ofFiles) * sysconf(Int32(_SC_PAGESIZE))
    }

    /// Returns the process's resident bytes, including reclaimable pages.
    public static func resident() -> Int { pages().resident * sysconf(Int32(_SC_PAGESIZE)) }

    /// The descriptor of `/proc/self/statm`. It is kept open, because the file is read ten times a second.
    private static let pageCounts = open("/proc/self/statm", O_RDONLY | O_CLOEXEC)

    private static func pages() -> (resident: Int, ofFiles: Int) {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { text in
            let count = pread(pageCounts, text.baseAddress, text.count - 1, 0)
            guard count > 0 else { return (0, 0) }
            text[count] = 0
            // The fields are the total, resident and file-backed page counts.
            var rest = text.baseAddress
            _ = strtol(rest!, &rest, 10)
            let resident = strtol(rest!, &rest, 10)
            return (resident, strtol(rest!, nil, 10))
        }
    }

    /// Makes buffers that are larger than any value return to the kernel as soon as they are freed. By
    /// default glibc moves buffers of up to 32 MiB to the heap, where they stay resident until a ``trim()``.
    public static func configureAllocator() { parley_set_mmap_threshold(2 << 20) }

    /// Returns freed memory to the kernel. It takes milliseconds per 100 MB, and may block other threads'
    /// allocations meanwhile.
    public static func trim() {
        if isPlanted(.keepsFreedMemory) { return }
        parley_trim_memory()
    }

    /// Returns the start of a small kernel file, or nil if it can't be read.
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

/// The free and total space of a file system.
public struct FileSystemSpace: Sendable, Equatable {
    /// The bytes available to this process.
    public var free: Int
    /// The total size, in bytes.
    public var total: Int

    package init(free: Int, total: Int) {
        self.free = free
        self.total = total
    }

    /// Queries the file system that contains a directory (`statvfs`). Returns nil on failure.
    public init?(of directory: String) {
        var (available, total) = (Int64(0), Int64(0))
        guard parley_disk_room(directory, &available, &total) == 0 else { return nil }
        self.init(free: Int(available), total: Int(total))
    }
}

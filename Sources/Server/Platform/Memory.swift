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
        let limit: Int? = limit(inGroups: ControlGroups.membership, read: ControlGroups.contents(of:))
        return min(machine, limit ?? machine)
    }

    /// Returns the lowest memory limit of the cgroups and their ancestors.
    static func limit(inGroups groups: String, read: (String) -> String?) -> Int? {
        ControlGroups.directories(of: "memory", in: groups).flatMap { directory in
            // Above `memory.high` the kernel throttles the process until it hardly runs. `memory.stat` has
            // the limit that is inherited from cgroups which a container can't see.
            let files: [String] =
                directory.isVersion2
                ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes", "memory.stat"]
            return files.compactMap { read("\(directory.path)/\($0)").flatMap(parse) }
        }.min()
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

import Glibc

/// The cgroups whose limits apply to this process.
enum ControlGroups {
    struct Directory {
        let path: String
        let isVersion2: Bool
    }

    /// The contents of `/proc/self/cgroup`.
    static var membership: String { contents(of: "/proc/self/cgroup") ?? "" }

    /// Returns the directories of the listed cgroups that have a controller, and those of their ancestors.
    ///
    /// The root cgroup is always included. Inside a container, the container's own cgroup usually appears as
    /// the root, and the listed path does not exist.
    static func directories(of controller: Substring, in membership: String) -> [Directory] {
        var directories: [Directory] = []
        for line in membership.split(separator: "\n") {
            let parts: [Substring] = line.split(
                separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3, parts[1].isEmpty || parts[1].split(separator: ",").contains(controller)
            else { continue }
            let root: String = parts[1].isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/\(controller)"
            var path: Substring = parts[2]
            while true {
                directories.append(
                    Directory(path: "\(root)\(path == "/" ? "" : path)", isVersion2: parts[1].isEmpty))
                guard let slash = path.lastIndex(of: "/") else { break }
                path = path[..<slash]
            }
        }
        return directories
    }

    /// Returns the start of a small kernel file, or nil if it can't be read.
    static func contents(of path: String) -> String? {
        let file: Int32 = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        return withUnsafeTemporaryAllocation(byteCount: 4_096, alignment: 1) { buffer in
            let count: Int = read(file, buffer.baseAddress, buffer.count)
            return count < 0 ? nil : String(decoding: buffer[..<count], as: UTF8.self)
        }
    }
}

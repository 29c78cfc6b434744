import Glibc

/// The permissions of files and directories that hold stored data or secrets.
///
/// Only the owner has access, whatever the umask. The exception is a directory with the set-group-ID bit,
/// where the group may also read new files. Kubernetes (`fsGroup`) and administrators set that bit to share a
/// directory.
public enum FilePermissions {
    /// The mode to create a file with.
    public static func forFile(at path: String) -> UInt32 { isInSharedDirectory(path) ? 0o640 : 0o600 }

    /// The mode to create a directory with.
    public static func forDirectory(at path: String) -> UInt32 { isInSharedDirectory(path) ? 0o750 : 0o700 }

    /// Whether users other than the owner and the group have any permission. False if the path does not
    /// exist.
    public static func isOpenToOthers(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IRWXO != 0
    }

    /// Removes all permissions of other users from a file or directory that this user owns. Group permissions
    /// are kept. Does nothing for a directory with the sticky bit, such as `/tmp`, or if `chmod` fails.
    public static func closeToOthers(_ path: String) {
        var status = stat()
        if stat(path, &status) == 0, let mode = closedMode(status) { chmod(path, mode) }
    }

    /// Removes the permissions of other users from an open file. Pipes, terminals and devices are left
    /// unchanged.
    public static func closeToOthers(descriptor: Int32) {
        var status = stat()
        if fstat(descriptor, &status) == 0, let mode = closedMode(status) { fchmod(descriptor, mode) }
    }

    private static func closedMode(_ status: stat) -> mode_t? {
        let mode = status.st_mode
        guard [S_IFREG, S_IFDIR].contains(mode & S_IFMT), status.st_uid == geteuid(), mode & S_ISVTX == 0,
            mode & S_IRWXO != 0
        else { return nil }
        return mode & ~(S_IFMT | S_IRWXO)
    }

    private static func isInSharedDirectory(_ path: String) -> Bool {
        let name = path.dropLast(path.reversed().prefix { $0 == "/" }.count)
        let parent = name.lastIndex(of: "/").map { String(name[...$0]) } ?? "."
        var status = stat()
        return stat(parent, &status) == 0 && status.st_mode & S_ISGID != 0
    }
}

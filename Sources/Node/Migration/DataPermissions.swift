import Platform

/// The node's entries in a data directory. An earlier release or a copy may have left them world-readable.
private let nodeFileNames: Set = [
    "identity", "identity.new", "identity.tmp", "standing", "log.extent", "lock", "reserve", "joining",
    "joining.parley",
    "joining.parley.part", "recovery-token", "backup-id", "peer-secret", "log", "checkpoints",
    "backup-recipients", "backup-watermark", "rejoining", "member-key", "process",
    "clocks.0", "clocks.1", "volatile.0", "volatile.1",
]

/// Removes other users' access to an existing data directory. Returns a warning if stored data stays
/// readable.
///
/// Files that do not belong to the node keep their permissions, and so does a directory that shares such
/// files with other users: the data directory may be a home directory or the root of a shared volume.
public func restrictDataDirectory(_ directory: String) -> String? {
    let names = (try? Files.list(directory)) ?? []
    let nodeFiles = names.contains("identity") ? names.filter(nodeFileNames.contains) : []
    var readable: [String] = []
    for name in nodeFiles {
        let path = "\(directory)/\(name)"
        let children = ((try? Files.list(path)) ?? []).map { "\(path)/\($0)" }
        for path in [path] + children { FilePermissions.closeToOthers(path) }
        if FilePermissions.isOpenToOthers(path) {
            readable += children.filter(FilePermissions.isOpenToOthers)
        }
    }
    let isShared = names.contains { name in
        !nodeFiles.contains(name) && name != "lost+found"
            && FilePermissions.isOpenToOthers("\(directory)/\(name)")
    }
    if !isShared { FilePermissions.closeToOthers(directory) }
    guard let example = readable.first, FilePermissions.isOpenToOthers(directory) else { return nil }
    return "other users can read \(example), and this node cannot change that: as its owner, run "
        + "chmod -R o-rwx \(directory)"
}

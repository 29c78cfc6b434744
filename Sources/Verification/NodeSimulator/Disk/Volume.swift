import CSimulation
import Glibc
import Platform
import Simulator

/// A machine's disk. The real files stand for the page cache, so unsynced changes outlive a killed process.
final class Volume {
    private struct Reference {
        weak var inode: Inode?
    }

    /// The mount point, relative to the processes' working directory.
    let name: String
    var ignoresFileSyncs: Bool = false
    private(set) var version: Int64 = 0
    private let workingDirectory: String
    private var root: Inode?
    /// By inode number.
    private var inodes: [UInt64: Reference] = [:]

    init(_ name: String, in workingDirectory: String) throws {
        self.name = name
        self.workingDirectory = workingDirectory
        try Files.createDirectory(mountPoint)
        try Files.createDirectory(anchorDirectory)
        root = try track(mountPoint)
    }

    private var mountPoint: String { absolute(name) }
    private var anchorDirectory: String { absolute("anchors") }

    /// Closes all files.
    func unmount() {
        root = nil
        inodes = [:]
    }

    /// Records a process's call, unless it concerns a file outside the volume.
    func record(_ request: simulation_request, paths: [String]) throws {
        version += 1
        let inode: Inode? = inodes[request.inode]?.inode
        switch request.call {
        case simulation_write, simulation_truncate:
            let count: Int64? = request.call == simulation_write ? request.count : nil
            try (inode as? FileInode)?.save(from: request.offset, count: count, version: version)
        case simulation_end_sync:
            if !(ignoresFileSyncs && inode is FileInode) { inode?.sync(through: request.disk_version) }
        case simulation_create:
            guard let (parent, name) = try entry(at: paths[0]) else { return }
            parent.move(try track(absolute(paths[0])), from: nil, to: name, version: version)
        case simulation_remove: try recordMove(from: paths[0], to: nil)
        case simulation_rename: try recordMove(from: paths[0], to: paths[1])
        default: break
        }
    }

    /// Returns the name of a file, if it is in `directory`.
    func name(of number: UInt64, in directory: String) -> String? {
        let parent: DirectoryInode? = try? entry(at: directory + "/.")?.parent
        return parent?.entries.first { $0.value === inodes[number]?.inode }?.key
    }

    /// Removes a directory durably, as the operator.
    func remove(_ path: String) throws {
        try Files.removeRecursively(absolute(path))
        try recordMove(from: path, to: nil)
        try entry(at: path)?.parent.sync(through: version)
    }

    /// Replaces the files with what survives. The machine's processes must have ended.
    func losePower(with model: inout LossModel) throws {
        try Files.removeRecursively(mountPoint)
        try root?.recover(at: mountPoint, with: &model)
        unmount()
        root = try track(mountPoint)
    }

    private func recordMove(from path: String, to newPath: String?) throws {
        let source: (parent: DirectoryInode, name: String)? = try entry(at: path)
        let target: (parent: DirectoryInode, name: String)? = try newPath.flatMap(entry)
        guard source != nil || target != nil else { return }
        guard let source, let inode = source.parent.entries[source.name],
            newPath == nil || target?.parent === source.parent
        else {
            throw Violation(
                invariant: "simulator", details: "\(path) is not tracked, or moves to another directory")
        }
        source.parent.move(inode, from: source.name, to: target?.name, version: version)
    }

    /// Starts to track a file or a tree, whose present contents count as durable.
    private func track(_ path: String) throws -> Inode {
        let status: stat = try Self.status(of: path)
        let inode: Inode
        if status.st_mode & S_IFMT == S_IFDIR {
            let directory: DirectoryInode = DirectoryInode(try Files.open(path, .read))
            for name in try Files.list(path) {
                directory.move(try track("\(path)/\(name)"), from: nil, to: name, version: version)
            }
            directory.sync(through: version)
            inode = directory
        } else {
            inode = try FileInode(at: path, anchor: "\(anchorDirectory)/\(status.st_ino)")
        }
        inodes[UInt64(status.st_ino)] = Reference(inode: inode)
        return inode
    }

    /// Returns nil for a path outside the volume.
    private func entry(at path: String) throws -> (parent: DirectoryInode, name: String)? {
        var parts: [Substring] = absolute(path).split(separator: "/")
        let name: String = String(parts.removeLast())
        let parent: stat = try Self.status(of: "/" + parts.joined(separator: "/"))
        return (inodes[UInt64(parent.st_ino)]?.inode as? DirectoryInode).map { ($0, name) }
    }

    private func absolute(_ path: String) -> String {
        path.hasPrefix("/") ? path : "\(workingDirectory)/\(path)"
    }

    private static func status(of path: String) throws -> stat {
        var status: stat = stat()
        try systemCall("stat") { stat(path, &status) }
        return status
    }
}

// A small file next to the identity file records whether the node may vote. If it is missing, the directory
// was created by an older release or for a cluster known to be new, and the node may vote.

public import Primitives

/// One of the cluster's initial members, and the ID of the disk that it had when the cluster was
/// bootstrapped.
public struct BootstrapDisk: Sendable, Equatable {
    /// The member.
    public var node: NodeID
    /// The member's disk ID at that time.
    public var disk: UInt64

    /// Creates a bootstrap member.
    public init(node: NodeID, disk: UInt64) {
        self.node = node
        self.disk = disk
    }
}

/// Whether a data directory's node may vote.
public struct VoterState: Sendable, Equatable {
    /// The disk ID, which distinguishes this directory from all others that the node has had.
    public var disk: UInt64
    /// Whether the node may vote. True if the directory holds every vote that the node cast and every entry
    /// that it acknowledged.
    public var hasVote: Bool
    /// The disks with which the cluster was bootstrapped; empty if unknown.
    public var bootstrapDisks: [BootstrapDisk]

    /// Creates a voter state.
    public init(disk: UInt64, hasVote: Bool, bootstrapDisks: [BootstrapDisk] = []) {
        self.disk = disk
        self.hasVote = hasVote
        self.bootstrapDisks = bootstrapDisks
    }
}

extension VoterState {
    private static let title = "parley standing 1"

    /// Encodes the state as human-readable lines followed by a checksum. The format is used on disk and
    /// between nodes.
    public func encode() -> [UInt8] {
        var text = "\(Self.title)\ndisk \(hexadecimal(disk, digits: 16))\nvote \(hasVote ? "yes" : "no")\n"
        for member in bootstrapDisks {
            text += "founder \(member.node) \(hexadecimal(member.disk, digits: 16))\n"
        }
        let checksum = CRC32C.checksum(Array(text.utf8))
        return Array((text + "checksum \(hexadecimal(UInt64(checksum), digits: 8))\n").utf8)
    }

    /// Decodes the output of ``encode()``. Returns nil for anything else.
    public init?(decoding bytes: [UInt8]) {
        guard let text = String(validating: bytes, as: UTF8.self) else { return nil }
        let lines = text.split(separator: "\n")
        guard lines.count >= 4, lines[0] == Self.title, lines[1].hasPrefix("disk "),
            let disk = UInt64(lines[1].dropFirst(5), radix: 16)
        else { return nil }
        self.init(disk: disk, hasVote: lines[2] == "vote yes")
        for line in lines[3..<(lines.count - 1)] {
            let parts = line.split(separator: " ")
            guard parts.count == 3, let node = UInt64(parts[1]), let disk = UInt64(parts[2], radix: 16) else {
                return nil
            }
            bootstrapDisks.append(BootstrapDisk(node: NodeID(node), disk: disk))
        }
        guard encode() == bytes else { return nil }
    }
}

extension VoterState {
    /// The maximum size of the voter state file. It allows one line per member in the largest possible
    /// cluster.
    private static let maximumBytes = 64 << 10

    private static func path(in directory: String) -> String { directory + "/standing" }

    /// Reads a data directory's voter state, or returns nil if it has none.
    public static func read<D: Disk>(from directory: String, on disk: D) throws(DataDirectoryError)
        -> VoterState?
    {
        let bytes: [UInt8]
        do {
            let file = try disk.open(path(in: directory))
            defer { disk.close(file) }
            var buffer = [UInt8](repeating: 0, count: maximumBytes)
            let count = try disk.read(file, at: 0, into: &buffer)
            bytes = Array(buffer[..<count])
        } catch {
            if error.code == DiskError.noEntry { return nil }
            throw .disk(error)
        }
        guard let voterState = VoterState(decoding: bytes) else {
            throw .damaged(file: path(in: directory), reason: "its contents or checksum are invalid")
        }
        return voterState
    }

    /// Writes the voter state to a data directory, durably and atomically.
    public func write<D: Disk>(to directory: String, on disk: D) throws(DiskError) {
        let temporaryPath = Self.path(in: directory) + ".tmp"
        let file = try disk.create(temporaryPath)
        do {
            defer { disk.close(file) }
            try disk.write(encode(), to: file, at: 0)
            try disk.sync(file)
        }
        try disk.rename(temporaryPath, to: Self.path(in: directory))
        try disk.syncDirectory(directory)
    }
}

// The directory that holds a node's durable state and identifies its owner.

public import Primitives

/// The reason why a data directory can't be used.
public enum DataDirectoryError: Error, Sendable, Equatable {
    /// Another process is using the directory.
    case inUse(path: String)
    /// The directory belongs to another node, cluster or group.
    case foreign(path: String, reason: String)
    /// The identity file is corrupt.
    case damaged(file: String, reason: String)
    /// There is a log but no identity file.
    case unidentified(path: String)
    /// The cluster has agreed on a format level that this build can't read.
    case tooNew(path: String, level: FormatLevel)
    /// The disk failed.
    case disk(DiskError)
    /// The first segment of the log could not be created.
    case log(WALError)
}

extension DataDirectoryError: CustomStringConvertible {
    /// What is wrong and what to do about it.
    public var description: String {
        switch self {
        case .inUse(let path):
            "the data directory \(path) is in use by another process; two nodes must never share one"
        case .foreign(let path, let reason):
            "the data directory \(path) belongs to another node: \(reason); give each node its own "
                + "directory, and never start a node on a copy of another's"
        case .damaged(let file, let reason):
            "\(file) is damaged: \(reason)"
        case .unidentified(let path):
            "the data directory \(path) holds a log but no identity file"
        case .tooNew(let path, let level):
            "the cluster uses format level \(level), but this release supports only up to "
                + "\(FormatLevel.newest); start a later release with the data directory \(path)"
        case .disk(let error): "the data directory can't be used: \(error)"
        case .log(let error): "the data directory can't be set up: \(error)"
        }
    }
}

/// A node's data directory: the files `identity`, `lock` and `log.extent`, and the directories `log` and
/// `checkpoints`.
///
/// The directory stays locked for as long as this value exists.
public struct DataDirectory<D: Disk>: ~Copyable {
    /// The directory's path.
    public let path: String
    /// The directory's owner; nil until ``initialise(as:limits:)``.
    public private(set) var identity: DirectoryIdentity?
    /// The highest format level that the log and the checkpoints may contain.
    public private(set) var level: FormatLevel

    private let disk: D
    private let lock: OwnedFile<D>

    /// The path of the log directory.
    public var logDirectory: String { path + "/log" }
    /// The path of the checkpoint directory.
    public var checkpointDirectory: String { path + "/checkpoints" }

    /// Creates the directory if needed, locks it and reads its identity.
    public init(disk: D, path: String) throws(DataDirectoryError) {
        let lock: OwnedFile<D>
        do {
            try disk.createDirectory(path)
            lock = OwnedFile(try disk.lock(path + "/lock"), on: disk)
        } catch {
            throw error.code == DiskError.wouldBlock ? .inUse(path: path) : .disk(error)
        }
        let file = path + "/identity"
        let known = try Self.contents(of: file, on: disk).map { text throws(DataDirectoryError) in
            try IdentityFile.parse(text, file: file)
        }
        let level = known?.level ?? .first
        guard level <= .newest else { throw .tooNew(path: path, level: level) }
        // Sync the directory, because a killed process may have renamed the identity file without syncing. If
        // a power failure later undid that rename, the log would be deleted as the leftover of an unfinished
        // initialization.
        if known != nil { try Self.makeNamesDurable(in: path, on: disk) }
        self.disk = disk
        self.path = path
        self.lock = lock
        self.identity = known?.identity
        self.level = level
    }

    /// Returns the directory's identity, or nil if it has none. This is read-only and works while the
    /// directory is locked.
    public static func owner(of path: String, on disk: D) throws(DataDirectoryError) -> DirectoryIdentity? {
        let file = path + "/identity"
        return try contents(of: file, on: disk).map { text throws(DataDirectoryError) in
            try IdentityFile.parse(text, file: file).identity
        }
    }

    private static func makeNamesDurable(in path: String, on disk: D) throws(DataDirectoryError) {
        do {
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    /// Throws if the directory belongs to another node. Nil arguments are not compared.
    public func verify(
        cluster: ClusterID?, node: NodeID?, nodeName: String?, group: GroupID = .first
    ) throws(DataDirectoryError) {
        if isPlanted(.takesForeignFolder) { return }
        guard let identity else { return }
        func mismatch(_ what: String, _ found: String, _ expected: String) -> DataDirectoryError {
            .foreign(path: path, reason: "it was created for \(what) \(found), not \(expected)")
        }
        if let cluster, cluster != identity.cluster {
            throw mismatch("cluster", "\(identity.cluster)", "\(cluster)")
        }
        if let nodeName, nodeName != identity.nodeName { throw mismatch("node", identity.nodeName, nodeName) }
        if let node, node != identity.node { throw mismatch("node number", "\(identity.node)", "\(node)") }
        if group != identity.group { throw mismatch("group", "\(identity.group)", "\(group)") }
    }

    /// Gives a new directory its permanent identity and an empty log. A crash part-way leaves it
    /// uninitialised.
    public mutating func initialise(
        as identity: DirectoryIdentity, limits: Limits = Limits()
    ) throws(DataDirectoryError) {
        if let existing = self.identity {
            throw .foreign(path: path, reason: "it already belongs to node \(existing.nodeName)")
        }
        guard IdentityFile.isValid(name: identity.nodeName) else {
            throw .damaged(
                file: path + "/identity", reason: "a node's name must be one line of 1 to 255 bytes")
        }
        let stale = try attempt { () throws(DiskError) in try prepareForIdentity() }
        guard let stale else { throw .unidentified(path: path) }
        try attempt { () throws(DiskError) in
            // Until the identity file is renamed into place, files in the log directory count as leftovers of
            // an unfinished initialization.
            try Self.write(IdentityFile.render(identity), to: temporaryPath, on: disk)
            try disk.syncDirectory(path)
            for name in stale { try disk.remove(logDirectory + "/" + name) }
            try disk.syncDirectory(logDirectory)
        }
        do {
            try WriteAheadLog.create(disk: disk, directory: logDirectory, identity: identity, limits: limits)
        } catch {
            throw .log(error)
        }
        try attempt { () throws(DiskError) in
            try disk.rename(temporaryPath, to: path + "/identity")
            try disk.syncDirectory(path)
        }
        self.identity = identity
    }

    /// Records in the identity file that the log and checkpoints may contain data of this format level. It
    /// may be called while the directory is open. On failure the directory is unchanged.
    public static func raiseLevel(
        to level: FormatLevel, in path: String, on disk: D
    ) throws(DataDirectoryError) {
        let file = path + "/identity"
        guard let text = try contents(of: file, on: disk) else { throw .unidentified(path: path) }
        let known = try IdentityFile.parse(text, file: file)
        guard level > known.level else { return }
        do throws(DiskError) {
            let temporaryPath = path + "/identity.new"
            try write(IdentityFile.render(known.identity, level: level), to: temporaryPath, on: disk)
            try disk.rename(temporaryPath, to: file)
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    /// Turns a data directory whose log is not needed back into an uninitialised one. It must not be open.
    public static func disown(_ path: String, on disk: D) throws(DataDirectoryError) {
        do throws(DiskError) {
            // Rename the identity file to its temporary name, which makes the next initialization treat the
            // log files as leftovers.
            try disk.rename(path + "/identity", to: path + "/identity.tmp")
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    private var temporaryPath: String { path + "/identity.tmp" }

    /// Creates the subdirectories. Returns the log files left by an unfinished initialization, or nil if the
    /// directory holds a real log.
    private func prepareForIdentity() throws(DiskError) -> [String]? {
        try syncParent()
        try disk.createDirectory(logDirectory)
        try disk.createDirectory(checkpointDirectory)
        let names = try disk.list(logDirectory).sorted()
        let wasBegun = try disk.list(path).contains("identity.tmp")
        if !wasBegun && names.contains(where: { $0.hasSuffix(".log") }) { return nil }
        return names.filter { name in [".log", ".tmp", ".spare"].contains { name.hasSuffix($0) } }
    }

    /// Syncs the parent directory, so that the data directory's own entry is durable. Skips the sync if the
    /// parent is unreadable, because then this process did not create the data directory.
    private func syncParent() throws(DiskError) {
        let name = path.lastIndex(of: "/")
        let parent = name.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        do {
            try disk.syncDirectory(parent)
        } catch {
            guard error.code == DiskError.notPermitted else { throw error }
        }
    }

    private func attempt<Result>(_ body: () throws(DiskError) -> Result) throws(DataDirectoryError) -> Result
    {
        do {
            return try body()
        } catch {
            throw .disk(error)
        }
    }

    private static func write(_ bytes: [UInt8], to path: String, on disk: D) throws(DiskError) {
        let file = try disk.create(path)
        defer { disk.close(file) }
        try disk.write(bytes, to: file, at: 0)
        try disk.sync(file)
    }

    private static func contents(of path: String, on disk: D) throws(DataDirectoryError) -> [UInt8]? {
        do {
            let file = try disk.open(path)
            defer { disk.close(file) }
            var buffer = [UInt8](repeating: 0, count: IdentityFile.maximumBytes + 1)
            let count = try disk.read(file, at: 0, into: &buffer)
            return Array(buffer[..<count])
        } catch {
            if error.code == DiskError.noEntry { return nil }
            throw .disk(error)
        }
    }
}

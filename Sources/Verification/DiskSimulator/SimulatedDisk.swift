public import Primitives
public import WAL

/// The disk of one simulated node, which persists across its crashes and restarts.
///
/// A write is durable after ``sync(_:)`` of its file, and a directory entry after ``syncDirectory(_:)`` of
/// its directory; until then both exist only in the cache. In a power failure, each unsynced sector and entry
/// is kept or lost at random. All behaviour is determined by the seed, the generators passed in and the
/// sequence of calls. Interrupted calls and short reads and writes are not simulated, because the real disk
/// implementation hides them from its callers.
public final class SimulatedDisk {
    /// The error code that means that the process has crashed. No operating system uses it.
    public static let crashed: Int32 = 999

    private var core: DiskCore

    /// Creates a disk that is empty except for these durable directories and their parents.
    public init(seed: UInt64, directories: [String] = []) {
        core = DiskCore(seed: seed)
        for directory in directories { core.createDirectories(directory) }
    }

    /// Creates a disk with the contents of an image.
    public convenience init(image: DiskImage, seed: UInt64) {
        self.init(seed: seed)
        core.state = image.state
    }

    // MARK: - Knobs

    /// The rates of random faults.
    public var faults: DiskFaults {
        get { core.faults }
        set { core.faults = newValue }
    }
    /// How long operations take.
    public var latency: DiskLatency {
        get { core.latency }
        set { core.latency = newValue }
    }
    /// The disk's capacity in bytes, which is allocated in blocks of 4 KiB; it can be changed at any time.
    /// Calls that need more space throw ENOSPC, and on a full disk creating and renaming sometimes do too.
    public var capacity: Int {
        get { core.capacity }
        set { core.capacity = newValue }
    }
    /// Whether all mutating operations except syncs throw EROFS.
    public var isReadOnly: Bool {
        get { core.isReadOnly }
        set { core.isReadOnly = newValue }
    }
    /// Whether a power failure may garble sectors that were being written.
    public var garblesSectors: Bool {
        get { core.garblesSectors }
        set { core.garblesSectors = newValue }
    }

    /// Injects a fault once, into the next applicable operation on a file of these kinds, after `skipping`
    /// such operations.
    public func inject(_ fault: DiskFault, skipping: Int = 0, in kinds: FileKinds = .all) {
        core.inject(fault, skipping: skipping, in: kinds)
    }

    /// Cancels the faults from ``inject(_:skipping:in:)`` that have not occurred yet.
    public func cancelInjections() { core.cancelInjections() }

    /// Flips a random durable bit in a file of these kinds. Returns false if there is none.
    @discardableResult
    public func flipRandomBit(_ kinds: FileKinds = .all, using random: inout SeededRandom) -> Bool {
        core.flipRandomBit(kinds, using: &random)
    }

    /// Flips a durable bit. Does nothing if the file or byte does not exist.
    public func flip(bit: Int, ofByte offset: Int, in path: String) {
        guard let number = core.state.file(path), offset < core.state.files[number].bytes.count else {
            return
        }
        core.state.files[number].flip(bit: bit, ofByte: offset)
    }

    /// Returns the bytes of the last write to a log segment before its trailer, or nil if there is none.
    public func lastWrite(to path: String) -> Range<Int>? {
        core.state.file(path).flatMap { core.lastWrites[$0] }
    }

    /// Durably removes a file of a disk that no process is using.
    public func delete(_ path: String) {
        guard let number = core.state.file(path), let location = core.state.location(of: path) else { return }
        core.state.unlink(number, in: location.directory)
        core.state.flushDirectory(location.directory)
    }

    /// Makes a random durable sector in a file of these kinds unreadable. Returns false if there is none.
    @discardableResult
    public func makeSectorUnreadable(_ kinds: FileKinds = .all, using random: inout SeededRandom) -> Bool {
        core.makeSectorUnreadable(kinds, using: &random)
    }

    // MARK: - Crashes

    /// Crashes the process during a mutating operation, after `count` others have completed. An interrupted
    /// write has written a prefix, an interrupted sync has flushed some sectors, and any other operation has
    /// either full effect or none.
    public func die(after count: Int) { core.crashAtChange = core.changes + count + 1 }

    /// Whether the process crashed during an operation. If so, every call throws ``crashed`` until
    /// ``crash(using:power:)`` is called.
    public var isDead: Bool { core.isDead }

    /// Ends the process, whether or not it has already crashed, and releases its handles and locks. Using one
    /// of its handles afterwards throws ``crashed``.
    ///
    /// If `power` is true, the power fails too, and `random` decides whether each unsynced change is kept,
    /// lost or (for sectors) garbled. Otherwise the page cache is preserved.
    public func crash(using random: inout SeededRandom, power: Bool) {
        core.endProcess()
        guard power else { return core.state.endProcess() }
        core.counters.powerFailures += 1
        var model = CrashModel(using: &random, garbling: core.garblesSectors)
        core.state.loseUnsynced(&model)
        core.counters.losses += model.losses
    }

    /// Returns a copy of the disk after a power failure that loses all unsynced data. The copy has no faults,
    /// latency or limits, and this disk is unaffected. The cost does not depend on the file sizes.
    public func fork() -> SimulatedDisk { SimulatedDisk(image: snapshot(), seed: 0) }

    /// Returns a copy of the disk after a power failure in which `random` decides whether each piece of
    /// unsynced data is kept, lost or garbled. This disk is unaffected.
    public func fork(using random: inout SeededRandom) -> SimulatedDisk {
        var model = CrashModel(using: &random, garbling: core.garblesSectors)
        let other = SimulatedDisk(seed: random.next())
        other.core.state = core.state
        other.core.state.loseUnsynced(&model)
        return other
    }

    /// Returns an image of the data that is durable now.
    public func snapshot() -> DiskImage {
        var image = core.state
        var model = CrashModel.loseAll
        image.loseUnsynced(&model)
        return DiskImage(state: image)
    }

    /// Ends the process and replaces the disk's contents with an image.
    public func restore(_ image: DiskImage) {
        core.endProcess()
        core.state = image.state
    }

    /// Ends the process and erases the disk.
    public func wipe() { restore(DiskImage(state: DiskState())) }

    // MARK: - Inspection

    /// Returns and resets the total latency of the operations since the last call.
    public func takeConsumed() -> Instant.TimeAmount { core.takeConsumed() }
    /// Returns and clears the faults that occurred since the last call, oldest first.
    public func takeFaultRecords() -> [DiskFaultRecord] {
        defer { core.faultRecords.removeAll() }
        return core.faultRecords
    }
    /// Operations and faults so far.
    public var counters: DiskCounters { core.counters }
    /// The number of mutating operations so far: all except opening, reading, listing, size queries, locking
    /// and closing.
    public var changes: Int { core.changes }
    /// The space used by files, in bytes, allocated in blocks of 4 KiB.
    public var usedBytes: Int { core.state.used }
    /// The free space in bytes.
    public var freeBytes: Int { core.freeBytes }
    /// The number of open handles.
    public var openFiles: Int { core.openFiles }
    /// Whether all sectors and directory entries are synced, so that a power failure would change nothing.
    public var isFullySynced: Bool {
        core.state.files.allSatisfy { !$0.hasUnsyncedChanges }
            && core.state.directories.allSatisfy(\.pending.isEmpty)
    }
    /// A digest of the durable files, their contents and the directories.
    public var durableDigest: UInt64 { core.state.durableDigest() }

    /// Returns a file's contents as seen through the cache, or nil if it does not exist.
    public func contents(_ path: String) -> [UInt8]? {
        core.state.file(path).map { core.state.files[$0].bytes }
    }

    /// Returns a file's contents if all unsynced data were lost now, or nil if the file would not exist.
    public func durableContents(_ path: String) -> [UInt8]? {
        let path = DiskState.absolute(path)
        let found = core.state.paths(durable: true).first { $0.path == path }
        return found?.file.map { core.state.durableBytes(of: $0) }
    }

    /// Returns everything that would remain if all unsynced data were lost now, sorted by path. Directories
    /// have a trailing slash and no bytes.
    public func durableTree() -> [(path: String, bytes: [UInt8]?)] {
        core.state.paths(durable: true).map { ($0.path, $0.file.map { core.state.durableBytes(of: $0) }) }
    }

    /// Returns the sorted paths of the files with this suffix.
    public func paths(ending suffix: String = "") -> [String] {
        core.state.paths(durable: false).filter { $0.file != nil && $0.path.hasSuffix(suffix) }.map(\.path)
    }

    /// Durably creates or overwrites a file, creating directories as needed.
    public func put(_ path: String, _ bytes: [UInt8]) {
        let path = DiskState.absolute(path)
        if let slash = path.utf8.lastIndex(of: 47) { core.createDirectories(String(path[..<slash])) }
        guard let location = core.state.location(of: path) else { return }
        if let number = core.state.file(path) {
            core.state.change(number) { $0.replace(by: bytes) }
            core.state.link(number, location, isDurable: true)
        } else {
            _ = core.state.createFile(location, bytes, isDurable: true)
        }
    }
}

/// The durable contents of a ``SimulatedDisk`` at one point in time. Copies share their common data.
public struct DiskImage: Sendable {
    let state: DiskState

    /// See ``SimulatedDisk/durableDigest``.
    public var digest: UInt64 { state.durableDigest() }
}

extension DiskError {
    /// Whether this error is a crash injected by the simulator, rather than a disk failure.
    public var isSimulatedCrash: Bool { code == SimulatedDisk.crashed }
}

// MARK: - Disk

extension SimulatedDisk: Disk {
    /// Creates an empty file, or truncates an existing one.
    public func create(_ path: String) throws(DiskError) -> DiskFile { try core.create(path) }
    /// Opens an existing file.
    public func open(_ path: String) throws(DiskError) -> DiskFile { try core.open(path) }
    /// Closes a handle and releases its lock. Does nothing for the handles of a crashed process.
    public func close(_ file: DiskFile) { core.close(file) }
    /// Returns a file's size.
    public func size(of file: DiskFile) throws(DiskError) -> Int { try core.size(of: file) }
    /// Reads from the cache.
    public func read(_ file: DiskFile, at offset: Int, into buffer: inout [UInt8]) throws(DiskError) -> Int {
        try core.read(file, at: offset, into: &buffer)
    }
    /// Writes to the cache.
    public func write(_ bytes: [UInt8], to file: DiskFile, at offset: Int) throws(DiskError) {
        try core.write(bytes, to: file, at: offset)
    }
    /// Extends a file and reserves the space for it.
    public func allocate(_ file: DiskFile, count: Int) throws(DiskError) {
        try core.allocate(file, count: count)
    }
    /// Shortens a file.
    public func truncate(_ file: DiskFile, to length: Int) throws(DiskError) {
        try core.truncate(file, to: length)
    }
    /// Makes a file's contents and size durable.
    public func sync(_ file: DiskFile) throws(DiskError) { try core.sync(file) }
    /// Syncs a file and drops its cached data. Sectors that a failed sync or lost write left only in the
    /// cache revert to their on-disk contents.
    public func syncAndDropCache(_ file: DiskFile) throws(DiskError) { try core.settle(file) }
    /// Makes a directory's changes durable.
    public func syncDirectory(_ path: String) throws(DiskError) { try core.syncDirectory(path) }
    /// Renames a file within its directory.
    public func rename(_ path: String, to newPath: String) throws(DiskError) {
        try core.rename(path, to: newPath)
    }
    /// Removes a file. Open handles can still read and write it.
    public func remove(_ path: String) throws(DiskError) { try core.remove(path) }
    /// Returns the names in a directory, in random order.
    public func list(_ directory: String) throws(DiskError) -> [String] { try core.list(directory) }
    /// Creates a directory, unless it exists.
    public func createDirectory(_ path: String) throws(DiskError) { try core.createDirectory(path) }
    /// Locks a file, creating it if needed, until the handle is closed or the process ends.
    public func lock(_ path: String) throws(DiskError) -> DiskFile { try core.lock(path) }
}

/// Counts of the operations and faults on a ``SimulatedDisk``, across all restarts of its node.
public struct DiskCounters: Sendable, Equatable {
    /// Calls that read bytes.
    public internal(set) var reads = 0
    /// Calls that write bytes.
    public internal(set) var writes = 0
    /// Calls that sync a file, including `syncAndDropCache`.
    public internal(set) var syncs = 0
    /// Calls that sync a directory.
    public internal(set) var directorySyncs = 0
    /// Calls that create or truncate a file, or create a directory.
    public internal(set) var creates = 0
    /// Calls that open or lock a file.
    public internal(set) var opens = 0
    /// Calls that reserve space.
    public internal(set) var allocations = 0
    /// Calls that rename a file.
    public internal(set) var renames = 0
    /// Calls that remove a file.
    public internal(set) var removes = 0
    /// Calls that list a directory or query a file's size.
    public internal(set) var metadataReads = 0
    /// Bytes read.
    public internal(set) var bytesRead = 0
    /// Bytes written.
    public internal(set) var bytesWritten = 0
    /// Calls that failed for lack of space.
    public internal(set) var noSpaceErrors = 0
    /// Operations that stalled.
    public internal(set) var stalls = 0
    /// Process crashes during an operation.
    public internal(set) var midOperationCrashes = 0
    /// All process crashes.
    public internal(set) var crashes = 0
    /// Power failures.
    public internal(set) var powerFailures = 0
    /// The effects of power failures.
    public internal(set) var losses = DiskLosses()
    /// Syncs of the log's files or directory that returned an error.
    public internal(set) var failedLogSyncs = 0
    private var faults = Self.zeros
    private static let zeros = [Int](repeating: 0, count: DiskFault.allCases.count)

    /// The number of times that a fault occurred, whether it was drawn at random, injected once or triggered
    /// by a direct call.
    public internal(set) subscript(_ fault: DiskFault) -> Int {
        get { faults[fault.rawValue] }
        set { faults[fault.rawValue] = newValue }
    }
}

/// The effects of power failures on unsynced data.
public struct DiskLosses: Sendable, Equatable {
    /// Unsynced sectors that survived.
    public internal(set) var sectorsKept = 0
    /// Unsynced sectors that reverted to their old contents.
    public internal(set) var sectorsLost = 0
    /// Unsynced sectors that hold neither the old nor the new contents.
    public internal(set) var sectorsGarbled = 0
    /// Unsynced file sizes that were lost.
    public internal(set) var sizesLost = 0
    /// Unsynced creations, renames and removals that survived.
    public internal(set) var namesKept = 0
    /// Unsynced creations, renames and removals that were lost.
    public internal(set) var namesLost = 0

    /// No losses.
    public init() {}

    static func += (a: inout DiskLosses, b: DiskLosses) {
        a.sectorsKept += b.sectorsKept
        a.sectorsLost += b.sectorsLost
        a.sectorsGarbled += b.sectorsGarbled
        a.sizesLost += b.sizesLost
        a.namesKept += b.namesKept
        a.namesLost += b.namesLost
    }
}

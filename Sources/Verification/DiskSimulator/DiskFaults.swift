// The faults of a simulated disk other than crashes, and their rates.

/// A way in which a disk fails.
public enum DiskFault: Int, CaseIterable, Sendable {
    /// Reading throws EIO.
    case readError
    /// Reading returns a sector's contents from before the last sync.
    case staleRead
    /// Reading returns one flipped bit; the stored data is intact.
    case flippedRead
    /// Writing throws EIO after any prefix of the data was written.
    case writeError
    /// Writing succeeds and updates the cache, but the data never reaches the disk.
    case lostWrite
    /// Writing succeeds and updates the cache, but on disk it overwrites other sectors of the file.
    case misdirectedWrite
    /// Writing, allocating, creating or renaming throws ENOSPC although there is free space, as with a quota.
    case noSpace
    /// Syncing throws EIO and the data does not reach the disk. The page cache still serves the new contents,
    /// marked clean, until they are evicted (as on ext4).
    case syncErrorKept
    /// Syncing throws EIO, and the page cache immediately reverts to the old contents (as on Btrfs).
    case syncErrorReverted
    /// Syncing succeeds, but nothing is durable; the next sync of the file throws EIO (ext4 with
    /// `data=journal`).
    case syncErrorLater
    /// Syncing throws ENOSPC because of delayed allocation; otherwise like ``syncErrorKept``.
    case syncNoSpace
    /// Syncing a directory throws EIO; any subset of its changes is durable, and the rest is still pending.
    case folderSyncError
    /// Creating, opening, renaming, removing, locking or listing throws EIO.
    case nameError
    /// One bit of durable data flips.
    case bitRot
    /// Reading a durable sector throws EIO until the sector is rewritten.
    case unreadableSector

    /// Whether the fault occurs without reporting an error. After such a fault, data that was acknowledged as
    /// durable may be lost, or may appear lost to a starting node.
    public var isSilent: Bool {
        switch self {
        case .staleRead, .flippedRead, .lostWrite, .misdirectedWrite, .syncErrorLater, .bitRot,
            .unreadableSector:
            true
        default: false
        }
    }

    /// Whether the fault makes a sync return an error immediately.
    var failsSync: Bool {
        switch self {
        case .syncErrorKept, .syncErrorReverted, .syncNoSpace, .folderSyncError: true
        default: false
        }
    }
}

/// Kinds of files, identified by their suffixes. Used to select the files that faults affect.
public struct FileKinds: OptionSet, Sendable {
    /// A bit for each kind.
    public let rawValue: UInt8
    /// Creates a set from its bits.
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Segments of the log, `*.log`.
    public static let segments = FileKinds(rawValue: 1)
    /// Preallocated files for future log segments, `*.spare`.
    public static let spares = FileKinds(rawValue: 2)
    /// Checkpoints, `*.checkpoint`.
    public static let checkpoints = FileKinds(rawValue: 4)
    /// Temporary files, `*.tmp`.
    public static let temporaries = FileKinds(rawValue: 8)
    /// The file `identity`, which records the node that the data directory belongs to.
    public static let identity = FileKinds(rawValue: 16)
    /// All other files.
    public static let others = FileKinds(rawValue: 32)
    /// All files.
    public static let all = FileKinds(rawValue: 63)

    /// The kind of the file with this path.
    public init(path: String) {
        switch true {
        case path.hasSuffix(".log"): self = .segments
        case path.hasSuffix(".spare"): self = .spares
        case path.hasSuffix(".checkpoint"): self = .checkpoints
        case path.hasSuffix(".tmp"): self = .temporaries
        case path.hasSuffix("/identity"): self = .identity
        default: self = .others
        }
    }
}

/// The rate of each disk fault, per million operations that the fault can affect.
public struct DiskFaults: Sendable, Equatable, ExpressibleByDictionaryLiteral, CustomStringConvertible {
    /// The kinds of files that faults affect. Directory syncs are always affected.
    public var kinds = FileKinds.all
    private var rates: [Int]
    private static let zeros = [Int](repeating: 0, count: DiskFault.allCases.count)

    /// Creates the rates, given per million operations. Faults that are not listed never occur.
    public init(dictionaryLiteral elements: (DiskFault, Int)...) {
        rates = elements.isEmpty ? Self.zeros : [Int](repeating: 0, count: Self.zeros.count)
        for (fault, rate) in elements { self[fault] = rate }
    }

    /// No faults.
    public static let none: DiskFaults = [:]

    /// The rate of a fault per million operations, from 0 to 1,000,000.
    public subscript(_ fault: DiskFault) -> Int {
        get { rates[fault.rawValue] }
        set { rates[fault.rawValue] = max(0, min(1_000_000, newValue)) }
    }

    /// Whether all rates are zero.
    public var isNone: Bool { rates.allSatisfy { $0 == 0 } }

    /// As in `lostWrite 20, bitRot 3`, or `none`.
    public var description: String {
        let present = DiskFault.allCases.filter { self[$0] > 0 }.map { "\($0) \(self[$0])" }
        return present.isEmpty ? "none" : present.joined(separator: ", ")
    }
}

/// A record of a disk fault that occurred. The simulator shows it in the trace, and uses it to determine
/// which data the disk may have lost.
public struct DiskFaultRecord: Sendable, Equatable, CustomStringConvertible {
    /// The fault that occurred.
    public let fault: DiskFault
    /// The affected file or directory.
    public let path: String
    /// The affected bytes; empty if not applicable.
    public let bytes: Range<Int>

    /// As in `lostWrite /data/log/0000000000000001.log 512..<1024`.
    public var description: String { bytes.isEmpty ? "\(fault) \(path)" : "\(fault) \(path) \(bytes)" }
}

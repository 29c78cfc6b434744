public import Primitives

// Types and constants of the checkpoint format. The layout is described in Store.docc/CheckpointFormat.md.

/// The metadata at the start of a checkpoint.
public struct CheckpointHeader: Sendable, Equatable {
    /// The cluster that the state belongs to.
    public var cluster: ClusterID
    /// The Raft group that the state belongs to.
    public var group: GroupID
    /// The index of the last log entry that the checkpoint includes.
    public var index: LogIndex
    /// The term of the last log entry that the checkpoint includes.
    public var term: Term
    /// The Raft configuration as of the last included log entry. It is opaque to the store.
    public var configuration: [UInt8]
    /// The store's revision.
    public var revision: Revision
    /// The store's compact revision.
    public var compactRevision: Revision
    /// The latest leader timestamp of any command that the checkpoint includes.
    public var lastTime: WallTime
}

/// The reason that a checkpoint cannot be used.
public enum CheckpointError: Error, Equatable, Sendable {
    /// The file does not start with the checkpoint magic number.
    case notACheckpoint
    /// The format version is not supported.
    case unknownVersion(UInt32)
    /// The file ends before the end of the footer.
    case truncated
    /// The block at this byte offset has a wrong checksum, count, value or order.
    case corrupt(offset: Int, reason: String)
}

enum CheckpointFormat {
    static let magic = Array("PARLEYCK".utf8)
    static let version: UInt32 = 2
    static let frameSize = 12
    /// The target block size in bytes. A block ends after the first record that brings it to this size.
    static let blockSize = 256 << 10
    /// The number of request records (the remembered results of recent requests) per block.
    static let requestsPerBlock = 8_192
    static let maxBlockSize = 32 << 20

    enum Kind: UInt8 {
        case header = 1
        case items = 2
        case history = 3
        case times = 4
        case footer = 5
        case rows = 6
        case requests = 7
        case shards = 8
    }
}

/// The chained checksums of a checkpoint, shared by the writer and the reader.
struct CheckpointChain: Sendable {
    /// The checksum of the last block.
    private(set) var checksum: UInt32 = 0
    /// The checksum of the file so far.
    private(set) var file = WordHash()

    /// Adds the next block to the running checksums and returns the block's checksum. `frame` is the block's
    /// first eight bytes.
    mutating func add(frame: UnsafeRawBufferPointer, payload: UnsafeRawBufferPointer) -> UInt32 {
        checksum = unsafe CRC32C.checksum(frame, continuing: checksum)
        checksum = unsafe CRC32C.checksum(payload, continuing: checksum)
        unsafe file.add(frame.loadUnaligned(as: UInt64.self).littleEndian)
        file.add(UInt64(checksum))
        return checksum
    }
}

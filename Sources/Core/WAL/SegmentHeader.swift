// The first sector of a segment. Layout and meaning: WAL.docc/LogFormat.md.

import Consensus
import Primitives

/// The header of one segment.
struct SegmentHeader: Equatable {
    /// The header's size: one disk sector, the smallest unit that a disk writes. Each write to the log is
    /// aligned to this size.
    static let byteCount = 512
    static let version: UInt32 = 1
    private static let magic = Array("PARLEYWL".utf8)
    private static let resetFlag: UInt32 = 1

    var sequence: UInt64
    var cluster: ClusterID
    var node: NodeID
    var group: GroupID
    /// The log's last position when this segment was started.
    var base: LogPosition
    /// Whether the log restarts after `base`, which makes all older segments obsolete.
    var isReset: Bool
    /// The checksum of the previous segment's last record.
    var previous: UInt32
    /// The offset at which the previous segment's records end.
    var previousEnd: Int
    /// The size with which the file was created; 0 if an older release wrote it.
    var capacity = 0

    /// Returns the header's bytes and their checksum. The segment's first record stores that checksum to
    /// start the checksum chain.
    func encode() -> (bytes: [UInt8], checksum: UInt32) {
        var writer = ByteWriter(capacity: Self.byteCount)
        writer.raw(Self.magic)
        writer.fixed(UInt32(0))
        writer.fixed(Self.version)
        for number in [sequence, cluster.rawValue, node.rawValue, group.rawValue] { writer.fixed(number) }
        writer.fixed(base.index.rawValue)
        writer.fixed(base.term.rawValue)
        writer.fixed(isReset ? Self.resetFlag : 0)
        writer.fixed(previous)
        writer.fixed(UInt64(previousEnd))
        writer.fixed(UInt64(capacity))
        writer.raw([UInt8](repeating: 0, count: Self.byteCount - writer.count))
        let checksum = CRC32C.checksum(writer.bytes[12...])
        writer.overwrite(at: 8, with: checksum)
        return (writer.take(), checksum)
    }

    /// Decodes the first sector of `file`, and checks it against `sequence` and `identity`.
    static func decode(
        _ bytes: [UInt8], sequence: UInt64, identity: DirectoryIdentity, file: String
    ) throws(WALError) -> (header: SegmentHeader, checksum: UInt32) {
        func corrupt(_ reason: String) -> WALError { .corrupt(file: file, offset: 0, reason: reason) }
        guard bytes.count >= byteCount, bytes[..<8] == magic[...] else { throw corrupt("no segment header") }
        let checksum: UInt32 = load(bytes, at: 8)
        guard CRC32C.checksum(bytes[12..<byteCount]) == checksum else {
            throw corrupt("the segment header's checksum is wrong")
        }
        let version: UInt32 = load(bytes, at: 12)
        guard version == Self.version else { throw .unsupportedVersion(file: file, version: version) }
        let flags: UInt32 = load(bytes, at: 64)
        guard let previousEnd = Int(exactly: load(bytes, at: 72, as: UInt64.self)) else {
            throw corrupt("invalid end offset of the previous segment")
        }
        var header = SegmentHeader(
            sequence: load(bytes, at: 16), cluster: ClusterID(load(bytes, at: 24)),
            node: NodeID(load(bytes, at: 32)), group: GroupID(load(bytes, at: 40)),
            base: LogPosition(index: LogIndex(load(bytes, at: 48)), term: Term(load(bytes, at: 56))),
            isReset: flags & resetFlag != 0, previous: load(bytes, at: 68), previousEnd: previousEnd)
        header.capacity = Int(clamping: load(bytes, at: 80, as: UInt64.self))
        guard header.base.index.rawValue < 1 << 62 else {
            throw corrupt("the segment header has an invalid starting log position: \(header.base)")
        }
        guard header.sequence == sequence else {
            throw corrupt(
                """
                the segment header has sequence number \(header.sequence), which does not match the file name
                """
            )
        }
        guard header.cluster == identity.cluster else {
            throw .foreign(file: file, reason: "cluster \(header.cluster), not \(identity.cluster)")
        }
        guard header.node == identity.node else {
            throw .foreign(file: file, reason: "node \(header.node), not \(identity.node)")
        }
        guard header.group == identity.group else {
            throw .foreign(file: file, reason: "group \(header.group), not \(identity.group)")
        }
        return (header, checksum)
    }

    /// Returns the initial value of a segment's record checksums. It differs for every segment in a
    /// directory.
    static func seed(sequence: UInt64, salt: UInt32) -> UInt32 {
        if isPlanted(.resurrectsOldRecords) { return salt }
        return UInt32(truncatingIfNeeded: sequence) ^ salt
    }
}

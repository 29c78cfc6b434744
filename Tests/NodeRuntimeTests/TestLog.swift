import Consensus
import Primitives
import Store
import Testing

@testable import Backups
@testable import ReplicaRuntime
@testable import Storage

/// A log whose entry number `n` sets the key `n` to `label`, at second `n` after `start`.
struct TestLog {
    var label: String
    var writer: UInt64?
    var identity: HistoryID?
    var term: UInt64 = 1
    var start: Int64 = 0
    var node = "n1"
    var cluster: ClusterID = ClusterID(7)

    func time(_ index: UInt64) -> WallTime {
        WallTime(milliseconds: 1_800_000_000_000 + (start + Int64(index)) * 1_000)
    }

    func entry(_ index: UInt64) -> Entry {
        let command = Command(
            requestID: RequestID(high: 1, low: index), time: time(index),
            operation: .put(
                key: Array("\(index)".utf8), value: Array(label.utf8), guard: nil, returnPrevious: false))
        return Entry(index: LogIndex(index), term: Term(term), kind: .command, payload: command.encode())
    }

    func state(_ last: UInt64) -> Keyspace {
        var keyspace = Keyspace(level: writer == nil ? .first : .newest)
        for entry in (1...last).map(entry) {
            _ = keyspace.apply(encoded: entry.payload, index: entry.index, term: entry.term)
        }
        return keyspace
    }

    func name(_ content: BackupFileName.Content, at index: UInt64) -> BackupFileName {
        BackupFileName(time: time(index), tag: identity?.rawValue ?? writer, content, node: node)
    }

    /// Without a writer, the file has the format of an earlier release.
    func file(_ range: ClosedRange<UInt64>, base: UInt64 = 2) throws -> IncrementalFile {
        let id = BaseID(try encodeBackup(state(base)).header)
        let origin = writer.map {
            IncrementalFile.Origin(
                writer: $0, history: identity, base: id, previous: .init(entry(range.lowerBound - 1)))
        }
        return IncrementalFile(
            header: .init(cluster: cluster, until: time(range.upperBound), origin: origin),
            entries: range.map(entry))
    }
}

func encodeBackup(_ keyspace: Keyspace, cluster: ClusterID = ClusterID(7)) throws -> (
    bytes: [UInt8], header: CheckpointHeader
) {
    var (writer, reader) = (CheckpointWriter(keyspace, cluster: cluster), CheckpointReader())
    var bytes: [UInt8] = []
    while let chunk = writer.next() { bytes += chunk }
    try reader.receive(bytes)
    return (bytes, try #require(reader.header))
}

extension IncrementalFile {
    /// Encodes a file without an origin in format 1, as earlier releases did.
    func encodeInItsFormat() -> [UInt8] {
        guard header.origin == nil else { return encode() }
        var writer: ByteWriter = ByteWriter()
        writer.raw("parley changes 1\n".utf8)
        writer.counter(header.cluster)
        writer.signed(header.until.milliseconds)
        writer.varint(UInt64(entries.count))
        for entry in entries {
            writer.counter(entry.index)
            writer.counter(entry.term)
            writer.byte(entry.kind.rawValue)
            writer.sized(entry.payload)
        }
        writer.fixed(CRC32C.checksum(writer.bytes))
        return writer.take()
    }
}

package import Primitives
package import Store
package import WAL

/// The bytes of a full backup. Only one thread at a time may use it.
package protocol SnapshotSource: AnyObject {
    /// The size, which may be an estimate.
    var bytes: Int { get }
    func header() throws -> CheckpointHeader
    /// Returns fewer than `count` bytes only at the end.
    func read(at offset: Int, count: Int) throws -> [UInt8]
}

extension SnapshotSource {
    /// Reads only the snapshot's first block. 32 KiB is too short to include the whole second block.
    package func header() throws -> CheckpointHeader {
        var reader: Store.CheckpointReader = Store.CheckpointReader()
        try reader.receive(try read(at: 0, count: 32 << 10))
        guard let header = reader.header else { throw CheckpointError.truncated }
        return header
    }
}

/// A replica's checkpoint. It stays readable after newer ones have replaced it.
package final class SnapshotFile<D: Disk>: SnapshotSource {
    private let file: WAL.CheckpointReader<D>

    package init(_ file: consuming WAL.CheckpointReader<D>) { self.file = file }

    package var bytes: Int { file.checkpoint.bytes }
    package func read(at offset: Int, count: Int) throws -> [UInt8] {
        try file.read(at: offset, count: count)
    }
}

/// Encodes a copy of a state while it is read, for a store that has no checkpoints of its own.
package final class FrozenSnapshot: SnapshotSource {
    private struct Cursor {
        var writer: Store.CheckpointWriter
        /// The bytes from ``offset`` on that the writer has already returned.
        var rest: ArraySlice<UInt8> = []
        var offset: Int = 0
    }

    /// A further concurrent reader has to encode everything before its offset again.
    private static let maxCursors: Int = 16

    package let bytes: Int
    private let start: Cursor
    /// Where the latest reads have ended, the oldest first.
    private var cursors: [Cursor] = []

    package init(_ state: Keyspace, cluster: ClusterID) {
        bytes = state.checkpointBytes
        start = Cursor(writer: Store.CheckpointWriter(state, cluster: cluster))
    }

    package func read(at offset: Int, count: Int) -> [UInt8] {
        let nearest: Int? = cursors.indices.filter { cursors[$0].offset <= offset }
            .max { cursors[$0].offset < cursors[$1].offset }
        var cursor: Cursor = nearest.map { cursors.remove(at: $0) } ?? start
        var result: [UInt8] = []
        while result.count < count {
            if cursor.rest.isEmpty {
                guard let block = cursor.writer.next() else { break }
                cursor.rest = block[...]
            }
            let isBefore: Bool = cursor.offset < offset
            let part: ArraySlice<UInt8> = cursor.rest.prefix(
                isBefore ? offset - cursor.offset : count - result.count)
            if !isBefore { result += part }
            cursor.rest = cursor.rest.dropFirst(part.count)
            cursor.offset += part.count
        }
        if cursors.count == Self.maxCursors { cursors.removeFirst() }
        cursors.append(cursor)
        return result
    }
}

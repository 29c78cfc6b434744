import Primitives

// The blocks of a checkpoint that hold a group's carried shards. The first lists their records. Each further
// one has a slot and the next bytes of that shard's own checkpoint.

/// Writes the payloads of the shard blocks, one at a time.
struct ShardBlockWriter: Sendable {
    private static let maxChunkBytes: Int = 1 << 20

    private let shards: CarriedShards
    /// Nil until the records are written.
    private var slot: Int?
    /// The array holds at most one writer, which can't contain itself.
    private var writer: [CheckpointWriter] = []
    private var chunks: ArraySlice<[UInt8]> = []

    init(_ shards: CarriedShards) { self.shards = shards }

    /// Writes nothing after the last block.
    mutating func writeNext(into payload: inout ByteWriter) {
        guard !shards.isEmpty else { return }
        guard var current = slot else {
            slot = -1
            shards.own.encode(into: &payload)
            return shards.all.map(\.record).encode(into: &payload)
        }
        while current < shards.all.count {
            if let chunk = nextChunk() {
                payload.varint(UInt64(current))
                return payload.sized(chunk)
            }
            current += 1
            slot = current
            if current < shards.all.count { begin(shards.all[current]) }
        }
    }

    private mutating func begin(_ shard: CarriedShard) {
        chunks = shard.chunks[...]
        let hasState: Bool = shard.record.phase != .receiving && shard.record.phase != .gone
        writer = hasState ? [CheckpointWriter(shard.keyspace, cluster: .zero, group: shard.record.id)] : []
    }

    private mutating func nextChunk() -> [UInt8]? {
        if let chunk = chunks.popFirst() { return chunk }
        guard !writer.isEmpty, let block = writer[0].next() else { return nil }
        chunks = block.chunks(ofAtMost: Self.maxChunkBytes)[...]
        return chunks.popFirst()
    }
}

/// Builds the carried shards from the payloads of the shard blocks.
struct ShardBlockReader: Sendable {
    private var shards: CarriedShards = CarriedShards()
    private var hasRecords: Bool = false
    /// The slots before this one are complete.
    private var slot: Int = 0
    /// The array holds at most one reader, which can't contain itself.
    private var reader: [CheckpointReader] = []

    mutating func read(_ payload: [UInt8], limits: Limits) throws {
        var block: ByteReader = ByteReader(payload)
        if exchange(&hasRecords, with: true) {
            let next: UInt64 = try block.varint()
            guard next >= slot, next < shards.all.count else { throw ByteReaderError.malformed }
            try finishSlots(before: Int(next))
            try receive([UInt8](try block.sized()), limits: limits)
        } else {
            shards.own = try block.next()
            let records: [ShardRecord] = try block.next()
            for record in records { shards.set(CarriedShard(empty: record, limits: limits)) }
            guard records == shards.all.map(\.record) else { throw ByteReaderError.malformed }
        }
        guard block.isAtEnd else { throw ByteReaderError.malformed }
    }

    mutating func finish() throws -> CarriedShards {
        try finishSlots(before: shards.all.count)
        return exchange(&shards, with: CarriedShards())
    }

    private mutating func receive(_ chunk: [UInt8], limits: Limits) throws {
        switch shards.all[slot].record.phase {
        case .receiving: guard shards.all[slot].receive(chunk) else { throw ByteReaderError.malformed }
        case .gone: throw ByteReaderError.malformed
        case .active, .paused, .sealed, .following:
            if reader.isEmpty { reader = [CheckpointReader(limits: limits)] }
            guard (try? reader[0].receive(chunk)) != nil else { throw ByteReaderError.malformed }
        }
    }

    private mutating func finishSlots(before end: Int) throws {
        while slot < end {
            let phase: ShardRecord.Phase = shards.all[slot].record.phase
            if phase != .receiving, phase != .gone {
                guard !reader.isEmpty else { throw ByteReaderError.malformed }
                shards.all[slot].keyspace = try reader[0].finish()
                reader = []
            }
            slot += 1
        }
    }
}

extension [UInt8] {
    /// Divides the bytes into consecutive parts.
    package func chunks(ofAtMost size: Int) -> [[UInt8]] {
        guard count > size else { return [self] }
        return stride(from: 0, to: count, by: size).map { Array(self[$0..<Swift.min($0 + size, count)]) }
    }
}

package import Primitives

/// One shard in the state of the group that carries it.
package struct CarriedShard: Sendable {
    package internal(set) var record: ShardRecord
    /// Empty while the shard is being received, and once it is gone.
    package var keyspace: Keyspace
    /// The part of a checkpoint that has been received. It is replicated state, so a group can write a
    /// checkpoint or send a snapshot at any time during a move.
    private(set) var chunks: [[UInt8]] = []
    package private(set) var receivedBytes: Int = 0
    /// Has read the chunks, so that loading them takes no long turn. The array holds at most one.
    private var reader: [CheckpointReader] = []

    init(_ record: ShardRecord, _ keyspace: Keyspace) {
        self.record = record
        self.keyspace = keyspace
    }

    init(empty record: ShardRecord, limits: Limits) {
        self.init(record, Keyspace(limits: limits, level: .first))
    }

    /// Adds the next part of the checkpoint. A damaged one discards all parts.
    mutating func receive(_ chunk: [UInt8]) -> Bool {
        if reader.isEmpty { reader = [CheckpointReader(limits: keyspace.limits)] }
        guard (try? reader[0].receive(chunk)) != nil else {
            discardChunks()
            return false
        }
        chunks.append(chunk)
        receivedBytes += chunk.count
        return true
    }

    /// Replaces the chunks with the state that they encode.
    mutating func load() -> Bool {
        defer { discardChunks() }
        guard !reader.isEmpty, let loaded = try? reader[0].finish() else { return false }
        keyspace = loaded
        return true
    }

    private mutating func discardChunks() {
        chunks = []
        reader = []
        receivedBytes = 0
    }
}

/// The shards that a group carries beside its own store, in the order of their IDs.
///
/// A group that was created for one shard, or for a namespace without shards, keeps that in its own store.
package struct CarriedShards: Sendable {
    package var all: [CarriedShard] = []
    /// Searching these touches less memory than searching ``all``.
    private var ids: [ShardID] = []
    /// The record of the group's own store; nil as long as no command has concerned it.
    package internal(set) var own: ShardRecord? {
        didSet { ownPhase = own?.phase ?? .active }
    }
    package private(set) var ownPhase: ShardRecord.Phase = .active

    package init() {}

    /// The number of shards whose current state the group has.
    package var ownedCount: Int { all.indices.count { all[$0].record.phase.isOwned } }
    package var isEmpty: Bool { ids.isEmpty && own == nil }

    /// Returns a shard's position in ``all``, or where it belongs.
    private func position(of id: ShardID) -> Int {
        var low: Int = 0
        var high: Int = ids.count
        while low < high {
            let middle: Int = (low + high) / 2
            if ids[middle].rawValue < id.rawValue { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Returns a shard's position in ``all``.
    package func slot(of id: ShardID) -> Int? {
        let slot: Int = position(of: id)
        return slot < ids.count && ids[slot] == id ? slot : nil
    }

    package func record(of id: ShardID) -> ShardRecord? { slot(of: id).map { all[$0].record } }

    /// Returns where a shard's state is, so that it can be read without a copy until the next change.
    package func address(ofKeyspaceIn slot: Int) -> UnsafePointer<Keyspace>? {
        unsafe all.withUnsafeBufferPointer { unsafe ($0.baseAddress! + slot).pointer(to: \.keyspace) }
    }

    /// The same by ID. The store is only read, and passed `inout` so that its shards are not copied.
    package static func address(of id: ShardID, in store: inout Keyspace) -> UnsafePointer<Keyspace>? {
        guard let slot = store.shards.slot(of: id) else { return nil }
        return unsafe store.shards.address(ofKeyspaceIn: slot)
    }

    /// Reads a shard's state in place. `body` must not change it.
    func read<Value>(slot: Int, _ body: (inout Keyspace) -> Value) -> Value {
        unsafe body(&UnsafeMutablePointer(mutating: address(ofKeyspaceIn: slot)!).pointee)
    }

    /// Adds a shard, or replaces the one with its ID.
    mutating func set(_ shard: CarriedShard) {
        if let slot = slot(of: shard.record.id) { return all[slot] = shard }
        let slot: Int = position(of: shard.record.id)
        ids.insert(shard.record.id, at: slot)
        all.insert(shard, at: slot)
    }

    mutating func remove(at slot: Int) {
        ids.remove(at: slot)
        all.remove(at: slot)
    }

    /// Adds up a size over the shards. The sealed copy of the own store shares that store's memory.
    func total(_ size: (inout Keyspace) -> Int) -> Int {
        var total: Int = 0
        for slot in all.indices where !isCopyOfOwn(slot) {
            total += read(slot: slot, size) + all[slot].receivedBytes
        }
        return total
    }

    func isCopyOfOwn(_ slot: Int) -> Bool { ownPhase == .sealed && own?.id == ids[slot] }
}

extension Keyspace {
    /// The total size of the keys and current values, with those of the carried shards.
    package var logicalBytesInGroup: Int { logicalBytes + shards.total { $0.logicalBytes } }
    package var historyBytesInGroup: Int { historyBytes + shards.total { $0.historyBytes } }
    package var countInGroup: Int {
        shards.all.indices.reduce(count) { $0 + shards.read(slot: $1) { $0.count } }
    }

    /// The budget of the own store, or in a carrier that of a shard.
    package var cacheBudgetOfGroup: CacheBudget {
        shards.all.first { $0.record.phase.isOwned }?.keyspace.coordination.budget ?? coordination.budget
    }

    /// A copy of the group's own store alone.
    package var ownStore: Keyspace {
        var copy: Keyspace = self
        copy.shards = CarriedShards()
        return copy
    }

    /// A checksum of the counters and sizes. Unlike ``digest``, it takes constant time.
    package var fingerprint: UInt64 {
        var hash: WordHash = WordHash()
        for number in [
            appliedIndex.rawValue, appliedTerm.rawValue, revision.rawValue, coordination.lastNumber,
        ] {
            hash.add(number)
        }
        for size in [count, logicalBytes, coordination.count, coordination.byteCount] {
            hash.add(UInt64(size))
        }
        hash.add(requests.checksum.value)
        return hash.value
    }
}

// Production limits that a run may shrink, so that rare events become common: segment rollovers, checkpoints,
// snapshots for followers, rejected writes and entries read back from disk.

public import Consensus
import Primitives
public import Replication
public import Store
public import WAL

/// The limits that a run uses, which are the same on every node.
public struct Knobs: Sendable {
    /// The groups of knobs that can be reset to their defaults independently.
    public enum Group: String, CaseIterable, Sendable {
        /// Raft limits.
        case raft
        /// Replica limits.
        case replica
        /// How often checkpoints are written.
        case checkpoints
        /// Sizes of the log's files.
        case log
        /// How much revision history the store keeps.
        case history
        /// The chunk size of snapshot fetches.
        case fetch
    }

    /// The Raft options, except for the node id.
    public var raft = Raft.Options(id: NodeID(1))
    /// The replica's limits.
    public var replica = Replica.Limits()
    /// The log's limits.
    public var log: WAL.Limits
    /// The store's limits.
    public var store = Store.Limits()
    /// The size of a snapshot chunk in bytes.
    public var fetchChunk = 4 << 20
    /// Descriptions of the limits that were shrunk.
    public internal(set) var overrides: [(group: Group, text: String)] = []

    /// Creates the production defaults, except for smaller log segments, because full-size ones take too long
    /// to fill with zeros.
    public init() {
        log = WAL.Limits(segmentBytes: 256 << 10, spareSliceBytes: 256 << 10)
    }

    /// Resets a group to its defaults.
    public mutating func reset(_ group: Group) {
        let defaults = Knobs()
        switch group {
        case .raft: raft = defaults.raft
        case .replica:
            let (kept, interval) = (replica.checkpointLogBytes, replica.entryCacheBytes)
            replica = defaults.replica
            (replica.checkpointLogBytes, replica.entryCacheBytes) = (kept, interval)
        case .checkpoints:
            replica.checkpointLogBytes = defaults.replica.checkpointLogBytes
            replica.entryCacheBytes = defaults.replica.entryCacheBytes
        case .log: log = defaults.log
        case .history: store = defaults.store
        case .fetch: fetchChunk = defaults.fetchChunk
        }
        overrides.removeAll { $0.group == group }
    }

    /// Shrinks a random subset of the limits.
    mutating func draw(using random: inout SeededRandom, pressure: Bool, everything: Bool) {
        // One generator per group, so that an extra draw in one does not change the others.
        var (a, b, c, d, e, f) = (
            random.split(), random.split(), random.split(), random.split(), random.split(), random.split()
        )
        if everything {
            drawLog(using: &b)
            drawRaft(using: &c)
            drawReplica(using: &d)
            drawHistory(using: &e)
            if f.coinFlip() {
                fetchChunk = f.logUniform(64...65_536)
                record(.fetch, "fetchChunk", fetchChunk)
            }
        }
        if pressure { drawCheckpoints(using: &a) }
    }

    private mutating func record(_ group: Group, _ name: String, _ value: Int) {
        overrides.append((group, "\(name) \(value)"))
    }

    private mutating func drawCheckpoints(using random: inout SeededRandom) {
        replica.checkpointLogBytes = random.logUniform(256...(random.happens(900_000) ? 2048 : 65_536))
        record(.checkpoints, "checkpointLogBytes", replica.checkpointLogBytes)
        if random.coinFlip() {
            replica.entryCacheBytes = random.below(4096)
            record(.checkpoints, "entryCacheBytes", replica.entryCacheBytes)
        }
        // Small chunks make a snapshot fetch slow, so that other events can overlap with it.
        if random.happens(600_000) {
            fetchChunk = random.logUniform(16...2048)
            record(.fetch, "fetchChunk", fetchChunk)
        }
        // Use small segments. The log is compacted in whole segments, so with large ones a short run would
        // never compact it and no follower would need a snapshot.
        guard random.happens(900_000) else { return }
        log.segmentBytes = 4096
        record(.log, "segmentBytes", log.segmentBytes)
    }

    private mutating func drawLog(using random: inout SeededRandom) {
        let segment = random.logUniform(8...512) * 512
        log = WAL.Limits(
            segmentBytes: max(4096, segment), spareSegments: random.number(in: 1...3),
            spareSliceBytes: max(512, random.logUniform(1...512) * 512),
            markSpacing: random.coinFlip() ? 0 : random.logUniform(64...16_384),
            readBytes: random.logUniform(512...65_536))
        record(.log, "segmentBytes", log.segmentBytes)
        record(.log, "spareSegments", log.spareSegments)
        record(.log, "spareSliceBytes", log.spareSliceBytes)
        record(.log, "markSpacing", log.markSpacing)
        record(.log, "readBytes", log.readBytes)
    }

    private mutating func drawRaft(using random: inout SeededRandom) {
        func shrink(_ name: String, _ value: inout Int, _ range: ClosedRange<Int>, _ knobs: inout Knobs) {
            guard random.happens(300_000) else { return }
            value = random.logUniform(range)
            knobs.record(.raft, name, value)
        }
        var raft = raft
        shrink("maxBytesInFlight", &raft.maxBytesInFlight, 1...10_000, &self)
        shrink("maxAppendsInFlight", &raft.maxAppendsInFlight, 1...8, &self)
        shrink("maxBytesPerAppend", &raft.maxBytesPerAppend, 1...4096, &self)
        shrink("maxEntriesPerAppend", &raft.maxEntriesPerAppend, 1...16, &self)
        shrink("maxUncommittedBytes", &raft.maxUncommittedBytes, 200...10_000, &self)
        shrink("maxUncommittedEntries", &raft.maxUncommittedEntries, 1...32, &self)
        shrink("maxOpenReads", &raft.maxPendingReads, 1...8, &self)
        self.raft = raft
    }

    private mutating func drawReplica(using random: inout SeededRandom) {
        func shrink(_ name: String, _ value: inout Int, _ range: ClosedRange<Int>, _ knobs: inout Knobs) {
            guard random.happens(300_000) else { return }
            value = random.logUniform(range)
            knobs.record(.replica, name, value)
        }
        var replica = replica
        shrink("pendingWrites", &replica.pendingWrites, 1...8, &self)
        shrink("pendingBytes", &replica.pendingBytes, 100...1000, &self)
        // The same ratio as in production, so that a small log also has a backlog.
        replica.logWindowBytes = raft.maxUncommittedBytes / 8
        shrink("pendingReads", &replica.pendingReads, 1...8, &self)
        shrink("forwardBytes", &replica.forwardBytes, 1...200, &self)
        shrink("appliesPerTurn", &replica.appliesPerTurn, 1...8, &self)
        shrink("readRounds", &replica.readRounds, 1...2, &self)
        self.replica = replica
    }

    private mutating func drawHistory(using random: inout SeededRandom) {
        guard random.coinFlip() else { return }
        store.minimumRevisions = UInt64(random.logUniform(1...64))
        store.maximumRevisions = store.minimumRevisions + UInt64(random.below(64))
        store.historyAge = Int64(random.logUniform(1...10_000))
        store.historyBytes = random.logUniform(512...65_536)
        store.stepsPerCommand = random.number(in: 1...8)
        // Reuse `stepsPerCommand` rather than drawing new random values, so that existing seeds still produce
        // the same runs.
        store.deletionBatchSize = store.stepsPerCommand
        replica.changesPerTurn = store.stepsPerCommand
        record(.history, "minimumRevisions", Int(store.minimumRevisions))
        record(.history, "maximumRevisions", Int(store.maximumRevisions))
        record(.history, "historyAge", Int(store.historyAge))
        record(.history, "historyBytes", store.historyBytes)
        record(.history, "stepsPerCommand", store.stepsPerCommand)
    }
}

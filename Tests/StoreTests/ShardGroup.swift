import Primitives
import Testing

@testable import Store

/// The state of one Raft group, with its own store and the shards that it carries.
struct ShardGroup {
    var state: Keyspace = Keyspace(limits: Limits(), leafCapacity: 4, innerCapacity: 4)
    var term: Term = Term(1)

    init(_ entry: Namespace = Namespace { $0.version = 1 }) {
        apply(.act(IdentifyHistory { $0.id = HistoryID(77) }))
        apply(.act(SetReplicas(entry, at: WallTime(milliseconds: 0)) { _ in "http://n:1" }))
    }

    subscript(shard: ShardID) -> Keyspace? {
        state.shards.slot(of: shard).map { state.shards.all[$0].keyspace }
    }

    func phase(of shard: ShardID) -> ShardRecord.Phase? { state.shards.record(of: shard)?.phase }

    func command(_ operation: Operation, to shard: ShardID?) -> [UInt8] {
        var command: Command = Command(
            requestID: RequestID(high: 1, low: state.appliedIndex.rawValue),
            time: WallTime(milliseconds: 1_000),
            operation: operation)
        command.address = shard
        return command.encode()
    }

    @discardableResult mutating func apply(_ operation: Operation, to shard: ShardID? = nil) -> EntryOutcome {
        state.applyInGroup(encoded: command(operation, to: shard), index: state.appliedIndex.next, term: term)
    }

    /// Returns whether the put was applied.
    @discardableResult mutating func put(_ key: String, to shard: ShardID? = nil) -> Bool {
        if case .moved = apply(Self.put(key), to: shard) { false } else { true }
    }

    static func put(_ key: String) -> Operation {
        .put(key: Array(key.utf8), value: [49], guard: nil, returnPrevious: false)
    }

    /// Returns whether the step was accepted. Each step is followed by a restart from a checkpoint.
    @discardableResult mutating func run(_ change: ChangeShard) throws -> Bool {
        guard case .changed(_, let result, _) = apply(.act(change), to: .carrier) else { return false }
        let restored: Keyspace = try state.restored()
        #expect(restored.digest == state.digest, "after \(change.step)")
        #expect(restored.checkpoint() == state.checkpoint(), "after \(change.step)")
        state = restored
        return result.isAccepted
    }
}

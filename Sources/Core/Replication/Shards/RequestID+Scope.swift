import Primitives
import Store

extension RequestID {
    /// Returns what identifies a write in its group. The parts of a merged request share their ID, and
    /// several may be for shards of one group.
    func scoped(to shard: ShardID?) -> RequestID {
        guard let shard else { return self }
        return RequestID(high: high, low: low ^ (shard.rawValue &* 0x9e37_79b9_7f4a_7c15))
    }
}

extension Command {
    static func scopedID(of payload: [UInt8]) -> RequestID? {
        requestID(of: payload)?.scoped(to: address(of: payload))
    }
}

import Reservations

/// Divides among the flows what the requests for other nodes' replicas consume: calls and memory.
///
/// These are held for a while instead of being used up, so they have limits instead of a ``FairQueue``.
/// Requests are identified by number.
package final class RelayRations {
    package var calls: RelayShares = RelayShares()
    package let listCalls: FanOutLimiter<FlowKey, UInt64> = FanOutLimiter(total: 96)
    /// A watch's call counts only until its stream has begun, and needs little memory.
    package let startingWatches: FanOutLimiter<FlowKey, UInt64> = FanOutLimiter(total: 512)
    package let merges: MergeQueue<FlowKey>

    init(buffers: BufferBudget) { merges = MergeQueue(pool: buffers.merges) }
}

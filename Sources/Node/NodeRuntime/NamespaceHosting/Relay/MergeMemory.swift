import API
import Admission
import NodeServices
import Primitives
import Reservations

/// The memory of one merged request: what its merger holds, and the responses that it has asked for.
final class MergeMemory {
    typealias Queue = MergeQueue<FlowKey>

    /// A list that holds no more than this is served even while memory for responses is short.
    private static let smallListBytes: Int = 64 << 10
    /// How long a request that has begun may wait for more memory.
    private static let maxWait: Instant.TimeAmount = .seconds(30)

    private let merger: any ShardMerger
    private let queue: Queue
    private let responses: BufferPool
    /// Nil unless the merger reads pages. The input of the others counts as responses.
    private let claim: Queue.Claim?
    private var input: Reservation = Reservation()
    /// The reserved size of each response in flight, and their sum.
    private var expected: [Int: Int] = [:]
    private var expectedBytes: Int = 0
    /// The lengths of the responses that are larger than their reservation.
    private var oversized: [Int: Int] = [:]
    private var waitingSince: Instant?
    private var isReleased: Bool = false

    init(
        for merger: any ShardMerger, of owner: FlowKey?, on handle: RequestHandle, queue: Queue,
        responses: BufferPool
    ) {
        self.merger = merger
        self.queue = queue
        self.responses = responses
        claim = owner.flatMap { owner in
            merger.paging.map { Queue.Claim(owner: owner, request: handle.rawValue, isExport: $0.isExport) }
        }
    }

    /// Reserves a shard's response before the shard is asked. Returns false if the request must wait.
    func reserveCall(to shard: Int) -> Bool {
        guard let bytes = merger.paging?.responseBytes, expected[shard] == nil else { return true }
        return reserve(bytes, for: shard)
    }

    /// Records the length that a shard has announced.
    func expect(_ length: Int?, from shard: Int) {
        if let length, let reserved = expected[shard], length > reserved { oversized[shard] = length }
    }

    /// Returns whether a shard may send more of its response.
    func mayReceive(from shard: Int) -> Bool {
        guard let length = oversized[shard] else { return true }
        guard reserve(length, for: shard) else { return false }
        oversized[shard] = nil
        return true
    }

    func endCall(to shard: Int) {
        expectedBytes -= expected.removeValue(forKey: shard) ?? 0
        oversized[shard] = nil
    }

    private func reserve(_ bytes: Int, for shard: Int) -> Bool {
        guard let claim else { return true }
        let total: Int = expectedBytes + bytes - expected[shard, default: 0]
        guard queue.reserve(merger.bufferedBytes + total, for: claim) else { return false }
        expected[shard] = bytes
        expectedBytes = total
        waitingSince = nil
        return true
    }

    /// Whether the merger may turn its pages into output.
    var mayProduce: Bool { claim == nil || merger.bufferedBytes <= Self.smallListBytes || responses.hasSpare }

    var isWaiting: Bool { claim?.isWaiting == true || !mayProduce }

    /// A watch's own input is left out, so that a line of any size can be delivered.
    var isExceeded: Bool {
        merger.isEndless && input.bytes > 0 && responses.used - input.bytes >= responses.limit
    }

    /// Returns whether the request has waited too long. Call it regularly.
    func hasTimedOut(at now: Instant) -> Bool {
        waitingSince = isWaiting ? waitingSince ?? now : nil
        return now - (waitingSince ?? now) >= Self.maxWait
    }

    /// Accounts for what the merger holds now.
    func update() {
        guard !isReleased else { return }
        guard let claim else { return input.hold(merger.bufferedBytes, in: responses) }
        queue.hold(merger.bufferedBytes + expectedBytes, for: claim)
    }

    func release() {
        isReleased = true
        input.release()
        guard let claim else { return }
        queue.withdraw(claim)
        queue.hold(0, for: claim)
    }
}

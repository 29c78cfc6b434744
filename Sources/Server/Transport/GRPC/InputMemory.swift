import Primitives
import Reservations

/// The reservations for the requests of one connection.
struct InputMemory {
    /// Small messages take this many times their size while they wait on a paused stream.
    private static let queuedMessageFactor: Int = 6

    private let budget: GRPCBudget
    private let owner: Int
    /// What the streams buffer besides their large messages.
    private var looseBytes: Int = 0
    private var loose: Reservation = Reservation()

    init(budget: GRPCBudget, owner: Int) {
        self.budget = budget
        self.owner = owner
    }

    /// Reserves a whole message as soon as its length is known. It stays reserved until it is answered.
    func reserveMessage(of length: Int, on stream: GRPCStream) -> Bool {
        stream.message.resize(to: length, in: budget.buffers.requests, for: owner)
    }

    /// Releases a stream's last message, unless the next one is arriving.
    mutating func finishMessage(of stream: GRPCStream) {
        guard stream.partial.isEmpty else { return }
        stream.message.release()
        update(stream)
    }

    /// Accounts for a change of a stream's buffers. Returns false if they have grown, and do not fit.
    @discardableResult mutating func update(_ stream: GRPCStream) -> Bool {
        if stream.partial.isEmpty { stream.pace = nil }
        let bytes: Int =
            (stream.message.bytes > 0 ? 0 : stream.partial.count)
            + (stream.withheldBytes ?? 0) * Self.queuedMessageFactor
        guard bytes != stream.looseBytes else { return true }
        looseBytes += bytes - exchange(&stream.looseBytes, with: bytes)
        let (budget, owner): (GRPCBudget, Int) = (self.budget, self.owner)
        return loose.resize(to: looseBytes, in: budget.buffers.requests, for: owner)
    }

    /// Returns whether a stream's incomplete message has stalled while others need its memory.
    func mustYield(_ stream: GRPCStream, at now: Instant) -> Bool {
        let pace: UploadPace = stream.pace ?? UploadPace(in: budget.buffers.requests, at: now)
        stream.pace = pace
        return pace.mustYield(in: budget.buffers.requests, at: now)
    }
}

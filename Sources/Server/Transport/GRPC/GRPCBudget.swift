public import Reservations
import Synchronization

/// Limits what all connections of a server may buffer together, on all threads.
public final class GRPCBudget: Sendable {
    /// A connection may always have this many streams, whatever the others use.
    private static let minStreams: Int = 8

    let maxMessageBytes: Int
    /// The maximum size of the body of a ``PlainRequest``.
    let maxBodyBytes: Int
    let buffers: BufferBudget
    private let maxStreams: Int
    private let streams: Atomic<Int> = Atomic(0)

    /// `maxStreams` limits the open streams of the server.
    public init(maxMessageBytes: Int, maxBodyBytes: Int, maxStreams: Int, buffers: BufferBudget) {
        self.maxMessageBytes = maxMessageBytes
        self.maxBodyBytes = maxBodyBytes
        self.maxStreams = maxStreams
        self.buffers = buffers
    }

    /// Returns whether a connection with `count` streams may have another. Small responses never wait for
    /// memory, so this is what stops a client that does not read them.
    func addStream(after count: Int, hasUnreadOutput: Bool) -> Bool {
        let total: Int = streams.add(1, ordering: .relaxed).newValue
        guard count >= Self.minStreams,
            total > maxStreams || hasUnreadOutput && buffers.responses.isOverdrawn
        else { return true }
        removeStream()
        return false
    }

    func removeStream() { streams.subtract(1, ordering: .relaxed) }
}

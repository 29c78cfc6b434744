import Synchronization

/// Limits what all connections of a server may buffer together, on all threads.
public final class GRPCBudget: Sendable {
    /// The maximum number of open streams of the server.
    private static let maxStreams: Int = 100_000

    let maxMessageBytes: Int
    /// The maximum size of the body of a ``PlainRequest``.
    let maxBodyBytes: Int
    /// The maximum total size of the messages that are still arriving.
    private let maxPartialBytes: Int
    private let partialBytes: Atomic<Int> = Atomic(0)
    private let streams: Atomic<Int> = Atomic(0)
    private let countUnsent: @Sendable (Int) -> Void

    /// `countUnsent` gets each change in the bytes that wait for flow control or for the socket.
    public init(
        maxMessageBytes: Int, maxBodyBytes: Int, maxPartialBytes: Int,
        countUnsent: @escaping @Sendable (Int) -> Void
    ) {
        self.countUnsent = countUnsent
        self.maxMessageBytes = maxMessageBytes
        self.maxBodyBytes = maxBodyBytes
        self.maxPartialBytes = maxPartialBytes
    }

    var hasTooManyPartialBytes: Bool { partialBytes.load(ordering: .relaxed) > maxPartialBytes }

    func addPartial(_ bytes: Int) { if bytes != 0 { partialBytes.add(bytes, ordering: .relaxed) } }
    func addUnsent(_ bytes: Int) { countUnsent(bytes) }

    /// Returns false if there are too many streams.
    func addStream() -> Bool {
        guard streams.add(1, ordering: .relaxed).newValue > Self.maxStreams else { return true }
        removeStream()
        return false
    }

    func removeStream() { streams.subtract(1, ordering: .relaxed) }
}

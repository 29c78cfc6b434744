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
    private let unsent: Atomic<Int> = Atomic(0)

    /// Creates a budget.
    public init(maxMessageBytes: Int, maxBodyBytes: Int, maxPartialBytes: Int) {
        self.maxMessageBytes = maxMessageBytes
        self.maxBodyBytes = maxBodyBytes
        self.maxPartialBytes = maxPartialBytes
    }

    /// The bytes of responses that wait for flow control or for the socket.
    public var unsentBytes: Int { unsent.load(ordering: .relaxed) }

    var hasTooManyPartialBytes: Bool { partialBytes.load(ordering: .relaxed) > maxPartialBytes }

    func addPartial(_ bytes: Int) { if bytes != 0 { partialBytes.add(bytes, ordering: .relaxed) } }
    func addUnsent(_ bytes: Int) { if bytes != 0 { unsent.add(bytes, ordering: .relaxed) } }

    /// Returns false if there are too many streams.
    func addStream() -> Bool {
        guard streams.add(1, ordering: .relaxed).newValue > Self.maxStreams else { return true }
        removeStream()
        return false
    }

    func removeStream() { streams.subtract(1, ordering: .relaxed) }
}

public import Curl
public import Platform
public import Primitives
import Synchronization

/// Sends requests to the other nodes, on one thread that drives libcurl for all peers.
///
/// Any thread may post commands to a bounded queue. Reports are passed to a closure on the transport's
/// thread, which should only enqueue them.
public final class PeerTransport: Sendable {
    /// Timeouts and size limits.
    public struct Limits: Sendable {
        /// The capacity of the command queue.
        public var commands = 16 * 1024
        /// The maximum number of batches (POST requests that carry protocol frames) in flight to one peer.
        /// Each uses its own connection.
        public var inFlightPerPeer = 4
        /// The maximum number of long-lived streams to a busy peer, beside its other connections.
        public var streamsPerPeer: Int = 0
        /// When a stream is replaced, so that it presents a renewed certificate. It is below the servers'
        /// idle timeout.
        public var streamLifetime = Instant.TimeAmount.seconds(60)
        /// The maximum number of idle connections to all peers. A follower takes a closed connection for its
        /// leader's death, so this should cover ``inFlightPerPeer`` connections to each peer.
        public var idleConnections = 64
        /// The maximum number of batches (POST requests) queued for one peer. When the limit is exceeded, the
        /// oldest batch is reported as failed.
        public var queuedPerPeer = 64
        /// The maximum number of bytes queued for one peer. When the limit is exceeded, the oldest queued
        /// batch (POST request) is reported as failed.
        public var queuedBytesPerPeer = 32 * 1024 * 1024
        /// The timeout for establishing a TCP connection.
        public var connectTimeout = Instant.TimeAmount.seconds(1)
        /// The timeout for a connection with its TLS handshake. Unlike TCP's handshake, that needs the peer's
        /// process to run, so a short timeout would keep an overloaded peer from ever being reconnected.
        public var handshakeTimeout = Instant.TimeAmount.seconds(10)
        /// How long a batch (POST request) may make no progress before it fails. Without this limit,
        /// connections stuck in TCP's retransmission backoff would delay traffic long after a network fault
        /// has healed.
        public var sendTimeout = Instant.TimeAmount.seconds(2)
        /// The maximum total time for sending one batch (POST request), even if it makes progress.
        public var sendLimit = Instant.TimeAmount.seconds(60)
        /// The maximum size of the response to a batch (POST request), in bytes.
        public var maxResponseBytes = 64 * 1024 * 1024
        /// The initial backoff after a connection failure. During the backoff, sends to that peer fail
        /// immediately. It doubles with each failure, up to ``maxBackoff``.
        public var minBackoff = Instant.TimeAmount.milliseconds(20)
        /// The maximum backoff after a connection failure.
        public var maxBackoff = Instant.TimeAmount.milliseconds(100)
        /// The maximum number of bytes that a download (fetch) requests in one HTTP range, and so delivers in
        /// one ``PeerReport``.
        public var fetchChunk = 4 * 1024 * 1024
        /// The timeout for one HTTP range request of a download (fetch).
        public var fetchTimeout = Instant.TimeAmount.seconds(30)
        /// The maximum number of concurrent fetches. Further ones fail.
        public var fetches = 4

        /// Creates the default limits.
        public init() {}
    }

    private let commands: Mailbox<PeerCommand>
    private let isStopping: StopFlag
    private let thread: Mutex<OwnedThread?>

    /// Starts the transport on one of the `shared` threads, or else on a thread of its own.
    ///
    /// `headers` are sent with every request, e.g. `Authorization: Bearer x`, and must not contain control
    /// characters. `files` are used for peers with `https` URLs. `report` is called on the transport's
    /// thread.
    public init(
        limits: Limits = Limits(), headers: [String] = [], files: ClientFiles = ClientFiles(),
        threadName: String = "peers", on shared: TransportThreads? = nil,
        report: @escaping @Sendable (PeerReport) -> Void
    ) throws(SystemError) {
        commands = try Mailbox(capacity: limits.commands)
        isStopping = StopFlag()
        let loop = try TransportLoop(limits: limits, headers: headers, files: files)
        try loop.wake(on: commands.wakeup)
        let session: TransportSession = TransportSession(
            loop: loop, commands: commands, stop: isStopping, report: report)
        var ownThread: OwnedThread?
        if let shared {
            try shared.add(session)
        } else {
            ownThread = try startThread(named: threadName, owning: session) { session in
                while session.turn(waitingUntil: session.deadline) {}
            }
        }
        thread = Mutex(ownThread)
    }

    /// Posts a command. Returns false, and drops the command, if the queue is full.
    public func post(_ command: PeerCommand) -> Bool { commands.post(command) }

    /// Posts several commands in order, and returns how many fit into the queue.
    public func post(contentsOf batch: some Collection<PeerCommand>) -> Int {
        commands.post(contentsOf: batch)
    }

    /// Stops the transport, and waits for that if it has its own thread. Pending transfers are reported as
    /// failed, and later commands are ignored.
    public func stop() {
        isStopping.flag.store(true, ordering: .releasing)
        commands.wakeup.signal()
        thread.withLock { $0.take() }?.join()
    }

    deinit { stop() }
}

/// Signals the thread to stop even if its mailbox is full.
final class StopFlag: Sendable {
    let flag = Atomic<Bool>(false)
}

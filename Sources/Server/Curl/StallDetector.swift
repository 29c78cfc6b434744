import CCurl
import Primitives

/// Detects a transfer that neither sends nor receives.
///
/// libcurl's low-speed limit can't do that. It counts bytes as sent once the kernel has them, so an upload
/// over a slow link looks silent while several megabytes of the socket's buffer drain.
struct StallDetector {
    /// A connection attempt opens a socket for each address family.
    private static let maxSockets: Int = 4

    /// The port of the connection in use. It identifies the socket, which libcurl does not reveal during a
    /// transfer.
    var localPort: Int32 = 0
    private(set) var hasStalled: Bool = false
    private var sockets: [Int32] = []
    private var timeout: Duration?
    private var counters: (sent: Int64, received: Int64, queued: Int64) = (0, 0, 0)
    private var lastProgress: SuspendingClock.Instant?

    mutating func add(socket: Int32) {
        sockets = Array((sockets.filter { $0 != socket } + [socket]).suffix(Self.maxSockets))
    }

    mutating func begin(timeout: Instant.TimeAmount?) {
        self.timeout = timeout.map { .nanoseconds($0.nanoseconds) }
        (hasStalled, lastProgress, counters) = (false, nil, (0, 0, 0))
    }

    mutating func update(sent: Int64, received: Int64) {
        guard let timeout else { return }
        let isWaiting: Bool = sent > 0 && sent == counters.sent && received == counters.received
        let queued: Int64 = isWaiting ? queuedBytes : 0
        let now: SuspendingClock.Instant = .now
        if let lastProgress, counters == (sent, received, queued) {
            hasStalled = now - lastProgress >= timeout
        } else {
            (counters, lastProgress) = ((sent, received, queued), now)
        }
    }

    private var queuedBytes: Int64 {
        sockets.last { parley_local_port($0) == localPort }.map { parley_unacknowledged($0) } ?? 0
    }
}

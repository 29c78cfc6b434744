package import Primitives

/// The timeouts and size limits of requests to other nodes.
package struct PeerLimits: Sendable {
    /// The most connections that a Raft group needs to a peer without channels.
    package static let connectionsPerGroup: Int = 4

    /// The maximum number of idle connections to all peers without channels.
    package var idleConnections: Int = 64
    /// When an unused channel is closed.
    package var idleTimeout: Instant.TimeAmount = .seconds(60)
    /// How much longer than a round trip a call may be unanswered before the connection is pinged. A frozen
    /// connection must be replaced within an election timeout.
    package var pingDelay: Instant.TimeAmount = .milliseconds(150)
    /// How often a quiet channel is pinged: with calls, and without.
    package var pingInterval: Instant.TimeAmount = .seconds(1)
    package var idlePingInterval: Instant.TimeAmount = .seconds(4)
    /// If a peer was only busy, further connections would add to that. They are avoided for this long.
    package var falseAlarmPause: Instant.TimeAmount = .seconds(10)
    /// The timeout for establishing a TCP connection.
    package var connectTimeout: Instant.TimeAmount = .seconds(1)
    /// The timeout for a connection with its TLS handshake and upgrade. Unlike TCP's handshake, those need
    /// the peer's process to run, so a short timeout would keep an overloaded peer from being reconnected.
    package var handshakeTimeout: Instant.TimeAmount = .seconds(10)
    /// How long a request or a connection may make no progress. Without this limit, connections in TCP's
    /// retransmission backoff would delay traffic long after a network fault has healed.
    package var sendTimeout: Instant.TimeAmount = .seconds(2)
    /// The same for one range of a download, which the peer must read from its disk.
    package var fetchTimeout: Instant.TimeAmount = .seconds(30)
    /// The maximum time of a request with a timeout, even if it makes progress.
    package var sendLimit: Instant.TimeAmount = .seconds(60)
    package var maxResponseBytes: Int = 64 << 20
    /// After a failed connection, requests fail at once for this long. It doubles with each failure.
    package var minBackoff: Instant.TimeAmount = .milliseconds(20)
    package var maxBackoff: Instant.TimeAmount = .milliseconds(100)
    /// The maximum size of one range of a download.
    package var fetchChunk: Int = 4 << 20
    /// The maximum number of a group's concurrent downloads.
    package var fetches: Int = 4

    package init() {}

    /// How long a ping may go unanswered if the peer accepts no other channel either.
    var maxSilence: Instant.TimeAmount { sendTimeout * 3 }
    var checkInterval: Instant.TimeAmount { Instant.TimeAmount(nanoseconds: sendTimeout.nanoseconds / 8) }
}

import Primitives

/// The resolved addresses of a peer, the one in use, and the backoff after failed connections.
final class PeerRoute {
    private static let maxAddresses: Int = 8

    let node: NodeID
    /// The scheme and authority of the last request.
    var origin: String = ""
    /// Whether a connection has failed or stalled, and none has been opened since.
    var isFailing: Bool = false
    /// Whether the peer or a proxy refuses channels.
    var lacksChannels: Bool = false
    /// The pooled connections that were opened before this time may be frozen.
    var stalledAt: Instant?
    /// How long a small batch usually takes on a pooled connection.
    var transferTime: Instant.TimeAmount?
    var nextPingAt: Instant = .zero
    private(set) var addresses: [String] = []
    private(set) var backoffUntil: Instant = .zero
    private var backoff: Instant.TimeAmount = .zero
    private var index: Int = 0

    init(node: NodeID) { self.node = node }

    /// The address to connect to.
    var address: String? {
        if isPlanted(.transportLooksUp) { return nil }
        return addresses.isEmpty ? nil : addresses[index]
    }

    /// Keeps using the current address if it is still listed.
    func setAddresses(_ found: [String]) {
        let used: String? = address
        addresses = Array(found.prefix(Self.maxAddresses))
        let retained: Int? = addresses.firstIndex { $0 == used }
        index = retained ?? 0
        if retained == nil { recordSuccess() }
    }

    /// Switches to the next address.
    func rotate() { if !addresses.isEmpty { index = (index + 1) % addresses.count } }

    func recordFailure(_ limits: PeerLimits, at now: Instant) {
        isFailing = true
        // When a peer is down, all connections to it fail together.
        guard backoffUntil <= now else { return }
        backoff = backoff == .zero ? limits.minBackoff : min(backoff * 2, limits.maxBackoff)
        backoffUntil = now + backoff
        rotate()
    }

    func recordSuccess() {
        isFailing = false
        backoff = .zero
        backoffUntil = .zero
    }
}

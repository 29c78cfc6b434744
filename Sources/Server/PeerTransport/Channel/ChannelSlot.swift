import Primitives

/// The channel of one ``TrafficClass`` to one peer, with its predecessors and the calls that wait for it.
final class ChannelSlot {
    /// Streams may keep a replaced channel open indefinitely. Beyond this number, they are ended.
    static let maxReplaced: Int = 2

    let route: PeerRoute
    var current: ClientChannel?
    /// The channels that only finish their calls, oldest first.
    var replaced: [ClientChannel] = []
    var pending: [PeerCall] = []
    /// The running attempt to open a channel.
    var attempt: (number: UInt64, address: String?)?
    var nextAttemptAt: Instant = .zero
    /// Whether the peer has refused the upgrade, so that each call is an HTTP request of its own.
    var usesTransfers: Bool = false
    var needsReplacement: Bool = false
    var needsFlush: Bool = false

    init(route: PeerRoute) { self.route = route }

    var channels: [ClientChannel] { current.map { replaced + [$0] } ?? replaced }

    /// Sends no further calls on the current channel.
    func replaceCurrent() { if let channel = current.take() { replaced.append(channel) } }

    func takePending() -> [PeerCall] {
        pending.removeAll { $0.handler == nil }
        return exchange(&pending, with: [])
    }

    /// Returns the channels that are no longer needed. One stays until its successor is open, or the peer
    /// would take this process to be gone.
    func unusedChannels(_ limits: PeerLimits, at now: Instant) -> [ClientChannel] {
        guard attempt == nil else { return [] }
        let surplus: ArraySlice<ClientChannel> = replaced.filter(\.hasCalls).dropLast(Self.maxReplaced)
        return surplus
            + channels.filter { !$0.hasCalls && ($0 !== current || now - $0.usedAt >= limits.idleTimeout) }
    }
}

import Primitives

/// The channel of one ``TrafficClass`` to one peer, with its predecessors and the calls that wait for it.
final class ChannelSlot {
    /// Streams may keep a replaced channel open indefinitely. Beyond this number, they are ended.
    static let maxReplaced: Int = 2

    let route: PeerRoute
    let trafficClass: TrafficClass
    var current: ClientChannel?
    /// The channels that only finish their calls, oldest first.
    var replaced: [ClientChannel] = []
    var pending: [PeerCall] = []
    /// The running attempt to open a channel. With `isSpare`, it was begun because the current one is silent.
    var attempt: (number: UInt64, address: String?, startedAt: Instant, isSpare: Bool)?
    /// Until this time, only a long silence starts such an attempt.
    var trustedUntil: Instant = .zero
    var nextAttemptAt: Instant = .zero
    /// Whether the peer has refused the upgrade, so that each call is an HTTP request of its own.
    var usesTransfers: Bool = false
    var spareRetryAt: Instant = .zero
    var needsReplacement: Bool = false
    var needsFlush: Bool = false

    init(route: PeerRoute, _ trafficClass: TrafficClass) {
        self.route = route
        self.trafficClass = trafficClass
    }

    /// When the current channel will have left its ping unanswered for long enough to open another.
    func suspicionDeadline(_ limits: PeerLimits) -> Instant {
        guard attempt == nil, let liveness = current?.liveness, let since = liveness.waitingSince else {
            return .never
        }
        // Only heartbeats are in a hurry.
        let delay: Instant.TimeAmount =
            trafficClass == .control
            ? Instant.TimeAmount(nanoseconds: limits.pingDelay.nanoseconds / 3) : limits.pingDelay * 3
        let early: Instant = max(since + delay + liveness.roundTrip * 2, trustedUntil)
        return max(min(early, since + limits.sendTimeout), route.backoffUntil, spareRetryAt)
    }

    var channels: [ClientChannel] { current.map { replaced + [$0] } ?? replaced }

    /// Sends no further calls on the current channel.
    func replaceCurrent() { if let channel = current.take() { replaced.append(channel) } }

    func takePending() -> [PeerCall] {
        pending.removeAll { $0.handler == nil }
        return exchange(&pending, with: [])
    }

    /// Returns the channels that are no longer needed. One stays until its successor is open, or the peer
    /// would suspect that this process is gone.
    func unusedChannels(_ limits: PeerLimits, at now: Instant) -> [ClientChannel] {
        guard attempt == nil else { return [] }
        let surplus: ArraySlice<ClientChannel> = replaced.filter(\.hasCalls).dropLast(Self.maxReplaced)
        return surplus
            + channels.filter { !$0.hasCalls && ($0 !== current || now - $0.usedAt >= limits.idleTimeout) }
    }
}

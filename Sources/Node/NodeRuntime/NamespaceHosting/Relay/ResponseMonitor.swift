import NodeServices

/// Decides whether the response to one attempt is alive, and whether it is complete.
///
/// It counts the relay's heartbeats instead of time, so that a pause of this node fails no call.
struct ResponseMonitor {
    /// For a call with a connection of its own. A channel has pings.
    static let maxUnconfirmedTicks: Int = 4
    /// A watch sends a line at least every ten seconds.
    static let maxIdleTicks: Int = 15

    /// Whether the body ends with ``RelayMessage/terminator``.
    private(set) var isTerminated: Bool = false
    /// Whether the node has shown that it has the request.
    private(set) var hasArrived: Bool = false
    private var withholdsTerminator: Bool = false
    /// Counted like ``RelayReport/Call/sent``.
    private var received: UInt64 = 0
    private var unacknowledged: Int = 0
    private var unconfirmedTicks: Int = 0
    private var idleTicks: Int = 0

    var isUnconfirmed: Bool { unconfirmedTicks >= Self.maxUnconfirmedTicks }
    var isIdle: Bool { idleTicks >= Self.maxIdleTicks }
    /// Whether the body may end here. A proxy can pass on a broken connection as a regular end.
    var isComplete: Bool { !isTerminated || withholdsTerminator }

    mutating func recordHead(isTerminated: Bool) {
        self.isTerminated = isTerminated
        received += 1
    }

    /// Records a part of the body, and removes what may be the terminator.
    mutating func record(_ body: inout [UInt8]) {
        received += UInt64(body.count)
        if isTerminated, !body.isEmpty {
            if withholdsTerminator { body.insert(RelayMessage.terminator, at: 0) }
            withholdsTerminator = body.last == RelayMessage.terminator
            if withholdsTerminator { body.removeLast() }
        }
        unacknowledged += body.count
        hasArrived = true
        unconfirmedTicks = 0
        idleTicks = 0
    }

    mutating func acknowledge(_ count: Int) { unacknowledged = max(0, unacknowledged - count) }

    /// Records the node's report that the call is open.
    mutating func confirm(sent: UInt64) {
        hasArrived = true
        if sent <= received { unconfirmedTicks = 0 }
    }

    mutating func tick(needsConfirmation: Bool) {
        // The response is paused until the client has read what has arrived.
        guard unacknowledged == 0 else { return }
        unconfirmedTicks = needsConfirmation ? unconfirmedTicks + 1 : 0
        idleTicks += 1
    }
}

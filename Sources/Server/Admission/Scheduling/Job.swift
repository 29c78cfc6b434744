import Primitives

/// The order of a flow's work. Peers come before all of it, because their requests are never queued.
package enum Priority: Sendable {
    /// Probes and administration.
    case control
    /// Renewals, heartbeats and releases.
    case renewal
    case ordinary
    /// Lists, exports and large writes.
    case bulk

    var isVital: Bool { self == .control || self == .renewal }

    /// Each class gets four times the share of the next, so that none starves.
    var costFactor: Int {
        switch self {
        case .control, .renewal: 1
        case .ordinary: 4
        case .bulk: 16
        }
    }
}

/// Why a call was removed from a queue.
package enum Overload: String, CaseIterable, Sendable {
    case expired, sustained, memory

    package var explanation: String {
        switch self {
        case .expired: "the node is overloaded, and the request timed out before it was started"
        case .sustained: "the node is overloaded, and this client sends more than its share"
        case .memory: "the node is overloaded, and this client has the most data waiting"
        }
    }
}

/// A call whose work may wait in a queue.
package protocol QueueableCall {
    var ticket: Ticket { get }
    /// Whether the client still waits for a response.
    var isOpen: Bool { get }
    func refuse(_ refusal: Refusal)
}

/// Gives work its own reaction to a refusal, for example because its write is already committed.
package struct AnyQueueableCall: QueueableCall {
    package let ticket: Ticket
    private let isWanted: () -> Bool
    private let onRefusal: (Refusal) -> Void

    package init(_ ticket: Ticket, isOpen: @escaping () -> Bool, refuse: @escaping (Refusal) -> Void) {
        self.ticket = ticket
        isWanted = isOpen
        onRefusal = refuse
    }

    package var isOpen: Bool { isWanted() }
    package func refuse(_ refusal: Refusal) { onRefusal(refusal) }
}

/// Something other than CPU time that a job waits for. Jobs that need another resource overtake it.
package struct Requirement {
    let resource: ObjectIdentifier
    let isMet: () -> Bool

    package init(on resource: AnyObject, isMet: @escaping () -> Bool) {
        self.resource = ObjectIdentifier(resource)
        self.isMet = isMet
    }
}

/// A queued step of a call.
final class Job {
    /// The approximate memory of a waiting call, without its request.
    static let overheadBytes: Int = 2 << 10

    let call: any QueueableCall
    let flow: Flow
    let priority: Priority
    let owner: CallScheduler
    var queuedAt: Instant
    let run: () -> Void
    var deadline: Instant
    var requirement: Requirement?
    var bytes: Int
    var isSheddable: Bool = true
    /// Whether the job joins the ``DelayedRejections`` if it is shed.
    var delaysRejection: Bool = false
    /// Whether the deadline passed while the call lay in its socket.
    var wasReadLate: Bool = false

    init(_ call: some QueueableCall, _ priority: Priority, owner: CallScheduler, run: @escaping () -> Void) {
        self.call = call
        self.priority = priority
        self.owner = owner
        self.run = run
        flow = owner.flow(of: call.ticket)
        queuedAt = owner.node.now
        deadline = call.ticket.deadline
        bytes = Self.overheadBytes + call.ticket.requestBytes
    }

    var isReady: Bool { requirement?.isMet() ?? true }
}

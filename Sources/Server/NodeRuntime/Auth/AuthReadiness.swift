import Primitives

/// Decides what a node serves between its start and the first time a leader confirms its state. Until then
/// authentication may have been enabled, or a token revoked, without the node knowing.
struct AuthReadiness {
    /// What the node knows about itself at the moment of a request.
    struct Situation {
        var appliedIndex: LogIndex
        var hasLeader: Bool
        /// Whether the data directory was emptied, is an older copy, or has never been complete.
        var hasLostData: Bool
        var now: Instant
    }

    enum Decision: Equatable {
        /// Go on, with the users and permissions of the node's copy.
        case serve
        /// Ask the leader for its commit index, and wait for it at most so long.
        case wait(Instant.Span)
        case reject
    }

    /// How long a status request waits for a node that is catching up.
    static let statusWait = Instant.Span.seconds(1)

    private(set) var isConfirmed = false
    /// The applied index at the start, if neither the state nor the rest of the log had any user.
    private var publicIndex: LogIndex?
    /// Until then a leader may still be about to contact the node.
    private var graceEnd = Instant.never

    /// A node whose copy may not be served unconfirmed.
    init() {}

    /// A node that has started with a copy that every client could read when the node stopped.
    init(publicIndex: LogIndex, graceEnd: Instant) {
        if publicIndex > .zero { (self.publicIndex, self.graceEnd) = (publicIndex, graceEnd) }
    }

    mutating func confirm() { isConfirmed = true }

    /// Whether the node's copy may be shown. Without users and without a leader, a restarted node is no
    /// different from one that is cut off.
    func servesData(_ situation: Situation) -> Bool {
        isConfirmed || hasPublicCopy(situation) && situation.now >= graceEnd
    }

    /// Decides about a request; `timeout` is nil once it has waited.
    func decide(isNodeStatus: Bool, timeout: Instant.Span?, _ situation: Situation) -> Decision {
        if servesData(situation) { return .serve }
        if isNodeStatus {
            guard let timeout, situation.hasLeader else { return .serve }
            return .wait(min(timeout, Self.statusWait))
        }
        guard let timeout else { return .reject }
        return .wait(hasPublicCopy(situation) ? min(timeout, graceEnd - situation.now) : timeout)
    }

    private func hasPublicCopy(_ situation: Situation) -> Bool {
        situation.appliedIndex == publicIndex && !situation.hasLeader && !situation.hasLostData
    }
}

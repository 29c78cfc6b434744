package import Primitives

/// Decides what a node may serve after startup, until a leader confirms that its state is up to date. Before
/// that, authentication may have been enabled, or a token revoked, without the node knowing.
package struct AuthReadiness {
    /// The node's state when a request arrives.
    package struct NodeState {
        var appliedIndex: LogIndex
        var hasLeader: Bool
        /// Whether the data directory was emptied, is an older copy, or has never been complete.
        var hasLostData: Bool
        var now: Instant
        var isRemoved: Bool

        package init(
            appliedIndex: LogIndex, hasLeader: Bool, hasLostData: Bool, now: Instant, isRemoved: Bool = false
        ) {
            self.appliedIndex = appliedIndex
            self.hasLeader = hasLeader
            self.hasLostData = hasLostData
            self.now = now
            self.isRemoved = isRemoved
        }
    }

    enum Decision: Equatable {
        /// Serve the request, using the node's local copy of users and permissions.
        case serve
        /// Ask the leader for its commit index, and wait at most this long for it.
        case wait(Instant.TimeAmount)
        case reject
    }

    /// How long a status request waits for a node that is catching up.
    static let statusWait = Instant.TimeAmount.seconds(1)

    private(set) var isConfirmed = false
    /// The applied index at startup, if the state was public: no user existed in it or in the unapplied log
    /// entries. Otherwise nil.
    private var publicIndex: LogIndex?
    /// Until this time, the node waits for a leader instead of serving its unconfirmed state.
    private var graceEnd = Instant.never

    /// Creates the policy for a node whose state must not be served before a leader confirms it.
    init() {}

    /// Creates the policy for a node whose state was readable by every client when the node last stopped.
    package init(publicIndex: LogIndex, graceEnd: Instant) {
        if publicIndex > .zero { (self.publicIndex, self.graceEnd) = (publicIndex, graceEnd) }
    }

    mutating func confirm() { isConfirmed = true }

    /// Whether the node's state may be served: either a leader has confirmed it, or it has no users to
    /// protect and the wait for a leader is over.
    func servesData(_ state: NodeState) -> Bool {
        isConfirmed || hasPublicCopy(state) && state.now >= graceEnd
    }

    /// Decides how to handle a request. `timeout` is nil if the request has already waited.
    func decide(isNodeStatus: Bool, timeout: Instant.TimeAmount?, _ state: NodeState) -> Decision {
        if servesData(state) { return .serve }
        if isNodeStatus {
            guard let timeout, state.hasLeader else { return .serve }
            return .wait(min(timeout, Self.statusWait))
        }
        guard let timeout else { return .reject }
        return .wait(hasPublicCopy(state) ? min(timeout, graceEnd - state.now) : timeout)
    }

    private func hasPublicCopy(_ state: NodeState) -> Bool {
        state.appliedIndex == publicIndex && !state.hasLeader && !state.hasLostData
    }
}

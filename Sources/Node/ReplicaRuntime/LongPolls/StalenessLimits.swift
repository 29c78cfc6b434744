import NodeServices
import Primitives

/// Decides how long a node without contact to a leader keeps serving its waiting clients.
struct StalenessLimits {
    /// The lag below which no client is disconnected. An ordinary election takes less time than this.
    let minimum: Instant.TimeAmount
    /// The lag after which every client is disconnected.
    let maximum: Instant.TimeAmount
    /// The `max_lag` of the latest stream on each connection slot.
    private var maxLags: [UInt32: Instant.TimeAmount] = [:]
    private var nextCheck = Instant.zero

    /// How often the clients of a lagging node are checked.
    static let interval = Instant.TimeAmount.milliseconds(250)

    init(electionTimeout: Instant.TimeAmount) {
        (minimum, maximum) = (electionTimeout * 4, electionTimeout * 10)
    }

    /// Records the `max_lag` of a new stream.
    mutating func set(maxLag: Instant.TimeAmount?, on handle: RequestHandle) {
        maxLags[handle.slot] = maxLag
    }

    func maxLag(on handle: RequestHandle) -> Instant.TimeAmount? { maxLags[handle.slot] }

    /// Whether a client with this `max_lag` must fail over to another node.
    func isExceeded(by lag: Instant.TimeAmount, maxLag: Instant.TimeAmount?) -> Bool {
        lag >= min(maximum, max(minimum, maxLag ?? maximum))
    }

    /// Returns when to check next for clients that must fail over. `currentAsOf` is when this node was last
    /// known to be up to date.
    func deadline(currentAsOf: Instant) -> Instant { max(currentAsOf + minimum, nextCheck) }

    /// Schedules the next check.
    mutating func didCheck(at now: Instant) { nextCheck = now + Self.interval }
}

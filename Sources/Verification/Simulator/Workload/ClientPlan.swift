public import Primitives

/// The behaviour of one simulated client.
public struct ClientPlan: Sendable, CustomStringConvertible {
    /// The client's number in the original plan. It stays the same when the minimizer removes other clients.
    public internal(set) var number = 0
    /// The node that the client uses; nil if it picks a random one each time.
    public internal(set) var home: Int?
    /// Whether the client switches to another node after a rejection or timeout.
    public internal(set) var failsOver = true
    /// Whether the client sends its requests to the leader, when there is one.
    public internal(set) var prefersLeader = false
    /// The mean think time between two operations.
    public internal(set) var thinkTime = Instant.TimeAmount.milliseconds(100)
    /// The request timeout on the node.
    public internal(set) var timeout = Instant.TimeAmount.seconds(2)
    /// How much longer than `timeout` the client waits; negative if it gives up earlier.
    public internal(set) var gracePeriod = Instant.TimeAmount.milliseconds(200)
    /// The percentage of operations that are reads.
    public internal(set) var readPercent = 50
    /// The percentage of reads that may be stale.
    public internal(set) var stalePercent = 10
    /// The percentage of writes that must not be forwarded to another node.
    public internal(set) var unforwardedPercent = 10

    /// A one-line description.
    public var description: String {
        "c\(number): "
            + "\(home.map { "n\($0 + 1)" } ?? "any node")\(failsOver ? "" : " only")"
            + "\(prefersLeader ? " or the leader" : ""), "
            + "\(readPercent) % reads, think time \(thinkTime.milliseconds) ms, timeout "
            + "\(timeout.milliseconds) ms\(gracePeriod < .zero ? " (impatient)" : "")"
    }
}

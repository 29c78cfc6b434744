package import Primitives

/// An event loop's flows, with their usage in the last 5 to 10 seconds.
package final class FlowTable {
    /// Further sources share one flow in each namespace.
    static let maxFlows: Int = 16_384
    private static let halfWindow: Instant.TimeAmount = .seconds(5)

    package private(set) var all: [Flow] = []
    private var indexes: [FlowKey: Int] = [:]
    private var windowStart: Instant
    private var rotatedAt: Instant

    init(at now: Instant) {
        windowStart = now
        rotatedAt = now
    }

    func flow(of source: RateLimitKey, in namespace: String) -> Flow {
        var key: FlowKey = FlowKey(namespace: namespace, source: source)
        if all.count >= Self.maxFlows, indexes[key] == nil {
            key = FlowKey(namespace: namespace, source: .address("other"))
        }
        if let index = indexes[key] { return all[index] }
        indexes[key] = all.count
        all.append(Flow(namespace: namespace, source: key.source))
        return all[all.count - 1]
    }

    /// The time that the flows' usage covers.
    package func window(at now: Instant) -> Instant.TimeAmount { max(now - windowStart, .seconds(1)) }

    /// Moves the window, and forgets the idle flows that no call refers to.
    func advance(to now: Instant) {
        guard now - rotatedAt >= Self.halfWindow else { return }
        // Tables with the same start keep the same window, however rarely their loops run.
        let steps: Int = Int((now - rotatedAt).nanoseconds / Self.halfWindow.nanoseconds)
        windowStart = rotatedAt + Self.halfWindow * (steps - 1)
        rotatedAt = windowStart + Self.halfWindow
        var kept: [Flow] = []
        for index in all.indices {
            all[index].rotate()
            if steps > 1 { all[index].rotate() }
            if !all[index].isIdle || !isKnownUniquelyReferenced(&all[index]) { kept.append(all[index]) }
        }
        guard kept.count < all.count else { return }
        all = kept
        indexes = [:]
        for (index, flow) in all.enumerated() { indexes[flow.key] = index }
    }
}

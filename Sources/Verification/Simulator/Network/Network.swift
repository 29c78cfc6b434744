import Primitives

/// The links between the nodes, and the messages in flight.
struct Network {
    let count: Int
    /// The links' background delays and fault rates. They are reset to the defaults when fault injection
    /// ends.
    var plan: NetworkPlan
    var links: [SimulatedLink] = []
    var requests = RequestTable()
    var fetches: [FetchState] = []
    var peerStateRequests: [PeerStateRequest] = []
    /// The additional loss rate from planned faults, per million.
    var extraLoss = 0
    /// One delay for each active fault that duplicates requests: the time between a request and its
    /// duplicate.
    var duplicateDelays: [Instant.TimeAmount] = []
    /// The additional delay from planned faults.
    var extraDelay = Instant.TimeAmount.zero
    /// Each machine's bandwidth limit, while it has one.
    var throttledLinks: [(outward: ThrottledLink, inward: ThrottledLink)?]

    init(count: Int, plan: NetworkPlan, seed: UInt64) {
        self.count = count
        self.plan = plan
        throttledLinks = Array(repeating: nil, count: count)
        var random = SeededRandom(seed: seed)
        for _ in 0..<count * count { links.append(SimulatedLink(seed: random.next())) }
    }

    func linkIndex(_ from: Int, _ to: Int) -> Int { from * count + to }

    /// Returns whether a partition cuts the link.
    func isCut(_ from: Int, _ to: Int) -> Bool { links[linkIndex(from, to)].cuts > 0 }

    /// Returns the arrival time of a message sent now.
    mutating func arrivalTime(on link: Int, at time: Int64) -> Int64 {
        var delay = plan.minDelay + links[link].random.exponential(plan.meanExtraDelay)
        if plan.heavyTail > 0, links[link].random.happens(plan.heavyTail) { delay = delay * 50 }
        if extraDelay > .zero { delay = delay + links[link].random.exponential(extraDelay) }
        var arrival = time + delay.nanoseconds
        if !plan.reorders { arrival = max(arrival, links[link].lastArrival + 1) }
        links[link].lastArrival = max(links[link].lastArrival, arrival)
        return arrival
    }

    /// Decides whether a message sent now is lost.
    mutating func dropsMessage(on link: Int) -> Bool {
        let rate = plan.loss + extraLoss
        return links[link].cuts > 0 || (rate > 0 && links[link].random.happens(rate))
    }
}

package import Primitives

package struct FlowKey: Hashable, Sendable {
    let namespace: String
    /// The user or the address.
    let source: RateLimitKey

    package init(namespace: String, source: RateLimitKey) {
        self.namespace = namespace
        self.source = source
    }
}

/// The requests of one user or address in one namespace. Flows get equal shares of their namespace's share.
package final class Flow {
    package struct Usage {
        private static let maxPrefixes: Int = 8

        package var requests: Int = 0
        /// The requests that no rate limit counts here, such as the parts of a merged list.
        var unmetered: Int = 0
        package var rejected: Int = 0
        package var cost: Instant.TimeAmount = .zero
        /// The part of `cost` that hashed passwords. That has a low priority, and so delays no other flow.
        var hashingCost: Instant.TimeAmount = .zero
        package var longestWait: Instant.TimeAmount = .zero
        /// The most expensive key prefixes, by sampled cost.
        package private(set) var prefixes: [(prefix: [UInt8], cost: Instant.TimeAmount)] = []

        package init() {}

        package var isEmpty: Bool { requests == 0 && rejected == 0 && cost == .zero }

        mutating func add(_ cost: Instant.TimeAmount, to prefix: [UInt8]) {
            if let index = prefixes.firstIndex(where: { $0.prefix == prefix }) {
                prefixes[index].cost = prefixes[index].cost + cost
            } else {
                if prefixes.count == Self.maxPrefixes { prefixes.removeLast() }
                prefixes.append((prefix, cost))
            }
            prefixes.sort { $0.cost > $1.cost }
        }

        package mutating func add(_ other: Usage) {
            requests += other.requests
            unmetered += other.unmetered
            rejected += other.rejected
            cost = cost + other.cost
            hashingCost = hashingCost + other.hashingCost
            longestWait = max(longestWait, other.longestWait)
            for entry in other.prefixes { add(entry.cost, to: entry.prefix) }
        }
    }

    /// How much vital work per second may overtake other flows. The rest waits in the flow's own share.
    private static let vitalAllowance: Instant.TimeAmount = .milliseconds(10)
    private static let sampleCost: Instant.TimeAmount = .microseconds(500)
    private static let maxPrefixBytes: Int = 64
    private static let maxPrefixSegments: Int = 2
    /// The longest gap in a series of expired calls, and the shortest such series that means overload.
    private static let expiryInterval: Instant.TimeAmount = .milliseconds(500)

    package let namespace: String
    package let source: RateLimitKey
    var current: Usage = Usage()
    private var previous: Usage = Usage()
    /// The jobs in all queues.
    package internal(set) var waiting: Int = 0
    private var unsampledCost: Instant.TimeAmount = .zero
    private var vitalCost: Instant.TimeAmount = .zero
    private var vitalReset: Instant = .zero
    private var expiries: (first: Instant, last: Instant)?

    init(namespace: String, source: RateLimitKey) {
        self.namespace = namespace
        self.source = source
    }

    /// The usage in the window of the ``FlowTable``.
    package var usage: Usage {
        var sum: Usage = previous
        sum.add(current)
        return sum
    }

    var key: FlowKey { FlowKey(namespace: namespace, source: source) }
    var recentCost: Instant.TimeAmount {
        previous.cost + current.cost - previous.hashingCost - current.hashingCost
    }
    var recentRequests: Int { previous.requests + current.requests }
    var isIdle: Bool { previous.isEmpty && current.isEmpty }

    func rotate() {
        previous = current
        current = Usage()
    }

    func hasVitalAllowance(at now: Instant) -> Bool { vitalCost < Self.vitalAllowance || vitalReset <= now }

    /// Returns whether the flow's calls keep expiring. After a pause of the node, they expire only once.
    func recordExpiry(at now: Instant) -> Bool {
        let first: Instant = expiries.flatMap { now - $0.last < Self.expiryInterval ? $0.first : nil } ?? now
        expiries = (first, now)
        return now - first >= Self.expiryInterval
    }

    func charge(_ cost: Instant.TimeAmount, for ticket: Ticket, _ priority: Priority, at now: Instant) {
        current.cost = current.cost + cost
        if priority.isVital {
            if vitalReset <= now {
                vitalReset = now + .seconds(1)
                vitalCost = .zero
            }
            vitalCost = vitalCost + cost
        }
        unsampledCost = unsampledCost + cost
        guard unsampledCost >= Self.sampleCost || current.prefixes.isEmpty else { return }
        if let key = ticket.firstKey { current.add(unsampledCost, to: Self.prefix(of: key)) }
        unsampledCost = .zero
    }

    /// Returns a key's first two directories, or the key itself if it has none.
    static func prefix(of key: [UInt8]) -> [UInt8] {
        let limit: Int = min(key.count, maxPrefixBytes)
        var end: Int = limit
        var segments: Int = 0
        for index in (0..<limit).dropFirst() where key[index] == UInt8(ascii: "/") {
            end = index + 1
            segments += 1
            if segments == maxPrefixSegments { break }
        }
        return Array(key[..<end])
    }
}

extension Flow: CustomStringConvertible {
    package var description: String { "\(source.name) in the namespace '\(namespace)'" }
}

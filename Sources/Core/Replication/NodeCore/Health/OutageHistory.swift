package import Primitives

/// Adds up each member's recent outages, so that a short contact does not make a flapping node look healthy.
package struct OutageHistory {
    /// A series of outages, which ends once the node has been up for ``stableTime``.
    private struct Episode {
        var isDown: Bool = true
        var changedAt: Instant
        /// A new member is listed before it listens, and its start says nothing about its stability.
        let precedesStart: Bool
        var endedOutages: Int = 0
        var endedDowntime: Instant.TimeAmount = .zero
    }

    private static let stableTime: Instant.TimeAmount = .seconds(15)
    /// A shorter outage is usually a false suspicion.
    private static let minOutage: Instant.TimeAmount = .seconds(2)
    private static let minFlaps: Int = 2

    private var episodes: [NodeID: Episode] = [:]

    package init() {}

    /// `down` must no longer include the members that were removed. The `unseen` ones have never been up.
    package mutating func update(down: Set<NodeID>, unseen: Set<NodeID> = [], at now: Instant) {
        for (node, old) in episodes where old.isDown != down.contains(node) {
            episodes[node]?.isDown.toggle()
            episodes[node]?.changedAt = now
            guard old.isDown, !old.precedesStart, now - old.changedAt >= Self.minOutage else { continue }
            episodes[node]?.endedOutages += 1
            episodes[node]?.endedDowntime = old.endedDowntime + (now - old.changedAt)
        }
        episodes = episodes.filter {
            $0.value.isDown || $0.value.endedOutages > 0 && now - $0.value.changedAt < Self.stableTime
        }
        for node in down where episodes[node] == nil {
            episodes[node] = Episode(changedAt: now, precedesStart: unseen.contains(node))
        }
    }

    /// The nodes that are down, or have only just returned.
    package var unstable: Set<NodeID> { Set(episodes.keys) }

    /// The number of outages of each node that keeps failing.
    package var flapping: [NodeID: Int] {
        episodes.mapValues(\.endedOutages).filter { $0.value >= Self.minFlaps }
    }

    /// Returns the total downtime of each node that is down or flapping.
    package func downtimes(at now: Instant) -> [NodeID: Instant.TimeAmount] {
        episodes.filter { $0.value.isDown || $0.value.endedOutages >= Self.minFlaps }.mapValues {
            $0.endedDowntime + ($0.isDown ? now - $0.changedAt : .zero)
        }
    }

    /// Returns the nodes that have been down for this long without interruption.
    package func nodes(downFor duration: Instant.TimeAmount, at now: Instant) -> [NodeID] {
        episodes.filter { $0.value.isDown && now - $0.value.changedAt >= duration }.keys.sorted()
    }
}

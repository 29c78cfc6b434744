package import Primitives

/// Decides which machines have failed, from what one leader has observed.
package struct HostFailures {
    /// Longer than a node needs to restart.
    package static let confirmationTime: Instant.TimeAmount = .seconds(60)
    /// A leader that was paused for longer has observed nothing meanwhile.
    private static let maxGap: Instant.TimeAmount = .seconds(5)
    /// For how long a removed node stays listed, so that all namespaces learn of its failure.
    private static let removalDelay: Instant.TimeAmount = .seconds(10)

    package struct Member {
        let name: String
        let address: String
        /// Nil while neither is certain, as just after an election.
        let isAlive: Bool?

        package init(name: String, address: String, isAlive: Bool?) {
            self.name = name
            self.address = address
            self.isAlive = isAlive
        }
    }

    /// By name.
    private typealias Observations = [String: (address: String, since: Instant)]

    private var down: Observations = [:]
    /// The nodes that were removed while they were down, which confirms their failure early.
    private var removed: Observations = [:]
    private var updatedAt: Instant = .zero

    package init() {}

    package var isIdle: Bool { down.isEmpty && removed.isEmpty }

    /// Records a node that did not respond to the notice of its removal. Gossip may not have missed it yet.
    package mutating func recordSilentRemoval(of name: String, address: String, at now: Instant) {
        removed[name] = (address, now)
    }

    /// Returns the names of the nodes on failed machines. A machine lives while any of its nodes does.
    package mutating func update(_ members: [Member], recorded: [String], at now: Instant) -> [String] {
        let previous: Observations = now - updatedAt > Self.maxGap ? [:] : down
        updatedAt = now
        down = [:]
        for (name, node) in previous where !recorded.contains(name) { removed[name] = (node.address, now) }
        var liveMachines: Set<String> = []
        for member in members {
            removed[member.name] = nil
            if member.isAlive == false {
                down[member.name] = (member.address, previous[member.name]?.since ?? now)
            }
            let hasFailed: Bool =
                recorded.contains(member.name)
                ? member.isAlive != true : now - (down[member.name]?.since ?? now) >= Self.confirmationTime
            if !hasFailed { liveMachines.insert(member.address) }
        }
        removed = removed.filter { now - $1.since < Self.removalDelay && !liveMachines.contains($1.address) }
        let failed: [String] = members.filter { !liveMachines.contains($0.address) }.map(\.name)
        return (failed + removed.keys).sorted()
    }
}

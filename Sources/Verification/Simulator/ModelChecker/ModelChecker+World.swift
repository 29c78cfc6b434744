import Consensus

extension ModelChecker {
    /// A global state: each node's interned state, the messages in flight, and the ghost state.
    struct World {
        var members: [UInt32] = []
        var network: Network
        var ghost = Ghost()
        /// The combined digest of all nodes and messages under each permutation of node ids, as two 64-bit
        /// halves each. It is a sum, so a step can update it incrementally.
        var sums: [UInt64] = []
        /// The digests of the ghost state, laid out like `sums`.
        var ghostSums: [UInt64] = []

        init(_ order: Order) { network = Network(order) }

        /// Copies `other` into this value without allocating.
        mutating func assign(_ other: World) {
            members.replaceSubrange(0..<members.count, with: other.members)
            network.assign(other.network)
            ghost = other.ghost
            sums.replaceSubrange(0..<sums.count, with: other.sums)
            ghostSums.replaceSubrange(0..<ghostSums.count, with: other.ghostSums)
        }
    }

    /// The distinct messages in flight. They are grouped by queue in send order, or sorted by number if order
    /// is irrelevant. Delayed messages come last.
    struct Network {
        private(set) var flights: [InFlightMessage] = []
        /// The number of messages that are not delayed.
        private(set) var queued = 0
        private let order: Order

        init(_ order: Order = .any) { self.order = order }

        mutating func assign(_ other: Network) {
            flights.replaceSubrange(0..<flights.count, with: other.flights)
            queued = other.queued
        }

        func carries(_ flight: InFlightMessage) -> Bool { flights.contains { $0.isSame(as: flight) } }

        /// Returns the index of an in-flight message.
        func index(of message: Int) -> Int? { flights.firstIndex { $0.message == message } }

        /// Identifies the FIFO queue that a message belongs to.
        private func queue(_ flight: InFlightMessage) -> UInt32 { order == .link ? flight.link : 0 }

        /// Returns whether the message at this index is queued behind the previous one.
        func follows(_ position: Int) -> Bool {
            order != .any && position > 0 && position < queued
                && queue(flights[position]) == queue(flights[position - 1])
        }

        /// Returns whether another message is queued behind the one at this index.
        func isAwaited(_ position: Int) -> Bool { follows(position + 1) }

        /// Puts a message in flight.
        mutating func add(_ flight: InFlightMessage) {
            var position = flight.isDelayed ? flights.count : queued
            let first = flight.isDelayed ? queued : 0
            let isOrdered = order != .any && !flight.isDelayed
            while position > first {
                let before = flights[position - 1]
                if isOrdered ? queue(before) <= queue(flight) : before < flight { break }
                position -= 1
            }
            flights.insert(flight, at: position)
            if !flight.isDelayed { queued += 1 }
        }

        mutating func remove(_ flight: InFlightMessage) {
            guard let position = flights.firstIndex(where: { $0.isSame(as: flight) }) else { return }
            flights.remove(at: position)
            if position < queued { queued -= 1 }
        }

        /// Replaces a message with another from the same sender.
        mutating func replace(_ flight: InFlightMessage, by other: InFlightMessage) {
            guard let position = flights.firstIndex(of: flight) else { return }
            if order != .any && !flight.isDelayed { return flights[position] = other }
            remove(flight)
            add(flight.isDelayed ? other.delayed : other)
        }

        /// Removes a message from its queue, so that it can arrive at any time.
        mutating func delay(_ flight: InFlightMessage) {
            remove(flight)
            add(flight.delayed)
        }
    }

    /// The effect of a step on a global state.
    struct Change {
        var node = 0
        var member: UInt32 = 0
        var ghost = Ghost()
        var isGhostChanged = false
        var network: Network
        var added: [InFlightMessage] = []
        var removed: [InFlightMessage] = []
        var failure: InvariantFailure?

        init(_ order: Order) { network = Network(order) }
    }
}

import Consensus

extension SmallScope {
    /// A global state: each node's interned state, the messages in flight, and the ghost state.
    struct World {
        var members: [UInt32] = []
        var network: Network
        var ghost = Ghost()
        /// The digests of nodes and messages under each permutation, as pairs of 64-bit halves. They are
        /// sums, so a step can update them incrementally.
        var sums: [UInt64] = []
        /// The digests of the ghost state, in the same layout.
        var ghostSums: [UInt64] = []

        init(_ order: Order) { network = Network(order) }

        /// Copies `other` into this value without allocating.
        mutating func become(_ other: World) {
            members.replaceSubrange(0..<members.count, with: other.members)
            network.become(other.network)
            ghost = other.ghost
            sums.replaceSubrange(0..<sums.count, with: other.sums)
            ghostSums.replaceSubrange(0..<ghostSums.count, with: other.ghostSums)
        }
    }

    /// The distinct messages in flight. They are grouped by queue in send order, or sorted by number if order
    /// is irrelevant. Delayed messages come last.
    struct Network {
        private(set) var flights: [Flight] = []
        /// The number of messages that are not delayed.
        private(set) var queued = 0
        private let order: Order

        init(_ order: Order = .any) { self.order = order }

        mutating func become(_ other: Network) {
            flights.replaceSubrange(0..<flights.count, with: other.flights)
            queued = other.queued
        }

        func carries(_ flight: Flight) -> Bool { flights.contains { $0.isSame(as: flight) } }

        /// Returns the index of an in-flight message.
        func place(of message: Int) -> Int? { flights.firstIndex { $0.message == message } }

        /// Identifies the FIFO queue that a message belongs to.
        private func line(_ flight: Flight) -> UInt32 { order == .link ? flight.link : 0 }

        /// Returns whether the message at this index is queued behind the previous one.
        func follows(_ place: Int) -> Bool {
            order != .any && place > 0 && place < queued && line(flights[place]) == line(flights[place - 1])
        }

        /// Returns whether another message is queued behind the one at this index.
        func isAwaited(_ place: Int) -> Bool { follows(place + 1) }

        /// Puts a message in flight.
        mutating func add(_ flight: Flight) {
            var place = flight.isLoose ? flights.count : queued
            let first = flight.isLoose ? queued : 0
            let isOrdered = order != .any && !flight.isLoose
            while place > first {
                let before = flights[place - 1]
                if isOrdered ? line(before) <= line(flight) : before < flight { break }
                place -= 1
            }
            flights.insert(flight, at: place)
            if !flight.isLoose { queued += 1 }
        }

        mutating func remove(_ flight: Flight) {
            guard let place = flights.firstIndex(where: { $0.isSame(as: flight) }) else { return }
            flights.remove(at: place)
            if place < queued { queued -= 1 }
        }

        /// Replaces a message with another from the same sender.
        mutating func replace(_ flight: Flight, by other: Flight) {
            guard let place = flights.firstIndex(of: flight) else { return }
            if order != .any && !flight.isLoose { return flights[place] = other }
            remove(flight)
            add(flight.isLoose ? other.loosened : other)
        }

        /// Removes a message from its queue, so that it can arrive at any time.
        mutating func delay(_ flight: Flight) {
            remove(flight)
            add(flight.loosened)
        }
    }

    /// The effect of a step on a global state.
    struct Change {
        var node = 0
        var member: UInt32 = 0
        var ghost = Ghost()
        var isGhostChanged = false
        var network: Network
        var added: [Flight] = []
        var removed: [Flight] = []
        var breach: Breach?

        init(_ order: Order) { network = Network(order) }
    }
}

import Consensus
import Primitives

extension ModelChecker {
    /// A table that numbers distinct items in order of first appearance, and stores each item's digest under
    /// every permutation of node ids.
    struct InternTable<Item> {
        private(set) var items: [Item] = []
        /// Each item's digest under every permutation of node ids, stored as two 64-bit halves each.
        private(set) var digests: [UInt64] = []
        private var numbers: [StateDigest: UInt32] = [:]
        private let names: [UInt64]

        init(names: [UInt64]) { self.names = names }

        var count: Int { items.count }
        subscript(_ number: Int) -> Item { items[number] }
        /// The number of digest halves per item.
        var stride: Int { 2 * names.count }

        /// Returns the index of `item` in the table, adding it if necessary, and whether it was added.
        mutating func number(
            of item: Item, _ feed: (Item, inout StateHasher) -> Void
        ) -> (number: Int, isNew: Bool) {
            var hasher = StateHasher(permutation: names[0])
            feed(item, &hasher)
            let own = hasher.digest
            if let known = numbers[own] { return (Int(known), false) }
            let number = items.count
            numbers[own] = UInt32(number)
            items.append(item)
            for names in self.names {
                var hasher = StateHasher(permutation: names)
                feed(item, &hasher)
                let digest = hasher.digest
                digests.append(digest.high)
                digests.append(digest.low)
            }
            return (number, true)
        }
    }

    /// The result of one node's step, cached so that the core runs once per node state and event.
    struct Outcome {
        /// The index of the node's resulting state in the table of distinct node states.
        let member: UInt32
        /// The offset and count of the messages that the step sends, in the list shared by all outcomes.
        let firstSend: UInt32
        let sendCount: UInt16
        let isOutOfBounds: Bool
        let hasWritten: Bool
        let isElected: Bool
        /// The indices of the step's read results and invariant failure, or -1 if there are none.
        let responses: Int32
        let failure: Int32
    }

    /// The outcomes by node state and event.
    struct OutcomeTable {
        private(set) var outcomes: [Outcome] = []
        private(set) var sends: [InFlightMessage] = []
        private(set) var responses: [[(token: Int, index: Int?)]] = []
        private(set) var failures: [InvariantFailure] = []
        private var keys = [UInt64](repeating: .max, count: 1 << 12)
        private var values = [UInt32](repeating: 0, count: 1 << 12)

        var count: Int { outcomes.count }

        private static func spread(_ key: UInt64) -> Int {
            let product = key.multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
            return Int(truncatingIfNeeded: product.high ^ product.low)
        }

        /// Returns the index of the cached outcome of `event` in the node state `member`, if any.
        func find(_ member: UInt32, _ event: UInt32) -> Int? {
            let key = UInt64(member) << 32 | UInt64(event)
            let mask = keys.count - 1
            var slot = Self.spread(key) & mask
            while true {
                if keys[slot] == key { return Int(values[slot]) }
                if keys[slot] == .max { return nil }
                slot = (slot + 1) & mask
            }
        }

        mutating func add(
            _ member: UInt32, _ event: UInt32, sends: [InFlightMessage],
            responses: [(token: Int, index: Int?)],
            failure: InvariantFailure?,
            _ make: (_ firstSend: UInt32, _ responses: Int32, _ failure: Int32) -> Outcome
        ) -> Int {
            let outcome = make(
                UInt32(self.sends.count), responses.isEmpty ? -1 : Int32(self.responses.count),
                failure == nil ? -1 : Int32(failures.count))
            self.sends += sends
            if !responses.isEmpty { self.responses.append(responses) }
            if let failure { failures.append(failure) }
            outcomes.append(outcome)
            if 2 * outcomes.count > keys.count { grow() }
            insert(UInt64(member) << 32 | UInt64(event), UInt32(outcomes.count - 1))
            return outcomes.count - 1
        }

        private mutating func insert(_ key: UInt64, _ value: UInt32) {
            let mask = keys.count - 1
            var slot = Self.spread(key) & mask
            while keys[slot] != .max { slot = (slot + 1) & mask }
            keys[slot] = key
            values[slot] = value
        }

        private mutating func grow() {
            let (oldKeys, oldValues) = (keys, values)
            keys = [UInt64](repeating: .max, count: 2 * oldKeys.count)
            values = [UInt32](repeating: 0, count: 2 * oldKeys.count)
            for slot in oldKeys.indices where oldKeys[slot] != .max {
                insert(oldKeys[slot], oldValues[slot])
            }
        }
    }
}

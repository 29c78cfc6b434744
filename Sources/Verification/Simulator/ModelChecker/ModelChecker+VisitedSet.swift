import Consensus

extension ModelChecker {
    /// The digests of all visited states, in an open-addressing hash table with 16-byte slots and a load
    /// factor of at most 3/4.
    struct VisitedSet: ~Copyable {
        private var slots: [UInt64]
        private var mask: Int
        private(set) var count = 0

        init() {
            mask = (1 << 12) - 1
            slots = [UInt64](repeating: 0, count: 2 << 12)
        }

        var bytes: Int { slots.count * 8 }

        /// Inserts a digest. Returns false if it was already present.
        mutating func insert(_ digest: StateDigest) -> Bool {
            // An all-zero slot means empty, so make sure that the stored digest is never zero.
            let high = digest.high
            let low = digest.low | (digest.high == 0 ? 1 : 0)
            var slot = Int(truncatingIfNeeded: high) & mask
            while true {
                let found = slots[2 * slot]
                if found == high && slots[2 * slot + 1] == low { return false }
                if found == 0 && slots[2 * slot + 1] == 0 { break }
                slot = (slot + 1) & mask
            }
            slots[2 * slot] = high
            slots[2 * slot + 1] = low
            count += 1
            if 4 * count > 3 * (mask + 1) { grow() }
            return true
        }

        private mutating func grow() {
            let old = slots
            mask = 2 * mask + 1
            slots = [UInt64](repeating: 0, count: 2 * (mask + 1))
            for from in stride(from: 0, to: old.count, by: 2) where old[from] != 0 || old[from + 1] != 0 {
                var slot = Int(truncatingIfNeeded: old[from]) & mask
                while slots[2 * slot] != 0 || slots[2 * slot + 1] != 0 { slot = (slot + 1) & mask }
                slots[2 * slot] = old[from]
                slots[2 * slot + 1] = old[from + 1]
            }
        }
    }
}

import Consensus

extension ModelChecker {
    /// The ghost state: facts about earlier steps that only the invariants need, and how much of each bound
    /// has been used. It is part of the global state.
    struct Ghost: Equatable {
        /// The quantities that the bounds limit.
        enum Budget: UInt64, CaseIterable {
            case entries, timeouts, heartbeats, reads, transfers, checkpoints
            case crashes, duplicates, delays, shortened, partitions, haste, slowPersists, sharedTurns
            case unreachables

            /// The budgets that count as faults.
            static let faults: [Budget] = [
                .crashes, .duplicates, .delays, .shortened, .partitions, .haste, .slowPersists, .sharedTurns,
                .unreachables,
            ]
        }

        /// Every entry that was ever committed.
        private(set) var committedLog = PackedLog()
        private(set) var committedCount = 0
        /// For each committed entry, the term of the leader that committed it.
        private(set) var commitTerms = PackedLog()
        /// The elected node, in four bits per term.
        private var leaders: UInt64 = 0
        /// How much of each `Budget` has been used, in four bits each.
        private var spent: UInt64 = 0
        /// Eight bits per pending read: the 1-based id of its node (3 bits), and the committed log's length
        /// when the read began (5 bits).
        private var reads: UInt64 = 0

        /// One bit per node, set if the node is on the far side of the partition.
        private var isolated: UInt64 = 0

        func isIsolated(_ node: Int) -> Bool { isolated >> UInt64(node) & 1 == 1 }
        mutating func isolate(_ node: Int) { isolated |= 1 << UInt64(node) }
        mutating func rejoin(_ node: Int) { isolated &= ~(1 << UInt64(node)) }

        func spent(_ budget: Budget) -> Int { Int(spent >> (4 * budget.rawValue) & 15) }
        mutating func spend(_ budget: Budget) { spent += 1 << (4 * budget.rawValue) }

        /// The number of faults so far.
        var faults: Int {
            var sum = 0
            for budget in Budget.faults {
                sum += spent(budget)
            }
            return sum
        }

        /// Resets the budgets after the setup steps.
        mutating func resetBudgets() { spent = 0 }
    }
}

// MARK: History

extension ModelChecker.Ghost {
    /// Returns the 1-based node elected in `term`, or zero if there is none.
    func leader(of term: Int) -> Int { Int(leaders >> UInt64(4 * term) & 15) }

    mutating func recordLeader(_ node: Int, of term: Int) { leaders |= UInt64(node) << UInt64(4 * term) }

    mutating func append(_ entry: UInt8, committedIn term: Int) {
        committedCount += 1
        committedLog.set(entry, at: committedCount)
        commitTerms.set(UInt8(truncatingIfNeeded: term), at: committedCount)
    }

    /// Records that a read began at `node` (0-based).
    mutating func openRead(_ token: Int, at node: Int) {
        reads |= UInt64(node + 1 | committedCount << 3) << UInt64(8 * token)
    }

    func isOpen(_ token: Int) -> Bool { reads >> UInt64(8 * token) & 7 != 0 }

    /// Returns the length of the committed log when the read began.
    func committedCount(atStartOf token: Int) -> Int { Int(reads >> UInt64(8 * token + 3) & 31) }

    mutating func closeRead(_ token: Int) { reads &= ~(0xff << UInt64(8 * token)) }

    /// Discards the pending reads of a crashed node.
    mutating func closeReads(of node: Int) {
        for token in 0..<8 where Int(reads >> UInt64(8 * token) & 7) == node + 1 { closeRead(token) }
    }
}

// MARK: Digest

extension ModelChecker.Ghost {
    /// Computes the ghost state's digest under each permutation of node ids, and stores each in `digests` as
    /// two 64-bit halves.
    func digests(_ nodes: Int, under names: [UInt64], into digests: inout [UInt64]) {
        var common = StateHasher()
        common.feed(UInt64(truncatingIfNeeded: committedLog.bits))
        common.feed(UInt64(truncatingIfNeeded: committedLog.bits >> 64))
        common.feed(UInt64(truncatingIfNeeded: commitTerms.bits))
        common.feed(UInt64(truncatingIfNeeded: commitTerms.bits >> 64))
        common.feed(UInt64(committedCount))
        common.feed(spent)
        let shared = common.digest
        digests.removeAll(keepingCapacity: true)
        for _ in names {
            digests.append(shared.high)
            digests.append(shared.low)
        }
        // Mix each node's ghost state into the digest of each permutation of node ids, using the node's
        // permuted id.
        for node in 0..<nodes {
            let (history, open) = digestWords(of: node)
            if history == 0 && open == 0 { continue }
            for name in 1...UInt64(nodes) {
                var hasher = StateHasher()
                hasher.feed(name)
                hasher.feed(history)
                hasher.feed(open)
                let own = hasher.digest
                for (index, names) in names.enumerated()
                where names >> UInt64(8 * (node + 1)) & 0xff == name {
                    digests[2 * index] &+= own.high
                    digests[2 * index + 1] &+= own.low
                }
            }
        }
    }

    /// Packs a node's ghost state into two 64-bit words. The first holds the terms in which the node was
    /// leader and its side of the partition; the second holds its pending reads.
    private func digestWords(of node: Int) -> (UInt64, UInt64) {
        var history: UInt64 = isIsolated(node) ? 1 : 0
        for term in 1..<16 where leader(of: term) == node + 1 { history |= 1 << UInt64(term) }
        var open: UInt64 = 0
        for token in 0..<8 where Int(reads >> UInt64(8 * token) & 7) == node + 1 {
            open |= (reads >> UInt64(8 * token + 3) & 31 | 32) << UInt64(8 * token)
        }
        return (history, open)
    }
}

import Consensus
import Primitives

extension ModelChecker {
    /// Up to sixteen log entries packed into one integer, one byte each, starting at the lowest byte. Each
    /// byte holds the term in its low five bits and the entry's kind in the rest.
    struct PackedLog: Equatable {
        var bits: UInt128 = 0

        init() {}

        init(_ tape: EntryLog) {
            for entry in tape.entries { set(PackedLog.byte(entry), at: Int(entry.index.rawValue)) }
        }

        static func byte(_ entry: Entry) -> UInt8 {
            UInt8(truncatingIfNeeded: entry.term.rawValue & 31 | UInt64(entry.kind.rawValue) << 5)
        }

        /// The byte of the entry at `index`.
        subscript(index: Int) -> UInt8 {
            guard index > 0 else { return 0 }
            return UInt8(truncatingIfNeeded: bits >> UInt128(8 * (index - 1)))
        }

        /// The term of the entry at `index`; zero if there is none.
        func term(at index: Int) -> Int { Int(self[index] & 31) }

        mutating func set(_ byte: UInt8, at index: Int) {
            let shift = UInt128(8 * (index - 1))
            bits = bits & ~(0xff << shift) | UInt128(byte) << shift
        }

        /// Whether both hold the same entries after `first` and up to `last`.
        func agrees(with other: PackedLog, after first: Int, upTo last: Int) -> Bool {
            guard last > first else { return true }
            let mask = PackedLog.ones(last) & ~PackedLog.ones(first)
            return (bits ^ other.bits) & mask == 0
        }

        private static func ones(_ count: Int) -> UInt128 {
            count >= 16 ? .max : (1 << UInt128(8 * count)) - 1
        }
    }

    /// The parts of a node's state that the checks and the search need, extracted from its `Raft`.
    struct Summary {
        let role: Role
        let term: Int
        let durableTerm: Int
        let durableVote: Int
        let commit: Int
        /// The last compacted index, and the last index of the log.
        let base: Int
        let last: Int
        let baseTerm: Int
        let log: PackedLog
        let durableBase: Int
        let durableLast: Int
        let durableLog: PackedLog
        let snapshot: Int
        let snapshotTerm: Int
        let isPending: Bool
        let isMidTurn: Bool
        let isFetching: Bool
        let knowsLeader: Bool
        let hasRecentLeaderContact: Bool
        /// The leader's match index for each 0-based node, one byte each.
        private let matches: UInt64

        init(_ member: Member) {
            role = member.raft.role
            term = Int(member.raft.term.rawValue)
            durableTerm = Int(member.disk.hardState.term.rawValue)
            durableVote = Int(member.disk.hardState.vote?.rawValue ?? 0)
            commit = Int(member.raft.commit.rawValue)
            base = Int(member.written.base.index.rawValue)
            baseTerm = Int(member.written.base.term.rawValue)
            last = Int(member.written.lastIndex.rawValue)
            log = PackedLog(member.written)
            // Compute the durable log as a restart would recover it, so that a checkpoint counts even if the
            // log has not been reset to it yet.
            var recovered = member.disk
            recovered.recover()
            durableBase = Int(max(recovered.log.base.index, recovered.snapshot.position.index).rawValue)
            durableLast = Int(recovered.log.lastIndex.rawValue)
            durableLog = PackedLog(recovered.log)
            snapshot = Int(member.disk.snapshot.position.index.rawValue)
            snapshotTerm = Int(member.disk.snapshot.position.term.rawValue)
            isPending = !member.pending.isEmpty
            isMidTurn = member.isMidTurn
            isFetching = member.raft.fetchedSnapshot != nil
            knowsLeader = member.raft.leader != nil
            hasRecentLeaderContact = member.hasRecentLeaderContact
            var matches: UInt64 = 0
            for peer in member.raft.peers {
                matches |= (peer.match.rawValue & 0xff) << (8 * (peer.id.rawValue - 1))
            }
            self.matches = matches
        }

        /// Returns the leader's match index for a node. Nodes are numbered from 0.
        func match(_ node: Int) -> Int { Int(matches >> UInt64(8 * node) & 0xff) }

        /// Returns whether the first `count` committed entries are durable on this node.
        func holdsDurably(_ ledger: PackedLog, upTo count: Int) -> Bool {
            durableLast >= count && durableLog.agrees(with: ledger, after: durableBase, upTo: count)
        }
    }
}

import Consensus
import Primitives

extension ModelChecker {
    /// One node: the Raft core, the state of the code that drives it, and its disk.
    struct Member {
        var raft: Raft
        /// The node's own clock.
        var now = Instant.zero
        /// The durable state, which survives a crash.
        var disk: DurableState
        /// The log as submitted to the disk, durable or not.
        var written: EntryLog
        /// The disk writes that are not yet durable, oldest first.
        var pending: [Persist] = []
        /// The outgoing messages held until the node flushes its output.
        var held: [Message] = []
        var isMidTurn = false
        /// The number of restarts.
        var starts: UInt64 = 0

        init(founding id: NodeID, _ bounds: Bounds) {
            let voters = (1...UInt64(bounds.nodes)).map { NodeID($0) }
            disk = DurableState(
                snapshot: SnapshotReference(position: .origin, configuration: Configuration(voters: voters)))
            written = disk.log
            raft = Member.start(disk, Member.options(id, bounds), seed: 0)
        }

        /// How long a node must go without hearing from its leader before it grants votes.
        static let silence = Instant.TimeAmount.milliseconds(11)

        /// Returns Raft options with fixed timeouts, of which only the relative order matters. With them, a
        /// leader steps down after two heartbeats without a response.
        static func options(_ id: NodeID, _ bounds: Bounds) -> Raft.Options {
            let single = Instant.TimeAmount(nanoseconds: 1)
            var options = Raft.Options(id: id)
            options.heartbeatInterval = .milliseconds(10)
            options.electionTimeout = silence..<silence + single
            options.campaignTimeout = silence..<silence + single
            options.disconnectDelay = .milliseconds(1) ..< .milliseconds(1) + single
            options.maxEntriesPerAppend = bounds.entriesPerAppend
            return options
        }

        /// Starts a Raft core from the state on disk. `seed` determines only the first id that a follower
        /// uses for its read index requests.
        static func start(_ disk: DurableState, _ options: Raft.Options, seed: UInt64) -> Raft {
            let restored = Raft.Restored(
                hardState: disk.hardState, snapshot: disk.snapshot, log: disk.log.terms)
            return Raft(options: options, restored: restored, seed: seed, now: .zero)
        }

        /// Hashes all state that affects the node's future behavior.
        func feed(_ hasher: inout StateHasher) {
            raft.feed(&hasher, relativeTo: now)
            disk.feed(&hasher)
            written.feed(&hasher)
            hasher.feed(UInt64(pending.count))
            for persist in pending { persist.feed(&hasher) }
            hasher.feed(isMidTurn)
            hasher.feed(UInt64(held.count))
            for message in held { message.feed(&hasher) }
        }
    }

    /// A log with its entries.
    struct EntryLog {
        /// The position before the first entry.
        var base = LogPosition.origin
        var entries: [Entry] = []

        var lastIndex: LogIndex { base.index + UInt64(entries.count) }

        /// The log's terms, as a restart would recover them.
        var terms: LogTerms {
            var terms = LogTerms(after: base)
            for entry in entries { terms.append(term: entry.term) }
            return terms
        }

        func term(at index: LogIndex) -> Term? {
            if index == base.index { return base.term }
            guard index > base.index, index <= lastIndex else { return nil }
            return entries[Int(index - base.index) - 1].term
        }

        /// Returns the entries in `range`, or none if the log lacks any of them.
        func entries(in range: Range<LogIndex>) -> [Entry] {
            guard !range.isEmpty, range.lowerBound > base.index, range.upperBound <= lastIndex.next else {
                return []
            }
            let first = Int(range.lowerBound - base.index) - 1
            return Array(entries[first..<first + Int(range.upperBound - range.lowerBound)])
        }

        /// Applies a disk write to the log. Returns false if that would leave a gap.
        mutating func write(_ persist: Persist) -> Bool {
            if let position = persist.resetTo {
                base = position
                entries = []
            }
            guard let first = persist.entries.first else { return true }
            guard first.index > base.index, first.index <= lastIndex.next else { return false }
            entries.removeLast(Int(lastIndex.next - first.index))
            entries += persist.entries
            return true
        }

        /// Drops the entries up to and including `index`.
        mutating func compact(upTo index: LogIndex) {
            guard index > base.index, let term = term(at: index) else { return }
            entries.removeFirst(Int(index - base.index))
            base = LogPosition(index: index, term: term)
        }

        func feed(_ hasher: inout StateHasher) {
            hasher.feed(base)
            hasher.feed(UInt64(entries.count))
            for entry in entries { entry.feed(&hasher) }
        }
    }

    /// The durable state of one node.
    struct DurableState {
        var hardState = HardState()
        var snapshot: SnapshotReference
        var log = EntryLog()

        /// Prepares the disk for a restart: discards the log if it does not contain the snapshot's position,
        /// as `Raft.Restored` requires.
        mutating func recover() {
            if log.term(at: snapshot.position.index) != snapshot.position.term {
                log = EntryLog(base: snapshot.position)
            }
        }

        func feed(_ hasher: inout StateHasher) {
            hasher.feed(hardState.term.rawValue)
            hasher.feed(hardState.vote)
            hasher.feed(hardState.commit.rawValue)
            snapshot.feed(&hasher)
            log.feed(&hasher)
        }
    }
}

extension Persist {
    /// Hashes the data to write and the messages to send, but not the sequence number.
    fileprivate func feed(_ hasher: inout StateHasher) {
        hasher.feed(hardState == nil)
        if let hardState {
            hasher.feed(hardState.term.rawValue)
            hasher.feed(hardState.vote)
            hasher.feed(hardState.commit.rawValue)
        }
        hasher.feed(resetTo == nil)
        if let resetTo { hasher.feed(resetTo) }
        hasher.feed(UInt64(entries.count))
        for entry in entries { entry.feed(&hasher) }
        hasher.feed(UInt64(thenSend.count))
        for message in thenSend { message.feed(&hasher) }
    }
}

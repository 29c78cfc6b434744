import Primitives

/// Tracks which Raft state is durable, which is being written, and which is still to be written, along with
/// the messages that must wait for those writes.
struct Durability: Sendable {
    /// A disk write (a ``Persist``) that was requested and has not completed.
    private struct InFlightPersist: Sendable {
        let sequence: UInt64
        let term: Term
        let vote: NodeID?
        /// The last log index that this write covers. It is lowered when a later write overwrites entries, so
        /// that completing this write does not mark the replacement entries as durable.
        var lastIndex: LogIndex
    }

    /// The term on disk.
    private(set) var term: Term
    /// The vote on disk.
    private(set) var vote: NodeID?
    /// The last durable index of the current log.
    private(set) var index: LogIndex

    private var lastSequence: UInt64 = 0
    private var inFlight: [InFlightPersist] = []
    private var persistedCommit: LogIndex

    // The properties below are the changes that the next disk write will contain.

    /// Whether the term or the vote has changed.
    private(set) var isHardStateDirty = false
    /// If set, the next write discards the log and restarts it after this snapshot position.
    private(set) var resetTo: LogPosition?
    /// The appended entries that await the next write. They are the tail of the log.
    private(set) var entries: [Entry] = []
    /// Messages that must wait until the pending state is durable.
    private(set) var messages: [Message] = []

    /// Creates the state at startup, when everything recovered is durable.
    init(hardState: HardState, lastIndex: LogIndex) {
        term = hardState.term
        vote = hardState.vote
        index = lastIndex
        persistedCommit = hardState.commit
    }

    /// Records that the term or the vote has changed.
    mutating func markHardStateDirty() { isHardStateDirty = true }

    /// Queues an entry for the next disk write.
    mutating func append(_ entry: Entry) { entries.append(entry) }

    /// Queues a message to be sent after the next disk write. An append acknowledgement replaces the
    /// previously queued acknowledgement if it covers at least the same entries.
    mutating func append(_ message: Message) {
        if case .appendResponse(let new) = message.body, case .matched(let upTo) = new.outcome,
            let last = messages.last,
            last.to == message.to, case .appendResponse(let old) = last.body,
            case .matched(let oldUpTo) = old.outcome, oldUpTo <= upTo
        {
            messages[messages.count - 1] = message
        } else {
            messages.append(message)
        }
    }

    /// Drops the queued messages, because they belong to an earlier term.
    mutating func discardMessages() { messages.removeAll(keepingCapacity: true) }

    /// Records that the entries from `index` on were removed.
    mutating func truncate(from index: LogIndex) {
        self.index = min(self.index, index.previous)
        while let last = entries.last, last.index >= index { entries.removeLast() }
        if isPlanted(.oldSyncCountsForNew) { return }
        for slot in inFlight.indices where inFlight[slot].lastIndex >= index {
            inFlight[slot].lastIndex = index.previous
        }
    }

    /// Restarts the log after a durable snapshot.
    mutating func reset(to position: LogPosition) {
        for slot in inFlight.indices {
            inFlight[slot].lastIndex = min(inFlight[slot].lastIndex, position.index)
        }
        index = position.index
        entries.removeAll()
        resetTo = position
    }

    /// Returns the next write, or nil if nothing has changed and no message is queued.
    mutating func takePersist(_ state: HardState, lastIndex: LogIndex) -> Persist? {
        let writes = isHardStateDirty || resetTo != nil || !entries.isEmpty
        guard writes || !messages.isEmpty else { return nil }
        lastSequence += 1
        // The commit index need not be durable, so it is only piggybacked on other writes.
        let includesHardState = isHardStateDirty || (writes && state.commit > persistedCommit)
        let persist = Persist(
            sequence: lastSequence, hardState: includesHardState ? state : nil, resetTo: resetTo,
            entries: entries,
            thenSend: messages)
        if includesHardState { persistedCommit = state.commit }
        inFlight.append(
            InFlightPersist(sequence: lastSequence, term: state.term, vote: state.vote, lastIndex: lastIndex))
        isHardStateDirty = false
        resetTo = nil
        entries = []
        messages = []
        return persist
    }

    /// Records that the disk writes up to number `sequence` are durable.
    mutating func persisted(_ sequence: UInt64) {
        precondition(
            sequence <= lastSequence,
            """
            disk write \(sequence) was reported as durable but never requested; the latest requested is \
            \(lastSequence)
            """
        )
        var done = 0
        while done < inFlight.count, inFlight[done].sequence <= sequence {
            term = inFlight[done].term
            vote = inFlight[done].vote
            index = max(index, inFlight[done].lastIndex)
            done += 1
        }
        inFlight.removeFirst(done)
    }
}

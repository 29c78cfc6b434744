import Consensus
import Primitives

extension ModelChecker {
    /// A failed invariant and a description of the failure.
    struct InvariantFailure: Equatable {
        let invariant: String
        let text: String
    }

    /// One step of one node, with its resulting state and outputs.
    struct Turn {
        let before: Member
        let action: Action
        /// The delivered message, if any.
        let message: Message?
        private(set) var member: Member
        /// The messages sent, in order.
        private(set) var sends: [Message] = []
        /// The messages that this step produced, whether sent or held until the node flushes its output.
        var producedMessages: ArraySlice<Message> {
            (member.isMidTurn ? member.held : sends).dropFirst(before.held.count)
        }
        /// The completed reads, each with its read index, or nil if it failed.
        private(set) var responses: [(token: UInt64, index: LogIndex?)] = []
        /// Whether the step submitted a disk write.
        private(set) var hasWritten = false
        /// Whether the step's disk write contained data. An empty write only holds back messages until
        /// earlier writes are durable.
        private(set) var hasWrittenState = false
        private(set) var failure: InvariantFailure?
        private var effects: [Effect] = []

        /// Takes the step.
        init(_ member: Member, _ action: Action, _ message: Message?, _ bounds: Bounds) {
            before = member
            self.member = member
            self.action = action
            self.message = message
            run(bounds)
            if failure == nil { failure = Invariants.failure(by: self) }
        }
    }
}

extension ModelChecker.Turn {
    private mutating func run(_ bounds: ModelChecker.Bounds) {
        var hadPending = !member.pending.isEmpty
        switch action.kind {
        case .deliver: deliver()
        case .timeout:
            member.now = max(member.now, member.raft.deadline)
            step(.timeout)
        case .propose: step(.propose([Proposal(payload: [])]))
        case .read: step(.read(token: UInt64(action.operand)))
        case .transfer: step(.transferLeadership(to: NodeID(UInt64(action.operand) + 1)))
        case .persisted:
            completePersist()
            hadPending = !member.pending.isEmpty
        case .crash:
            restart(bounds)
            hadPending = false
        case .checkpoint: takeCheckpoint()
        case .fetched: install()
        case .delay, .shorten, .isolate, .rejoin: return
        case .unreachable: step(.peerUnreachable(NodeID(UInt64(action.operand) + 1)))
        }
        if action.variant.contains(.open) {
            member.isMidTurn = true
            for effect in takeEffects() {
                if case .send(let message) = effect { member.held.append(message) } else { perform(effect) }
            }
            return
        }
        flush()
        guard !hadPending, !action.variant.contains(.slow) else { return }
        while !member.pending.isEmpty {
            completePersist()
            flush()
        }
    }

    private mutating func step(_ event: Event) {
        member.raft.step(event, at: member.now, into: &effects)
    }

    private mutating func takeEffects() -> [Effect] {
        defer { effects.removeAll(keepingCapacity: true) }
        return effects
    }

    /// Flushes the Raft core's output and performs its effects.
    private mutating func flush() {
        member.raft.flush(at: member.now, into: &effects)
        let held = member.held
        member.held = []
        member.isMidTurn = false
        for message in held { send(message) }
        for effect in takeEffects() { perform(effect) }
    }

    private mutating func perform(_ effect: Effect) {
        switch effect {
        case .persist(let persist):
            hasWritten = true
            if persist.hardState != nil || persist.resetTo != nil || !persist.entries.isEmpty {
                hasWrittenState = true
            }
            if !member.written.write(persist) {
                recordFailure("log shape", "the write \(persist) leaves a gap in the log")
            }
            member.pending.append(persist)
        case .send(let message): send(message)
        case .replicate(let replicate):
            let append = Append(
                previous: replicate.previous, entries: member.written.entries(in: replicate.range),
                commit: replicate.commit)
            send(
                Message(
                    from: member.raft.id, to: replicate.to, term: replicate.term, body: .append(append)))
        case .readReady(let token, let index): responses.append((token, index))
        case .readFailed(let token): responses.append((token, nil))
        case .committed, .fetchSnapshot, .proposed, .proposalRejected, .transferEnded, .transition: break
        }
    }

    private mutating func send(_ message: Message) {
        sends.append(message)
        if failure == nil { failure = ModelChecker.Invariants.failure(sending: message, member) }
    }

    private mutating func recordFailure(_ invariant: String, _ text: String) {
        if failure == nil { failure = ModelChecker.InvariantFailure(invariant: invariant, text: text) }
    }

    /// Makes the oldest pending disk write durable, sends the messages that waited for it, and notifies the
    /// Raft core.
    private mutating func completePersist() {
        guard !member.pending.isEmpty else { return }
        let persist = member.pending.removeFirst()
        if let state = persist.hardState {
            if failure == nil {
                failure = ModelChecker.Invariants.failure(writing: state, over: member.disk.hardState)
            }
            member.disk.hardState = state
        }
        if !member.disk.log.write(persist) {
            recordFailure("log shape", "the write \(persist) leaves a gap in the log on disk")
        }
        for message in persist.thenSend { send(message) }
        step(.persisted(sequence: persist.sequence))
    }

    private mutating func deliver() {
        guard let message else { return }
        if action.variant.contains(.late), let contact = member.raft.lastLeaderContact {
            member.now = max(member.now, contact + ModelChecker.Member.silence)
        }
        step(.received(message))
    }

    private mutating func restart(_ bounds: ModelChecker.Bounds) {
        member.disk.recover()
        member.written = member.disk.log
        member.pending = []
        member.held = []
        member.isMidTurn = false
        member.now = .zero
        member.starts += 1
        let options = ModelChecker.Member.options(member.raft.id, bounds)
        // The seed affects only the ids of reads. If the bounds allow no reads, use one seed for all restarts
        // to reduce the number of states.
        let seed = bounds.reads > 0 ? member.starts : 0
        member.raft = ModelChecker.Member.start(member.disk, options, seed: seed)
    }

    /// Compacts the log into a checkpoint at the commit index.
    private mutating func takeCheckpoint() {
        let index = member.raft.commit
        guard let term = member.written.term(at: index) else { return }
        let reference = SnapshotReference(
            position: LogPosition(index: index, term: term), configuration: member.raft.configuration)
        member.disk.snapshot = reference
        member.disk.log.compact(upTo: index)
        member.written.compact(upTo: index)
        step(.compacted(reference, firstIndex: index.next))
    }

    /// Makes the fetched checkpoint durable, unless the node has already committed that far.
    private mutating func install() {
        guard let reference = member.raft.fetchedSnapshot else { return }
        if reference.position.index > member.raft.commit { member.disk.snapshot = reference }
        step(.snapshotInstalled(reference))
    }
}

extension ModelChecker.Member {
    /// Whether the node rejects votes because it heard from its leader recently.
    var hasRecentLeaderContact: Bool {
        guard raft.role == .follower, let contact = raft.lastLeaderContact else { return false }
        return now - contact < Self.silence
    }
}

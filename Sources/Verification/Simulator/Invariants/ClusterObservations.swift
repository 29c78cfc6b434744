// An omniscient observer's view of the simulation: each node's memory and disk, all log entries, the
// committed log and the resulting store. Changes are published as events.

import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import WAL

/// The observed state of a simulated cluster, and the listeners for its events.
final class ClusterObservations {
    /// The nodes, by index.
    let nodes: [NodeGhost]
    /// Every entry ever created.
    private(set) var entryRegistry = EntryRegistry()
    /// Every entry ever committed, starting at index 1.
    private(set) var committedLog = LogGhost()
    /// The expected state of the store.
    private(set) var store: StoreGhost
    /// The index at which each request was committed.
    private(set) var requests: [RequestID: LogIndex] = [:]
    /// The initial configuration and all committed membership changes.
    private(set) var configurations: [IndexedConfiguration] = []
    /// The node elected in each term.
    private(set) var leaders: [Term: Int] = [:]
    /// The true time, which no node can see.
    var time = Instant.zero
    /// The current step number.
    var step: UInt64 = 0
    /// Direct access to the nodes' state.
    weak var source: (any NodeSource)?

    private var listeners: [[any SimulationEventListener]]

    /// Creates the observations for `count` nodes that have never run.
    init(count: Int, limits: Store.Limits = Store.Limits(), listeners: [any SimulationEventListener]) {
        nodes = (0..<count).map { NodeGhost(index: $0) }
        store = StoreGhost(limits: limits)
        self.listeners = Array(repeating: [], count: SimulationEventKinds.count)
        for listener in listeners {
            for kind in 0..<SimulationEventKinds.count
            where listener.eventKinds.rawValue >> UInt64(kind) & 1 == 1 {
                self.listeners[kind].append(listener)
            }
        }
    }

    /// Returns the node with this id, if any.
    func node(_ id: NodeID) -> NodeGhost? {
        let index = Int(id.rawValue) - 1
        return index >= 0 && index < nodes.count ? nodes[index] : nil
    }

    /// Sends an event to the listeners for its kind.
    func emit(_ kind: SimulationEventKinds, _ event: @autoclosure () -> SimulationEvent) throws(Violation) {
        let interested = listeners[kind.rawValue.trailingZeroBitCount]
        guard !interested.isEmpty else { return }
        let event = event()
        for listener in interested { try listener.handle(event, self) }
    }

    /// The committed entry at an index.
    func committed(_ index: LogIndex) -> EntryRegistry.RecordedEntry? {
        guard index > .zero, let term = committedLog.term(at: index) else { return nil }
        return entryRegistry.find(LogPosition(index: index, term: term))
    }

    /// Returns the committed configuration as of `index`, or nil if none is known.
    func members(at index: LogIndex) -> Configuration? {
        configurations.last { $0.index <= index }?.configuration
    }

    /// Returns the expected keyspace at `index`, or nil if that index is too old.
    func keyspace(at index: LogIndex) -> Keyspace? { store.keyspace(at: index, entry: committed) }

    /// Returns the expected digest at `index`, or nil if that index is too old.
    func digest(at index: LogIndex) -> UInt64? { store.digest(at: index, entry: committed) }
}

/// Fetches node state on demand that is too expensive to track continuously.
protocol NodeSource: AnyObject {
    /// Returns the node's keyspace, or nil if it has never run.
    func keyspace(of node: Int) -> Keyspace?
    /// Returns the node's view of its peers, if it is the leader.
    func peers(of node: Int) -> [PeerView]
    /// Returns when the node became leader, by its own clock, or nil if it is not the leader.
    func leadingSince(of node: Int) -> Instant?
    /// Returns the node's current configuration, or nil if it has never run.
    func configuration(of node: Int) -> Configuration?
    /// Returns the sizes of the node's queues.
    func queues(of node: Int) -> QueueSizes
    /// Returns the node's timers, or nil if it has never run.
    func timers(of node: Int) -> TimerQueue?
    /// Returns the node's disk and its restore settings.
    func machine(of node: Int) -> (disk: SimulatedDisk, settings: RestoreSettings)?
}

/// The sizes of a node's queues.
struct QueueSizes: Sendable {
    /// The length of the longest peer outbox.
    var outbox = 0
    /// The number of reads pending in Raft.
    var openReads = 0
    /// The largest number of appends in flight to one peer.
    var appendsInFlight = 0
    var openFiles = 0
    /// The node's configured limits.
    var options = Raft.Options(id: NodeID(1))
}

// MARK: - Turns

extension ClusterObservations {
    /// Records a node's state at the end of a turn (one iteration of its event loop).
    func recordState(_ node: NodeGhost, _ state: NodeState) {
        node.before = node.now
        node.now = state
        if !state.abstains, !state.hasLostTail { node.lost = nil }
    }

    /// Records a disk write that the node requested in its last event loop iteration.
    func recordPersist(_ node: NodeGhost, _ persist: Persist) throws(Violation) {
        var change = LogChange()
        var pending = PendingPersist(sequence: persist.sequence, hardState: persist.hardState)
        if let position = persist.resetTo {
            change.resetTo = position
            pending.resetTo = position
            // Look up the log's checksum at the reset position. If that position is not committed, use 0; the
            // snapshot invariants report that violation.
            pending.resetChain = committedLog.chain(at: position.index) ?? 0
            node.memory = LogGhost(after: position, chain: pending.resetChain)
            node.configurations.removeAll()
        }
        if let first = persist.entries.first {
            recordEntries(persist.entries, first, node, &change, &pending)
        }
        node.pending.append(pending)
        if persist.resetTo != nil || !persist.entries.isEmpty {
            try emit(.logged, .logged(node.index, change))
        }
    }

    private func recordEntries(
        _ entries: [Entry], _ first: Entry, _ node: NodeGhost, _ change: inout LogChange,
        _ pending: inout PendingPersist
    ) {
        change.first = first.index
        change.count = entries.count
        change.isContiguous =
            first.index > node.memory.base.index && first.index <= node.memory.lastIndex.next
        guard change.isContiguous else { return }
        defer { node.configurations += change.configurations }
        if first.index <= node.memory.lastIndex {
            change.truncated = (first.index, node.memory.last)
            change.truncatedMark = node.memory.mark(at: first.index)
            node.memory.truncate(from: first.index)
            change.removesMembers = node.configurations.contains { $0.index >= first.index }
            node.configurations.removeAll { $0.index >= first.index }
        }
        pending.first = first.index
        pending.marks.reserveCapacity(entries.count)
        var previous = node.memory.mark(at: first.index.previous)
        var index = first.index
        for entry in entries {
            guard let before = previous, entry.index == index else {
                change.isContiguous = false
                return
            }
            if entry.term < before.term { change.isAscending = false }
            if entry.kind == .configuration, let members = try? Configuration(decoding: entry.payload) {
                change.configurations.append(IndexedConfiguration(index: entry.index, configuration: members))
            }
            switch entryRegistry.record(entry, after: before, at: time) {
            case .mark(let mark):
                node.memory.append(mark)
                pending.marks.append(mark)
                previous = mark
            case .conflict(let text):
                change.conflict = text
                return
            }
            index = index.next
        }
    }

    /// Emits events for the node's state changes in one event loop iteration. Call `recordPersist` for that
    /// iteration's disk writes first.
    func recordTransitions(_ node: NodeGhost) throws(Violation) {
        let state = node.now
        if state.role == .leader, node.before.role != .leader || node.before.term != state.term {
            if leaders[state.term] == nil { leaders[state.term] = node.index }
            try emit(.elected, .elected(node.index))
        }
        if state.commit != node.before.commit {
            if state.commit > committedLog.lastIndex { try extendCommittedLog(node) }
            try emit(.committed, .committed(node.index))
        }
        if state.applied != node.before.applied { try emit(.applied, .applied(node.index)) }
        node.memory.forget(upTo: min(state.first.previous, state.applied))
    }

    /// Extends the committed log with the entries that this node was the first to commit.
    private func extendCommittedLog(_ node: NodeGhost) throws(Violation) {
        let from = committedLog.lastIndex.next
        while committedLog.lastIndex < node.now.commit {
            let index = committedLog.lastIndex.next
            // Stop if the node committed an entry that is not in its log. Another invariant reports that
            // violation.
            guard let mark = node.memory.mark(at: index),
                let known = entryRegistry.find(LogPosition(index: index, term: mark.term))
            else { break }
            committedLog.append(mark)
            store.apply(known, at: index)
            if known.kind == .configuration, let members = try? Configuration(decoding: known.payload) {
                configurations.append(IndexedConfiguration(index: index, configuration: members))
            }
            let request = store.applied[store.count - 1].request
            if request != .none, requests[request] == nil { requests[request] = index }
        }
        entryRegistry.forgetPayloads(upTo: store.forgettable)
        if committedLog.lastIndex >= from {
            try emit(.firstCommitted, .firstCommitted(node.index, from: from, upTo: committedLog.lastIndex))
        }
    }
}

// MARK: - Disks, starts and crashes

extension ClusterObservations {
    /// Records that all disk writes up to number `sequence` are durable, before the node is notified.
    func recordDurable(_ node: NodeGhost, upTo sequence: UInt64) throws(Violation) {
        var done = 0
        while done < node.pending.count, node.pending[done].sequence <= sequence {
            node.pending[done].apply(to: &node.disk.log)
            if let state = node.pending[done].hardState {
                node.disk.record(state.term, state.vote, state.commit)
            }
            done += 1
        }
        node.pending.removeFirst(done)
        if done > 0 { try emit(.durable, .durable(node.index)) }
    }

    /// Records that the node's process has exited.
    func recordDeath(_ node: NodeGhost, _ death: ExitCause) throws(Violation) {
        node.isAlive = false
        node.isPaused = false
        try emit(.died, .died(node.index, death))
    }

    /// Records a node's start. `log` is the log recovered from disk, or nil if it has entries that were never
    /// written. Listeners of the start event still see the previous process's `node.disk` and `node.pending`.
    func recordStart(_ node: NodeGhost, _ state: NodeState, log: LogGhost?) throws(Violation) {
        node.isAlive = true
        node.isPaused = false
        node.isRemoved = false
        node.incarnation += 1
        node.before = node.now
        node.now = state
        node.hasUnknownEntries = log == nil
        if configurations.isEmpty, state.configurationIndex == .zero,
            let members = source?.configuration(of: node.index)
        {
            configurations = [IndexedConfiguration(index: .zero, configuration: members)]
        }
        let log = log ?? LogGhost()
        node.memory = log
        node.configurations.removeAll()
        if state.commit > committedLog.lastIndex { try extendCommittedLog(node) }
        let hasLostData = node.hasSilentDiskFault && !node.disk.isRecovered(in: state, log)
        try emit(.started, .started(node.index))
        node.pending.removeAll()
        if hasLostData {
            node.lost = state.abstains ? node.lost ?? node.disk : nil
            node.hasLostState = true
        }
        node.disk.record(state.term, state.vote, state.commit)
        node.disk.log = log
        // Forget checkpoints newer than the recovered one, because they must have been damaged. Add the
        // recovered one if it is missing: it may have become durable just before the crash.
        node.disk.checkpoints.removeAll { $0.index > state.checkpoint }
        if state.checkpoint > node.disk.checkpointed {
            let term = committedLog.term(at: state.checkpoint) ?? .zero
            node.disk.record(checkpoint: LogPosition(index: state.checkpoint, term: term))
        }
    }

    /// Reconstructs a recovered log from the terms of its entries. Returns nil if any entry was never
    /// created.
    func recoveredLog(
        base: LogPosition, upTo last: LogIndex, term: (LogIndex) -> Term?
    ) -> LogGhost? {
        guard let chain = base.index == .zero ? LogGhost.origin : committedLog.chain(at: base.index) else {
            return nil
        }
        var log = LogGhost(after: base, chain: chain)
        while log.lastIndex < last {
            let index = log.lastIndex.next
            guard let found = term(index),
                let mark = entryRegistry.recoveredMark(
                    LogPosition(index: index, term: found), after: log.last.term)
            else { return nil }
            log.append(mark)
        }
        return log
    }
}

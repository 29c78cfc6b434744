// A scripted cluster, which lets tests violate each invariant deliberately.

import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import Testing

@testable import Simulator

/// Nodes whose state the test sets.
final class ScriptedNodes: NodeSource {
    var keyspaces: [Int: Keyspace] = [:]
    var peers: [Int: [PeerView]] = [:]
    var configurations: [Int: Configuration] = [:]
    var queues: [Int: QueueSizes] = [:]
    var leadingSince: Instant?
    var machines: [Int: (disk: SimulatedDisk, settings: RestoreSettings)] = [:]
    var members: Configuration

    init(count: Int) { members = Configuration(voters: (1...UInt64(count)).map { NodeID($0) }) }

    func keyspace(of node: Int) -> Keyspace? { keyspaces[node] }
    func peers(of node: Int) -> [PeerView] { peers[node] ?? [] }
    func configuration(of node: Int) -> Configuration? { configurations[node] ?? members }
    func leadingSince(of node: Int) -> Instant? { leadingSince }
    func queues(of node: Int) -> QueueSizes { queues[node] ?? QueueSizes() }
    var timers: TimerQueue?
    func timers(of node: Int) -> TimerQueue? { timers }
    func machine(of node: Int) -> (disk: SimulatedDisk, settings: RestoreSettings)? { machines[node] }
}

/// Cluster observations that a test drives.
final class Scene {
    let source: ScriptedNodes
    let observations: ClusterObservations
    private var sequence: UInt64 = 0

    init(_ invariants: any SimulationEventListener..., count: Int = 3) throws {
        source = ScriptedNodes(count: count)
        observations = ClusterObservations(count: count, listeners: invariants)
        observations.source = source
        for node in observations.nodes { try observations.recordStart(node, NodeState(), log: LogGhost()) }
    }

    func node(_ index: Int) -> NodeGhost { observations.nodes[index] }

    /// Plays one turn of a node: its inputs, persists, resulting state and outputs.
    func turn(
        _ index: Int, inputs: [SimulationEvent] = [], term: UInt64? = nil, vote: UInt64? = nil,
        resetTo: LogPosition? = nil,
        entries: [Entry] = [], outputs: [SimulationEvent] = [], _ change: (inout NodeState) -> Void = { _ in }
    ) throws {
        let node = node(index)
        for event in inputs { try tell(event) }
        var state = node.now
        if let term {
            state.term = Term(term)
            state.vote = vote.map { NodeID($0) }
        }
        if let resetTo {
            state.last = resetTo
            (state.first, state.snapshot, state.commit) = (resetTo.index.next, resetTo.index, resetTo.index)
        }
        if let last = entries.last { state.last = LogPosition(index: last.index, term: last.term) }
        change(&state)
        observations.recordState(node, state)
        if term != nil || resetTo != nil || !entries.isEmpty {
            sequence += 1
            let hardState = term.map { HardState(term: Term($0), vote: state.vote, commit: state.commit) }
            try observations.recordPersist(
                node,
                Persist(sequence: sequence, hardState: hardState, resetTo: resetTo, entries: entries))
        }
        try observations.recordTransitions(node)
        for event in outputs { try tell(event) }
        try observations.emit(.turnEnded, .turnEnded(index))
    }

    /// Makes all of a node's pending persists durable.
    func sync(_ index: Int) throws { try observations.recordDurable(node(index), upTo: sequence) }

    /// Elects a node unanimously and appends its no-op entry.
    func elect(_ index: Int, term: UInt64) throws {
        for node in observations.nodes.indices {
            try turn(node, inputs: hearsRequest(node, index, term), term: term, vote: UInt64(index) + 1) {
                $0.role = node == index ? .candidate : .follower
            }
            try sync(node)
        }
        try turn(index, entries: [entry(node(index).now.last.index.rawValue + 1, term)]) { $0.role = .leader }
    }

    private func hearsRequest(_ node: Int, _ candidate: Int, _ term: UInt64) -> [SimulationEvent] {
        guard node != candidate else { return [] }
        return [
            .received(
                node,
                message(
                    candidate, node, term,
                    .voteRequest(
                        VoteRequest(
                            last: self.node(candidate).now.last, isPreVote: false, isTransfer: false))))
        ]
    }

    /// Makes entries durable, committed and applied on all nodes, starting with the leader.
    func commit(_ entries: [Entry], by leader: Int) throws {
        guard let last = entries.last else { return }
        for node in observations.nodes.indices {
            if self.node(node).now.last.index < last.index {
                let missing = entries.filter { $0.index > self.node(node).now.last.index }
                try turn(node, entries: missing)
            }
            try sync(node)
        }
        let order = [leader] + observations.nodes.indices.filter { $0 != leader }
        for node in order {
            try turn(node) { $0.commit = last.index }
            guard let state = observations.store.state(at: last.index) else { return }
            source.keyspaces[node] = observations.store.keyspace
            try turn(node) { (new: inout NodeState) in
                (new.applied, new.state) = (last.index, state)
            }
        }
    }

    func tell(_ event: SimulationEvent) throws { try observations.emit(event.kind, event) }
}

extension SimulationEvent {
    /// The kind under which the event is delivered.
    var kind: SimulationEventKinds {
        switch self {
        case .started: .started
        case .refusedToStart: .refusedToStart
        case .died: .died
        case .removed: .removed
        case .stalled: .stalled
        case .receivedBatch: .receivedBatch
        case .received(_, let message): .received(message.body)
        case .receivedPeerMessage: .receivedPeerMessage
        case .event: .event
        case .logged: .logged
        case .elected: .elected
        case .firstCommitted: .firstCommitted
        case .committed: .committed
        case .applied: .applied
        case .sent(_, let message): .sent(message.body)
        case .sentPeerMessage: .sentPeerMessage
        case .client: .client
        case .effect: .effect
        case .turnEnded: .turnEnded
        case .disk: .disk
        case .durable: .durable
        case .checkpoints: .checkpoints
        case .invoked: .invoked
        case .returned: .returned
        case .transit: .transit
        case .fault: .fault
        case .phase: .phase
        case .tick: .tick
        case .ended: .ended
        }
    }
}

// MARK: - Messages and entries

func message(_ from: Int, _ to: Int, _ term: UInt64, _ body: Message.Body) -> Message {
    Message(from: NodeID(UInt64(from) + 1), to: NodeID(UInt64(to) + 1), term: Term(term), body: body)
}

func position(_ index: UInt64, _ term: UInt64) -> LogPosition {
    LogPosition(index: LogIndex(index), term: Term(term))
}

/// Returns a no-op entry.
func entry(_ index: UInt64, _ term: UInt64) -> Entry {
    Entry(index: LogIndex(index), term: Term(term), kind: .noop, payload: [])
}

/// Returns a put entry with the given request id.
func put(_ index: UInt64, _ term: UInt64, request: UInt64, key: String = "a", value: String = "1") -> Entry {
    let operation = Operation.put(
        key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false)
    return command(index, term, request: request, operation)
}

func command(_ index: UInt64, _ term: UInt64, request: UInt64, _ operation: Store.Operation) -> Entry {
    let command = Command(
        requestID: RequestID(high: 0, low: request), time: WallTime(milliseconds: 1), operation: operation)
    return Entry(index: LogIndex(index), term: Term(term), kind: .command, payload: command.encode())
}

/// Expects `body` to violate the named invariant.
func expectViolation(
    _ name: String, sourceLocation: SourceLocation = #_sourceLocation, _ body: () throws -> Void
) {
    let violation = #expect(throws: Violation.self, sourceLocation: sourceLocation) { try body() }
    #expect(violation?.invariant == name, "\(violation?.details ?? "")", sourceLocation: sourceLocation)
}

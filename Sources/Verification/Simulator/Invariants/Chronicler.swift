// Converts simulation steps into events for the invariants.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import Wire

/// Checks all invariants during a simulation, and counts coverage marks.
public final class Chronicler: Observer {
    /// The number of times that each coverage mark was reached in this run.
    public var marks: MarkCounts { book.counts }

    private let book = MarkBook()
    private let listeners: [any FactListener]
    private var chronicle: Chronicle?
    private var source: SimulatedSource?
    /// The last duplicate count of each link, by node and peer.
    private var duplicates: [UInt64] = []

    /// Creates an observer for one run.
    ///
    /// - Parameters:
    ///   - seed: The seed for sampled checks.
    ///   - checks: Whether to check invariants.
    ///   - counts: Whether to count coverage marks.
    public init(seed: UInt64, checks: Bool = true, counts: Bool = true) {
        var listeners: [any FactListener] = checks ? allInvariants(seed: seed) : []
        if counts { listeners += allMarks(book) }
        self.listeners = listeners
    }

    /// Checks all invariants except those in `names`; see ``standardInvariants``.
    public init(seed: UInt64, without names: Set<String>) {
        listeners = allInvariants(seed: seed).filter { !names.contains(type(of: $0).name) }
    }

    /// Converts the step into events and checks them.
    public func observe(_ step: borrowing Step, in simulation: Simulation) throws(Violation) {
        let chronicle = self.chronicle ?? begin(simulation)
        chronicle.time = step.time
        chronicle.step = step.number
        try take(step.what, chronicle, simulation)
        if step.number % 64 == 0 { try chronicle.tell(.tick, .tick) }
    }

    /// Runs the final checks.
    public func end(_ simulation: Simulation) throws(Violation) {
        guard let chronicle else { return }
        try chronicle.tell(.ended, .ended)
    }

    private func begin(_ simulation: Simulation) -> Chronicle {
        let count = simulation.nodes.count
        let limits = simulation.nodes.first?.settings.storeLimits ?? Store.Limits()
        let chronicle = Chronicle(count: count, limits: limits, listeners: listeners)
        let source = SimulatedSource(simulation)
        chronicle.source = source
        self.source = source
        self.chronicle = chronicle
        duplicates = [UInt64](repeating: 0, count: count * count)
        return chronicle
    }

    private func take(_ what: Step.What, _ chronicle: Chronicle, _ simulation: Simulation) throws(Violation) {
        switch what {
        case .turn(let turn):
            // A disk may have been damaged since its node last used it.
            for node in chronicle.nodes { node.isInjured = simulation.nodes[node.index].isInjured }
            for node in chronicle.nodes { node.hasDiverged = simulation.nodes[node.index].hasDiverged }
            try take(turn, chronicle, simulation)
        case .logTurn(let turn):
            let node = chronicle.nodes[turn.node]
            node.isInjured = simulation.nodes[turn.node].isInjured
            try chronicle.tell(.disk, .disk(turn.node, turn))
            for case .persisted(let sequence, _) in turn.reports {
                try chronicle.becomesDurable(node, upTo: sequence)
            }
        case .checkpointTurn(let turn):
            let node = chronicle.nodes[turn.node]
            for report in turn.reports {
                switch report {
                case .written(let reference, _, _, _), .snapshotLoaded(_, let reference),
                    .snapshotStored(let reference):
                    node.disk.note(checkpoint: reference.position)
                case .failed, .part, .damaged, .snapshotFailed: break
                }
            }
            try chronicle.tell(.checkpoints, .checkpoints(turn.node, turn))
        case .started(let node): try starts(chronicle.nodes[node], chronicle, simulation)
        case .died(let node, let death):
            chronicle.nodes[node].isInjured = simulation.nodes[node].isInjured
            try chronicle.dies(chronicle.nodes[node], death)
        default: try takeRest(what, chronicle, simulation)
        }
    }

    private func takeRest(
        _ what: Step.What, _ chronicle: Chronicle, _ simulation: Simulation
    ) throws(Violation) {
        switch what {
        case .refusedToStart(let node, let reason):
            try chronicle.tell(.refusedToStart, .refusedToStart(node, reason: reason))
        case .removed(let node, _):
            chronicle.nodes[node].isRemoved = true
            try chronicle.tell(.removed, .removed(node))
        case .paused(let node):
            chronicle.nodes[node].isPaused = true
            try chronicle.tell(.stalled, .stalled(node, isPaused: true))
        case .resumed(let node):
            chronicle.nodes[node].isPaused = false
            try chronicle.tell(.stalled, .stalled(node, isPaused: false))
        case .invoked(let number): try chronicle.tell(.invoked, .invoked(simulation.operations[number]))
        case .returned(let number): try chronicle.tell(.returned, .returned(simulation.operations[number]))
        case .lost(let transit): try chronicle.tell(.transit, .transit(transit, .lost))
        case .duplicated(let transit): try chronicle.tell(.transit, .transit(transit, .duplicated))
        case .timedOut(let transit): try chronicle.tell(.transit, .transit(transit, .timedOut))
        case .broke(let transit): try chronicle.tell(.transit, .transit(transit, .broken))
        case .fault(let place, let begins):
            try chronicle.tell(.fault, .fault(simulation.plan.faults[place].action, begins: begins))
        case .phase(let phase): try chronicle.tell(.phase, .phase(phase))
        case .started, .died, .turn, .logTurn, .checkpointTurn: break
        }
    }

    private func starts(
        _ node: NodeGhost, _ chronicle: Chronicle, _ simulation: Simulation
    ) throws(Violation) {
        let simulated = simulation.nodes[node.index]
        guard let state = simulated.look({ NodeState(of: $0) }), let raft = simulated.core?.replica.raft
        else {
            return
        }
        node.isInjured = simulated.isInjured
        for peer in chronicle.nodes.indices { duplicates[node.index * chronicle.nodes.count + peer] = 0 }
        let first = raft.firstIndex.previous
        let base = LogPosition(index: first, term: raft.term(at: first) ?? .zero)
        let log = chronicle.recall(base: base, upTo: raft.lastIndex) { raft.term(at: $0) }
        try chronicle.starts(node, state, log: log)
    }
}

// MARK: - Turns

extension Chronicler {
    private func take(_ turn: Turn, _ chronicle: Chronicle, _ simulation: Simulation) throws(Violation) {
        let node = chronicle.nodes[turn.node]
        node.clock = turn.now
        node.clockLife = node.life
        node.wall = turn.wall
        for place in turn.events.indices {
            try take(turn.events[place], turn, node, chronicle, simulation)
        }
        chronicle.enters(node, simulation.nodes[turn.node].look { NodeState(of: $0) } ?? node.now)
        for place in turn.effects.indices {
            if case .log(.persist(let persist)) = turn.effects[place] {
                try chronicle.persists(node, persist)
            }
        }
        try chronicle.becomes(node)
        for place in turn.effects.indices { try take(turn.effects[place], node, chronicle) }
        try chronicle.tell(.turned, .turned(turn.node))
    }

    private func take(
        _ event: NodeEvent, _ turn: Turn, _ node: NodeGhost, _ chronicle: Chronicle, _ simulation: Simulation
    ) throws(Violation) {
        switch event {
        case .peerRequest(_, let envelope, _):
            try take(envelope, isAnswer: false, turn, node, chronicle, simulation)
        case .peerAnswered(_, _, let envelope?):
            try take(envelope, isAnswer: true, turn, node, chronicle, simulation)
        default: try chronicle.tell(.event, .event(node.index, event))
        }
    }

    private func take(
        _ envelope: Envelope, isAnswer: Bool, _ turn: Turn, _ node: NodeGhost, _ chronicle: Chronicle,
        _ simulation: Simulation
    ) throws(Violation) {
        // Messages from another cluster must have no effect, so they produce no events.
        guard envelope.cluster == Simulation.cluster else { return }
        let isRepeated = isRepeated(envelope, turn, simulation)
        try chronicle.tell(
            .heard, .heard(node.index, envelope, isAnswer: isAnswer, isRepeated: isRepeated))
        guard !isRepeated else { return }
        for message in envelope.messages {
            if case .consensus(let message) = message {
                try chronicle.tell(.received(message.body), .received(node.index, message))
            } else {
                try chronicle.tell(.told, .told(node.index, message))
            }
        }
    }

    /// Returns whether the node dropped the batch as a duplicate, according to its link's counter. If a
    /// duplicate and a new batch arrive from one peer in the same turn, both are treated as new.
    private func isRepeated(_ envelope: Envelope, _ turn: Turn, _ simulation: Simulation) -> Bool {
        let peer = Int(envelope.from.rawValue) - 1
        guard peer >= 0, peer < simulation.nodes.count, peer != turn.node else { return false }
        let count = simulation.nodes[turn.node].look { node in
            node.linkPlace(envelope.from).map { node.links[$0].duplicates } ?? 0
        }
        let place = turn.node * simulation.nodes.count + peer
        guard let count, count > duplicates[place] else {
            // The link may have been recreated.
            duplicates[place] = count ?? 0
            return false
        }
        let rise = count - duplicates[place]
        var batches: UInt64 = 0
        for event in turn.events {
            switch event {
            case .peerRequest(_, let other, _) where other.from == envelope.from: batches += 1
            case .peerAnswered(_, _, let other?) where other.from == envelope.from: batches += 1
            default: break
            }
        }
        guard rise >= batches else {
            duplicates[place] = count
            return false
        }
        duplicates[place] += 1
        return true
    }

    private func take(_ effect: NodeEffect, _ node: NodeGhost, _ chronicle: Chronicle) throws(Violation) {
        switch effect {
        case .post(let envelope), .answer(_, let envelope, _):
            for message in envelope.messages {
                if case .consensus(let message) = message {
                    try chronicle.tell(.sent(message.body), .sent(node.index, message))
                } else {
                    try chronicle.tell(.tells, .tells(node.index, message, to: envelope.to))
                }
            }
        case .log(.persist): break
        case .client(let effect): try chronicle.tell(.client, .client(node.index, effect))
        case .log, .checkpoint, .fetch, .cancelFetch, .consistency:
            try chronicle.tell(.asks, .asks(node.index, effect))
        }
    }
}

/// Reads state directly from the simulated nodes.
final class SimulatedSource: NodeSource {
    private unowned let simulation: Simulation

    init(_ simulation: Simulation) { self.simulation = simulation }

    func keyspace(of node: Int) -> Keyspace? { simulation.nodes[node].core?.replica.keyspace }
    func peers(of node: Int) -> [PeerView] { simulation.nodes[node].core?.replica.raft.peers ?? [] }
    func leadingSince(of node: Int) -> Instant? { simulation.nodes[node].core?.replica.raft.leadingSince }
    func configuration(of node: Int) -> Configuration? {
        simulation.nodes[node].core?.replica.raft.configuration
    }

    func timers(of node: Int) -> TimerQueue? { simulation.nodes[node].core?.replica.timers }

    func machine(of node: Int) -> (disk: SimulatedDisk, settings: RestoreSettings)? {
        (simulation.nodes[node].disk, simulation.nodes[node].settings)
    }

    func queues(of node: Int) -> QueueSizes {
        let node = simulation.nodes[node]
        var sizes = QueueSizes()
        sizes.options = node.settings.options
        sizes.openFiles = node.disk.openFiles
        _ = node.look { core in
            sizes.outbox = core.links.reduce(0) { max($0, $1.outbox.count) }
            sizes.openReads = core.replica.raft.openReads
            sizes.appendsInFlight = core.replica.raft.peers.reduce(0) { max($0, $1.appendsInFlight) }
        }
        return sizes
    }
}

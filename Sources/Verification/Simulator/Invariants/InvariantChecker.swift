// Converts simulation steps into events for the invariants.

import Consensus
import DiskSimulator
import Primitives
import Replication
import Store

/// Checks all invariants during a simulation, and counts coverage marks (noteworthy situations that a run
/// reached).
public final class InvariantChecker: Observer {
    /// The number of times that each coverage mark was reached in this run.
    public var marks: CoverageTotals { coverage.counts }

    private let coverage = CoverageCounts()
    private let listeners: [any SimulationEventListener]
    private var observations: ClusterObservations?
    private var source: SimulatedSource?
    /// The last seen count of duplicate message batches on each peer connection, by node and peer.
    private var duplicates: [UInt64] = []

    /// Creates an observer for one run.
    ///
    /// - Parameters:
    ///   - seed: The seed for sampled checks.
    ///   - checks: Whether to check invariants.
    ///   - counts: Whether to count coverage marks.
    public init(seed: UInt64, checks: Bool = true, counts: Bool = true) {
        var listeners: [any SimulationEventListener] = checks ? allInvariants(seed: seed) : []
        if counts { listeners += allCoverageListeners(coverage) }
        self.listeners = listeners
    }

    /// Checks all invariants except those in `names`; see ``standardInvariants``.
    public init(seed: UInt64, without names: Set<String>) {
        listeners = allInvariants(seed: seed).filter { !names.contains(type(of: $0).name) }
    }

    /// Converts the step into events and checks them.
    public func observe(_ step: borrowing Step, in simulation: Simulation) throws(Violation) {
        let observations = self.observations ?? begin(simulation)
        observations.time = step.time
        observations.step = step.number
        try handle(step.payload, observations, simulation)
        if step.number % 64 == 0 { try observations.emit(.tick, .tick) }
    }

    /// Runs the final checks.
    public func end(_ simulation: Simulation) throws(Violation) {
        guard let observations else { return }
        try observations.emit(.ended, .ended)
    }

    private func begin(_ simulation: Simulation) -> ClusterObservations {
        let count = simulation.nodes.count
        let limits = simulation.nodes.first?.settings.storeLimits ?? Store.Limits()
        let observations = ClusterObservations(count: count, limits: limits, listeners: listeners)
        let source = SimulatedSource(simulation)
        observations.source = source
        self.source = source
        self.observations = observations
        duplicates = [UInt64](repeating: 0, count: count * count)
        return observations
    }

    private func handle(_ what: Step.Payload, _ observations: ClusterObservations, _ simulation: Simulation)
        throws(Violation)
    {
        switch what {
        case .turn(let turn):
            // Refresh every node's fault flag, because a disk may have been damaged since its node last used
            // it.
            for node in observations.nodes {
                node.hasSilentDiskFault = simulation.nodes[node.index].hasDiskDamage
            }
            for node in observations.nodes { node.hasDiverged = simulation.nodes[node.index].hasDiverged }
            try handle(turn, observations, simulation)
        case .logTurn(let turn):
            let node = observations.nodes[turn.node]
            node.hasSilentDiskFault = simulation.nodes[turn.node].hasDiskDamage
            try observations.emit(.disk, .disk(turn.node, turn))
            for case .persisted(let sequence, _) in turn.reports {
                try observations.recordDurable(node, upTo: sequence)
            }
        case .checkpointTurn(let turn):
            let node = observations.nodes[turn.node]
            for report in turn.reports {
                switch report {
                case .written(let reference, _, _, _), .snapshotLoaded(_, let reference),
                    .snapshotStored(let reference):
                    node.disk.record(checkpoint: reference.position)
                case .failed, .part, .damaged, .snapshotFailed: break
                }
            }
            try observations.emit(.checkpoints, .checkpoints(turn.node, turn))
        case .started(let node): try handleStart(observations.nodes[node], observations, simulation)
        case .died(let node, let death):
            observations.nodes[node].hasSilentDiskFault = simulation.nodes[node].hasDiskDamage
            try observations.recordDeath(observations.nodes[node], death)
        default: try handleOther(what, observations, simulation)
        }
    }

    private func handleOther(
        _ what: Step.Payload, _ observations: ClusterObservations, _ simulation: Simulation
    ) throws(Violation) {
        switch what {
        case .failedToStart(let node, let reason):
            try observations.emit(.refusedToStart, .refusedToStart(node, reason: reason))
        case .removed(let node, _):
            observations.nodes[node].isRemoved = true
            try observations.emit(.removed, .removed(node))
        case .paused(let node):
            observations.nodes[node].isPaused = true
            try observations.emit(.stalled, .stalled(node, isPaused: true))
        case .resumed(let node):
            observations.nodes[node].isPaused = false
            try observations.emit(.stalled, .stalled(node, isPaused: false))
        case .invoked(let number): try observations.emit(.invoked, .invoked(simulation.operations[number]))
        case .returned(let number): try observations.emit(.returned, .returned(simulation.operations[number]))
        case .lost(let transit): try observations.emit(.transit, .transit(transit, .lost))
        case .duplicated(let transit): try observations.emit(.transit, .transit(transit, .duplicated))
        case .timedOut(let transit): try observations.emit(.transit, .transit(transit, .timedOut))
        case .broke(let transit): try observations.emit(.transit, .transit(transit, .broken))
        case .fault(let index, let begins):
            try observations.emit(.fault, .fault(simulation.plan.faults[index].action, begins: begins))
        case .phase(let phase): try observations.emit(.phase, .phase(phase))
        case .started, .died, .turn, .logTurn, .checkpointTurn: break
        }
    }

    private func handleStart(
        _ node: NodeGhost, _ observations: ClusterObservations, _ simulation: Simulation
    ) throws(Violation) {
        let simulated = simulation.nodes[node.index]
        guard let state = simulated.withCore({ NodeState(of: $0) }), let raft = simulated.core?.replica.raft
        else {
            return
        }
        node.hasSilentDiskFault = simulated.hasDiskDamage
        for peer in observations.nodes.indices {
            duplicates[node.index * observations.nodes.count + peer] = 0
        }
        let first = raft.firstIndex.previous
        let base = LogPosition(index: first, term: raft.term(at: first) ?? .zero)
        let log = observations.recoveredLog(base: base, upTo: raft.lastIndex) { raft.term(at: $0) }
        try observations.recordStart(node, state, log: log)
    }
}

// MARK: - Turns

extension InvariantChecker {
    private func handle(_ turn: Turn, _ observations: ClusterObservations, _ simulation: Simulation)
        throws(Violation)
    {
        let node = observations.nodes[turn.node]
        node.clock = turn.now
        node.clockIncarnation = node.incarnation
        node.wall = turn.wall
        for index in turn.events.indices {
            try handle(turn.events[index], turn, node, observations, simulation)
        }
        observations.recordState(node, simulation.nodes[turn.node].withCore { NodeState(of: $0) } ?? node.now)
        for index in turn.effects.indices {
            if case .log(.persist(let persist)) = turn.effects[index] {
                try observations.recordPersist(node, persist)
            }
        }
        try observations.recordTransitions(node)
        for index in turn.effects.indices { try handle(turn.effects[index], node, observations) }
        try observations.emit(.turnEnded, .turnEnded(turn.node))
    }

    private func handle(
        _ event: NodeEvent, _ turn: Turn, _ node: NodeGhost, _ observations: ClusterObservations,
        _ simulation: Simulation
    ) throws(Violation) {
        switch event {
        case .peerRequest(_, let envelope):
            try handle(envelope, isResponse: false, turn, node, observations, simulation)
        case .peerResponded(_, _, let envelope?):
            try handle(envelope, isResponse: true, turn, node, observations, simulation)
        default: try observations.emit(.event, .event(node.index, event))
        }
    }

    private func handle(
        _ envelope: Envelope, isResponse: Bool, _ turn: Turn, _ node: NodeGhost,
        _ observations: ClusterObservations,
        _ simulation: Simulation
    ) throws(Violation) {
        // Messages from another cluster must have no effect, so they produce no events.
        guard envelope.cluster == Simulation.cluster else { return }
        let isDuplicate = isDuplicate(envelope, turn, simulation)
        try observations.emit(
            .receivedBatch,
            .receivedBatch(node.index, envelope, isResponse: isResponse, isDuplicate: isDuplicate))
        guard !isDuplicate else { return }
        for message in envelope.messages {
            if case .consensus(let message) = message {
                try observations.emit(.received(message.body), .received(node.index, message))
            } else {
                try observations.emit(.receivedPeerMessage, .receivedPeerMessage(node.index, message))
            }
        }
    }

    /// Returns whether the node dropped this batch of peer messages as a duplicate, judging by its duplicate
    /// counter for that peer. If a duplicate and a new batch arrive from one peer in the same event loop
    /// iteration, both count as new.
    private func isDuplicate(_ envelope: Envelope, _ turn: Turn, _ simulation: Simulation) -> Bool {
        let peer = Int(envelope.from.rawValue) - 1
        guard peer >= 0, peer < simulation.nodes.count, peer != turn.node else { return false }
        let count = simulation.nodes[turn.node].withCore { node in
            node.linkIndex(envelope.from).map { node.links[$0].duplicates } ?? 0
        }
        let index = turn.node * simulation.nodes.count + peer
        guard let count, count > duplicates[index] else {
            // Store the current count even if it is lower: the counter resets when the node recreates its
            // connection state for this peer.
            duplicates[index] = count ?? 0
            return false
        }
        let rise = count - duplicates[index]
        var batches: UInt64 = 0
        for event in turn.events {
            switch event {
            case .peerRequest(_, let other) where other.from == envelope.from: batches += 1
            case .peerResponded(_, _, let other?) where other.from == envelope.from: batches += 1
            default: break
            }
        }
        guard rise >= batches else {
            duplicates[index] = count
            return false
        }
        duplicates[index] += 1
        return true
    }

    private func handle(_ effect: NodeEffect, _ node: NodeGhost, _ observations: ClusterObservations)
        throws(Violation)
    {
        switch effect {
        case .post(let envelope), .respond(_, let envelope):
            for message in envelope.messages {
                if case .consensus(let message) = message {
                    try observations.emit(.sent(message.body), .sent(node.index, message))
                } else {
                    try observations.emit(
                        .sentPeerMessage, .sentPeerMessage(node.index, message, to: envelope.to))
                }
            }
        case .log(.persist): break
        case .client(let effect): try observations.emit(.client, .client(node.index, effect))
        case .log, .checkpoint, .fetch, .cancelFetch, .consistency:
            try observations.emit(.effect, .effect(node.index, effect))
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
        _ = node.withCore { core in
            sizes.outbox = core.links.reduce(0) { max($0, $1.outbox.count) }
            sizes.openReads = core.replica.raft.pendingReads
            sizes.appendsInFlight = core.replica.raft.peers.reduce(0) { max($0, $1.appendsInFlight) }
        }
        return sizes
    }
}

import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let writes: [CoverageMark: String] = [
        .writeForwarded: "write forwarded to the leader",
        .writeResent: "write forwarded or proposed again after a leader change",
        .writeResentSameTerm: "write forwarded again in the same term because the first attempt was lost",
        .forwardRefusedDeposed: "forwarded write rejected by a node that is not the leader of that term",
        .forwardRefusedOverloaded: "forwarded write rejected by a leader with too much uncommitted data",
        .forwardRefusedStorage: "forwarded write rejected by a leader low on disk space",
        .forwardUndelivered: "forwarded write definitely did not reach the leader",
        .forwardUncertain: "forwarded write may or may not have reached the leader",
        .forwardRepeatedDropped: "duplicate batch of peer messages dropped that contained forwarded writes",
        .batchRepeatedDropped: "duplicate batch of peer messages dropped",
        .batchOfFormerLife:
            "messages that a peer sent before its restart arrived after messages that it sent since",
        .batchOutOfOrder: "batch of peer messages arrived out of order",
        .writeRefusedNoLeader: "write rejected: no leader found in time",
        .writeRefusedNotLeader: "write rejected: not the leader, and forwarding is disabled",
        .writeRefusedOverloaded: "write rejected: too many pending writes",
        .writeRefusedStorage: "write rejected: the disk is full",
        .writeUnknown: "write ended with an unknown outcome",
        .unknownApplied: "write with unknown outcome took effect",
        .unknownNotApplied: "write with unknown outcome never took effect",
        .unknownAppliedLate: "write took effect after its client had given up",
        .answerLost: "response to a write did not reach its client",
        .answeredByAnotherTerm: "write committed in a later term than it was sent in",
        .answeredAfterRestartOfLeader:
            "write completed although the leader that first received it had crashed",
        .guardFailed: "conditional write rejected by the store",
        .rangeDeleted: "several keys deleted by one command",
        .batchPartlyExists: "create-only batch write in which some keys already existed",
        .incrementRefused: "increment rejected by the store",
        .historyCompacted: "revision history compacted",
        .historyCompactedByCommand: "revision history compacted by a client's command",
        .commitTimeHeld:
            """
        command had an earlier timestamp than the previous command, so the store's clock did not advance
        """,
    ]
}

/// Counts coverage marks for writes, from the client to the log and back.
final class WriteCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .receivedBatch, .receivedPeerMessage, .sentPeerMessage, .event, .client, .firstCommitted, .returned,
        .ended, .elected, .died,
    ]
    private let coverage: CoverageCounts
    /// The term in which each request was last sent.
    private var sent: [RequestID: Term] = [:]
    private var unknown: [RequestID] = []
    private var unknownSet: Set<RequestID> = []
    private var incarnations: [Int: [NodeID: [UInt64]]] = [:]
    private var batches: [Int: [NodeID: (incarnation: UInt64, batch: UInt64)]] = [:]

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) {
        switch event {
        case .receivedBatch(let nodeIndex, let envelope, _, let isRepeated):
            recordBatch(envelope, isRepeated, nodeIndex)
        case .sentPeerMessage(let nodeIndex, .forward(let forward), _):
            for request in forward.requests { recordSent(request, forward.term, nodeIndex) }
            coverage.hit(.writeForwarded)
        case .sentPeerMessage(_, .forwardRejected(let rejection), _):
            switch rejection.reason {
            case .notLeader: coverage.hit(.forwardRefusedDeposed)
            case .overloaded: coverage.hit(.forwardRefusedOverloaded)
            case .storageFull: coverage.hit(.forwardRefusedStorage)
            }
        case .event(let nodeIndex, .peerFailed(_, _, let reached)):
            guard observations.nodes[nodeIndex].now.role != .leader else { return }
            coverage.hit(reached ? .forwardUncertain : .forwardUndelivered)
        case .client(let nodeIndex, let effect):
            recordClientEffect(effect, observations.nodes[nodeIndex], observations)
        case .firstCommitted(_, let from, let upTo): recordNewlyCommitted(from, upTo, observations)
        case .returned(let operation): recordReturned(operation, observations)
        case .ended: end(observations)
        default: break
        }
    }

    private func recordSent(_ request: RequestID, _ term: Term, _ node: Int) {
        guard let old = sent.updateValue(term, forKey: request) else { return }
        coverage.hit(old == term ? .writeResentSameTerm : .writeResent)
    }

    private func recordBatch(_ envelope: Envelope, _ isRepeated: Bool, _ nodeIndex: Int) {
        if isRepeated {
            coverage.hit(.batchRepeatedDropped)
            let hasWrites = envelope.messages.contains { if case .forward = $0 { true } else { false } }
            coverage.hit(.forwardRepeatedDropped, if: hasWrites)
        }
        let last = batches[nodeIndex]?[envelope.from]
        if let last, last.incarnation == envelope.incarnation {
            if envelope.batch < last.batch { return coverage.hit(.batchOutOfOrder, if: !isRepeated) }
        } else {
            var known = incarnations[nodeIndex]?[envelope.from] ?? []
            if known.contains(envelope.incarnation) { return coverage.hit(.batchOfFormerLife) }
            known.append(envelope.incarnation)
            incarnations[nodeIndex, default: [:]][envelope.from] = known
        }
        batches[nodeIndex, default: [:]][envelope.from] = (envelope.incarnation, envelope.batch)
    }

    private func recordClientEffect(
        _ effect: ReplicaEffect, _ node: NodeGhost, _ observations: ClusterObservations
    ) {
        switch effect {
        case .rejected(_, let request, let reason):
            switch reason {
            case .noLeader: coverage.hit(.writeRefusedNoLeader)
            case .notLeader: coverage.hit(.writeRefusedNotLeader)
            case .overloaded: coverage.hit(.writeRefusedOverloaded)
            case .storageFull: coverage.hit(.writeRefusedStorage)
            case .moved: break
            case .unknown:
                coverage.hit(.writeUnknown)
                recordUnknown(request)
            }
        case .applied(_, let request, let outcome):
            recordOutcome(outcome)
            guard let term = sent[request], let index = observations.requests[request] else { return }
            let committed = observations.committedLog.term(at: index) ?? term
            coverage.hit(.answeredByAnotherTerm, if: committed != term)
            if let leader = observations.leaders[term].map({ observations.nodes[$0] }) {
                coverage.hit(.answeredAfterRestartOfLeader, if: !leader.isAlive)
            }
        default: break
        }
    }

    private func recordOutcome(_ outcome: Outcome) {
        switch outcome {
        case .rejected(.preconditionFailed): coverage.hit(.guardFailed)
        case .rejected(.notAnInteger), .rejected(.overflow): coverage.hit(.incrementRefused)
        case .deleted(let count, _, _): coverage.hit(.rangeDeleted, if: count > 1)
        case .batch(let results, _):
            coverage.hit(
                .batchPartlyExists, if: results.contains(.exists) && results.contains { $0 != .exists })
        case .compacted: coverage.hit(.historyCompactedByCommand)
        default: break
        }
    }

    private func recordNewlyCommitted(_ from: LogIndex, _ upTo: LogIndex, _ observations: ClusterObservations)
    {
        var index = from
        while index <= upTo {
            if let applied = observations.store.applied(at: index),
                let before = observations.store.state(at: index.previous)
            {
                coverage.hit(
                    .historyCompacted, if: applied.state.compactRevision > before.compactRevision)
                if applied.kind == .command, let payload = observations.committed(index)?.payload,
                    let command = try? Command(decoding: payload)
                {
                    coverage.hit(.commitTimeHeld, if: command.time < before.lastTime)
                }
                coverage.hit(.unknownAppliedLate, if: unknownSet.contains(applied.request))
            }
            index = index.next
        }
    }

    private func recordReturned(_ operation: OperationRecord, _ observations: ClusterObservations) {
        guard operation.action.isWrite, operation.requestID != .none, let outcome = operation.outcome else {
            return
        }
        guard case .unknown = outcome else { return }
        recordUnknown(operation.requestID)
        if case .written? = operation.response { coverage.hit(.answerLost) }
    }

    private func recordUnknown(_ request: RequestID) {
        if unknownSet.insert(request).inserted { unknown.append(request) }
    }

    private func end(_ observations: ClusterObservations) {
        for request in unknown {
            coverage.hit(observations.requests[request] == nil ? .unknownNotApplied : .unknownApplied)
        }
    }
}

import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let reads: [CoverageMark: String] = [
        .readOnLeader: "linearizable read served by a leader",
        .readOnFollower: "linearizable read served by a follower",
        .readOfQuorumOfTwo:
            "read index returned immediately, because the requesting follower and the leader form a quorum",
        .readAskedAgain: "follower retried a read index request that had no response",
        .readRefusedByFormerLeader: "read index request rejected by a former leader",
        .readRefusedNoLeader: "linearizable read rejected: no known leader",
        .readRefusedNoQuorum: "linearizable read rejected: no quorum responded in time",
        .readRefusedOverloaded: "linearizable read rejected: too many pending reads",
        .readWaitsForApply: "follower received a read index that it had not applied yet",
        .readAtLeaderNotReady: "read arrived at a leader that had not committed in its term yet",
        .readAtDeposedLeader: "leader stepped down with reads pending",
        .readAcrossTerms: "read served in a later term than it arrived in",
        .readDuringPause: "read was pending while its node was paused",
        .readWhileDiskFull: "linearizable read served by a node low on disk space",
        .readBesideUnsynced: "linearizable read served while the node had log writes in flight",
        .readAfterRestart: "linearizable read served within a second of a restart",
        .readIndexLate: "read index response arrived in a later term or too late",
        .staleReadBehind: "stale read returned an older state than the latest",
        .staleReadCurrent: "stale read returned the latest state",
        .staleReadDuringInstall: "stale read served during a snapshot fetch",
        .readOfManyKeys: "range read with more keys than its limit",
    ]
}

/// Counts coverage marks for reads.
final class ReadCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .event, .client, .sentRead, .receivedRead, .died, .stalled, .started, .turnEnded, .returned, .invoked,
        .effect,
    ]
    private let coverage: CoverageCounts
    /// The Raft term in which each pending read arrived, by node and by the read's request token.
    private var open: [Int: [UInt64: Term]] = [:]
    private var paused: [Int: Set<UInt64>] = [:]
    private var startedAt: [Int: Instant] = [:]
    private var fetching: Set<Int> = []
    /// The read index requests that arrived in this event loop iteration. `hasReads` is whether any client
    /// reads arrived in the same iteration.
    private var readIndexRequests: [(node: Int, from: NodeID)] = []
    private var hasReads = false
    private var roundsSent = false

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) {
        switch event {
        case .event(let nodeIndex, .read(let token, _)): recordRead(token, observations.nodes[nodeIndex])
        case .event(let nodeIndex, .checkpoint(.snapshotLoaded)),
            .event(let nodeIndex, .checkpoint(.snapshotFailed)):
            fetching.remove(nodeIndex)
        case .effect(let nodeIndex, .fetch): fetching.insert(nodeIndex)
        case .client(let nodeIndex, let effect):
            recordClientEffect(effect, observations.nodes[nodeIndex], observations)
        case .received(let nodeIndex, let message): recordReceived(message, observations.nodes[nodeIndex])
        case .sent(let nodeIndex, let message): recordSent(message, observations.nodes[nodeIndex])
        case .stalled(let nodeIndex, let isPaused):
            if isPaused, let tokens = open[nodeIndex]?.keys { paused[nodeIndex] = Set(tokens) }
        case .started(let nodeIndex): startedAt[nodeIndex] = observations.time
        case .died(let nodeIndex, _):
            (open[nodeIndex], paused[nodeIndex]) = (nil, nil)
            fetching.remove(nodeIndex)
        case .returned(let operation): recordReturned(operation, observations)
        case .turnEnded:
            readIndexRequests.removeAll(keepingCapacity: true)
            hasReads = false
        default: break
        }
    }

    private func recordRead(_ token: UInt64, _ node: NodeGhost) {
        open[node.index, default: [:]][token] = node.now.term
        hasReads = true
        coverage.hit(.readAtLeaderNotReady, if: node.now.role == .leader && !node.now.isReady)
    }

    private func recordClientEffect(
        _ effect: ReplicaEffect, _ node: NodeGhost, _ observations: ClusterObservations
    ) {
        switch effect {
        case .readable(let token):
            let term = open[node.index]?.removeValue(forKey: token)
            coverage.hit(node.now.role == .leader ? .readOnLeader : .readOnFollower)
            coverage.hit(.readAcrossTerms, if: term.map { $0 < node.now.term } ?? false)
            coverage.hit(.readDuringPause, if: paused[node.index]?.remove(token) != nil)
            coverage.hit(.readWhileDiskFull, if: node.now.isShortOfSpace)
            coverage.hit(.readBesideUnsynced, if: !node.pending.isEmpty)
            let age = observations.time - (startedAt[node.index] ?? .zero)
            coverage.hit(.readAfterRestart, if: node.incarnation > 1 && age < .seconds(1))
        case .readRejected(let token, let reason):
            open[node.index]?[token] = nil
            switch reason {
            case .noLeader: coverage.hit(.readRefusedNoLeader)
            case .noQuorum: coverage.hit(.readRefusedNoQuorum)
            case .overloaded: coverage.hit(.readRefusedOverloaded)
            }
        case .transition(let transition):
            let isOpen = !(open[node.index]?.isEmpty ?? true)
            coverage.hit(.readAtDeposedLeader, if: transition.from == .leader && isOpen)
        default: break
        }
    }

    private func recordReceived(_ message: Message, _ node: NodeGhost) {
        switch message.body {
        case .readIndexRequest: readIndexRequests.append((node.index, message.from))
        case .readIndexResponse(_, let index):
            coverage.hit(
                .readIndexLate, if: message.term < node.now.term || open[node.index]?.isEmpty ?? true)
            coverage.hit(.readWaitsForApply, if: index.map { $0 > node.now.commit } ?? false)
        default: break
        }
    }

    private func recordSent(_ message: Message, _ node: NodeGhost) {
        switch message.body {
        case .readIndexRequest: coverage.hit(.readAskedAgain, if: !hasReads)
        case .readIndexResponse(_, let index):
            coverage.hit(.readRefusedByFormerLeader, if: index == nil && node.now.role != .leader)
            let isImmediate = readIndexRequests.contains { $0.node == node.index && $0.from == message.to }
            coverage.hit(.readOfQuorumOfTwo, if: isImmediate && index != nil)
        default: break
        }
    }

    private func recordReturned(_ operation: OperationRecord, _ observations: ClusterObservations) {
        let revision: Revision
        switch operation.outcome {
        case .item(_, let at)?: revision = at
        case .items(_, let more, let at)?:
            revision = at
            coverage.hit(.readOfManyKeys, if: more)
        default: return
        }
        guard operation.action.isStale else { return }
        let newest = observations.store.keyspace.revision
        coverage.hit(revision < newest ? .staleReadBehind : .staleReadCurrent)
        coverage.hit(.staleReadDuringInstall, if: fetching.contains(operation.node))
    }
}

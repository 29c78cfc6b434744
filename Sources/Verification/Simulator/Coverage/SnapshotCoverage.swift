import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let snapshots: [CoverageMark: String] = [
        .snapshotOffered: "leader offered a snapshot because the needed entries were compacted",
        .snapshotOfferedAgain: "leader offered a snapshot again before the first was installed",
        .snapshotOfferUseless:
            "snapshot offered to a follower that has already committed the snapshot's last index",
        .snapshotOfferInLog:
            "snapshot offered to a follower whose log already contains the snapshot's last entry",
        .snapshotInstalled: "snapshot installed and the log reset",
        .snapshotTooLate: "snapshot arrived after its index was already applied",
        .secondSnapshot: "second snapshot installed without a restart",
        .appendDuringFetch: "append accepted during a snapshot fetch",
        .conflictDuringFetch: "entries truncated during a snapshot fetch",
        .electedDuringFetch: "term changed during a snapshot fetch",
        .fetchReplaced: "snapshot fetch cancelled in favour of a snapshot from another leader",
        .fetchFailed: "snapshot fetch failed",
        .snapshotRefused: "fetched snapshot was unusable",
        .installInterrupted: "node crashed during a snapshot fetch",
        .installCutByCrash: "node started with a durable snapshot and an older log",
        .checkpointDuringInstall: "checkpoint started during a snapshot fetch",
        .installDuringCheckpoint: "snapshot loaded while a checkpoint is being written",
        .checkpointLate: "checkpoint finished after a newer snapshot was installed",
        .checkpointWritten: "checkpoint written",
        .checkpointInterrupted: "node crashed while writing a checkpoint",
        .checkpointFailed: "checkpoint could not be written",
        .checkpointOnLeader: "leader wrote a checkpoint",
        .restartFromCheckpointAndLog: "restart from a checkpoint and the log after it",
        .restartFromCheckpointOnly: "restart from a checkpoint and an empty log",
        .restartFromLogOnly: "restart from the log alone",
        .restartFromOlderCheckpoint: "restart from the older checkpoint, because the newer one is damaged",
        .logCut: "log compacted up to a checkpoint",
        .logCutWhileLagging: "leader compacted entries that a follower still needs",
        .snapshotInParts: "snapshot served in several chunks",
        .snapshotPartGone: "chunk requested from a snapshot that no longer exists",
        .checkpointFoundDamaged: "checkpoint found damaged when it was read for a peer",
        .checkpointReplaced: "damaged checkpoint replaced by a new one",
        .snapshotServedByFormerLeader: "snapshot served by a former leader",
        .appliedByInstall: "client's write applied by installing a snapshot",
    ]
}

/// Counts coverage marks for checkpoints and snapshots.
final class SnapshotCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .receivedLog, .sentLog, .logged, .event, .effect, .checkpoints, .died, .started, .turnEnded, .client,
    ]
    private let coverage: CoverageCounts
    private var writing: [Int: LogIndex] = [:]
    private var fetching: [Int: LogIndex] = [:]
    private var installs: [Int: Int] = [:]
    private var offered: [Int: (to: NodeID, index: LogIndex)] = [:]
    private var loaded: (node: Int, index: LogIndex)?
    private var isReset = false
    private var isDamaged: Set<Int> = []

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ observed: SimulationEvent, _ observations: ClusterObservations) {
        switch observed {
        case .received(let nodeIndex, let message): recordReceived(message, observations.nodes[nodeIndex])
        case .sent(let nodeIndex, let message):
            guard case .installSnapshot(let reference) = message.body else { return }
            coverage.hit(.snapshotOffered)
            let last = offered.updateValue((message.to, reference.position.index), forKey: nodeIndex)
            coverage.hit(.snapshotOfferedAgain, if: last.map { $0.to == message.to } ?? false)
        case .logged(let nodeIndex, let change):
            isReset = isReset || change.resetTo != nil
            guard fetching[nodeIndex] != nil, change.resetTo == nil else { return }
            coverage.hit(.appendDuringFetch, if: change.count > 0)
            coverage.hit(.conflictDuringFetch, if: change.truncated != nil)
        case .event(let nodeIndex, let event): recordEvent(event, observations.nodes[nodeIndex])
        case .effect(let nodeIndex, let effect):
            recordEffect(effect, observations.nodes[nodeIndex], observations)
        case .checkpoints(let nodeIndex, let turn): recordCheckpointTurn(turn, observations.nodes[nodeIndex])
        case .client(let nodeIndex, .rejected(_, _, .unknown)):
            coverage.hit(.appliedByInstall, if: loaded?.node == nodeIndex)
        case .died(let nodeIndex, _): recordCrash(nodeIndex)
        case .started(let nodeIndex): recordStart(observations.nodes[nodeIndex])
        case .turnEnded(let nodeIndex): recordTurn(observations.nodes[nodeIndex])
        default: break
        }
    }

    private func recordReceived(_ message: Message, _ node: NodeGhost) {
        guard case .installSnapshot(let reference) = message.body, message.term >= node.now.term else {
            return
        }
        let position = reference.position
        if position.index <= node.now.commit { return coverage.hit(.snapshotOfferUseless) }
        coverage.hit(.snapshotOfferInLog, if: node.memory.term(at: position.index) == position.term)
    }

    private func recordEvent(_ event: NodeEvent, _ node: NodeGhost) {
        switch event {
        case .checkpoint(.snapshotLoaded(_, let reference)):
            loaded = (node.index, reference.position.index)
            fetching[node.index] = nil
        case .checkpoint(.snapshotFailed):
            coverage.hit(.snapshotRefused)
            fetching[node.index] = nil
        case .fetchFailed:
            coverage.hit(.fetchFailed)
            fetching[node.index] = nil
        case .checkpoint(.written(let reference, _, _, _)):
            coverage.hit(.checkpointLate, if: reference.position.index < node.now.checkpoint)
            coverage.hit(.checkpointOnLeader, if: node.now.role == .leader)
        default: break
        }
    }

    private func recordEffect(_ effect: NodeEffect, _ node: NodeGhost, _ observations: ClusterObservations) {
        switch effect {
        case .checkpoint(.write(_, let reference)):
            writing[node.index] = reference.position.index
            coverage.hit(.checkpointDuringInstall, if: fetching[node.index] != nil)
        case .fetch(_, let reference, _): fetching[node.index] = reference.position.index
        case .cancelFetch: coverage.hit(.fetchReplaced)
        case .log(.compact(let below, _)):
            guard below > node.now.first else { return }
            coverage.hit(.logCut)
            let lags = observations.nodes.contains {
                $0.index != node.index && $0.now.last.index.next < below
            }
            coverage.hit(.logCutWhileLagging, if: lags && node.now.role == .leader)
        default: break
        }
    }

    private func recordCheckpointTurn(_ turn: CheckpointTurn, _ node: NodeGhost) {
        for report in turn.reports {
            switch report {
            case .damaged:
                coverage.hit(.checkpointFoundDamaged)
                isDamaged.insert(node.index)
            case .written:
                coverage.hit(.checkpointReplaced, if: isDamaged.remove(node.index) != nil)
                coverage.hit(.checkpointWritten)
                writing[node.index] = nil
            case .failed:
                coverage.hit(.checkpointFailed)
                writing[node.index] = nil
            case .snapshotLoaded: coverage.hit(.installDuringCheckpoint, if: writing[node.index] != nil)
            case .part(_, let offset, let bytes, _):
                coverage.hit(.snapshotInParts, if: offset > 0)
                coverage.hit(.snapshotPartGone, if: bytes == nil)
                coverage.hit(.snapshotServedByFormerLeader, if: node.now.role != .leader)
            case .snapshotFailed, .snapshotStored: break
            }
        }
    }

    private func recordCrash(_ nodeIndex: Int) {
        coverage.hit(.checkpointInterrupted, if: writing[nodeIndex] != nil)
        coverage.hit(.installInterrupted, if: fetching[nodeIndex] != nil)
        (writing[nodeIndex], fetching[nodeIndex], installs[nodeIndex]) = (nil, nil, nil)
        isDamaged.remove(nodeIndex)
    }

    private func recordStart(_ node: NodeGhost) {
        guard node.incarnation > 1 else { return }
        let state = node.now
        coverage.hit(
            .restartFromCheckpointAndLog, if: state.snapshot > .zero && state.last.index > state.snapshot)
        coverage.hit(
            .restartFromCheckpointOnly, if: state.snapshot > .zero && state.last.index == state.snapshot)
        coverage.hit(.restartFromLogOnly, if: state.snapshot == .zero && state.last.index > .zero)
        coverage.hit(
            .restartFromOlderCheckpoint, if: state.snapshot < node.disk.checkpoints.last?.index ?? .zero)
        coverage.hit(
            .installCutByCrash,
            if: state.snapshot > node.disk.log.lastIndex && state.last.index == state.snapshot)
    }

    private func recordTurn(_ node: NodeGhost) {
        coverage.hit(
            .electedDuringFetch, if: fetching[node.index] != nil && node.now.term != node.before.term)
        if let loaded, loaded.node == node.index {
            if loaded.index <= node.before.applied {
                coverage.hit(.snapshotTooLate)
            } else {
                coverage.hit(.snapshotInstalled, if: isReset)
                installs[node.index, default: 0] += 1
                coverage.hit(.secondSnapshot, if: installs[node.index] == 2)
            }
            self.loaded = nil
        }
        isReset = false
    }
}

import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Mark {
    static let snapshots: [Mark: String] = [
        .snapshotOffered: "leader offered a snapshot because the needed entries were compacted",
        .snapshotOfferedAgain: "leader offered a snapshot again before the first was installed",
        .snapshotOfferUseless: "snapshot offered to a follower that has already committed its index",
        .snapshotOfferInLog: "snapshot offered to a follower whose log contains its last entry",
        .snapshotInstalled: "snapshot installed and the log reset",
        .snapshotTooLate: "snapshot arrived after its index was already applied",
        .secondSnapshot: "second snapshot installed without a restart",
        .appendDuringFetch: "append accepted during a snapshot fetch",
        .conflictDuringFetch: "entries truncated during a snapshot fetch",
        .electedDuringFetch: "term changed during a snapshot fetch",
        .fetchReplaced: "snapshot fetch cancelled for another leader's snapshot",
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
final class SnapshotMarks: FactListener {
    let facts: FactKinds = [
        .receivedLog, .sentLog, .logged, .event, .asks, .checkpoints, .died, .started, .turned, .client,
    ]
    private let book: MarkBook
    private var writing: [Int: LogIndex] = [:]
    private var fetching: [Int: LogIndex] = [:]
    private var installs: [Int: Int] = [:]
    private var offered: [Int: (to: NodeID, index: LogIndex)] = [:]
    private var loaded: (node: Int, index: LogIndex)?
    private var isReset = false
    private var isDamaged: Set<Int> = []

    init(_ book: MarkBook) { self.book = book }

    func take(_ fact: Fact, _ chronicle: Chronicle) {
        switch fact {
        case .received(let place, let message): received(message, chronicle.nodes[place])
        case .sent(let place, let message):
            guard case .installSnapshot(let reference) = message.body else { return }
            book.hit(.snapshotOffered)
            let last = offered.updateValue((message.to, reference.position.index), forKey: place)
            book.hit(.snapshotOfferedAgain, if: last.map { $0.to == message.to } ?? false)
        case .logged(let place, let change):
            isReset = isReset || change.resetTo != nil
            guard fetching[place] != nil, change.resetTo == nil else { return }
            book.hit(.appendDuringFetch, if: change.count > 0)
            book.hit(.conflictDuringFetch, if: change.truncated != nil)
        case .event(let place, let event): happened(event, chronicle.nodes[place])
        case .asks(let place, let effect): asks(effect, chronicle.nodes[place], chronicle)
        case .checkpoints(let place, let turn): worked(turn, chronicle.nodes[place])
        case .client(let place, .refused(_, _, .unknown)):
            book.hit(.appliedByInstall, if: loaded?.node == place)
        case .died(let place, _): died(place)
        case .started(let place): started(chronicle.nodes[place])
        case .turned(let place): turned(chronicle.nodes[place])
        default: break
        }
    }

    private func received(_ message: Message, _ node: NodeGhost) {
        guard case .installSnapshot(let reference) = message.body, message.term >= node.now.term else {
            return
        }
        let position = reference.position
        if position.index <= node.now.commit { return book.hit(.snapshotOfferUseless) }
        book.hit(.snapshotOfferInLog, if: node.memory.term(at: position.index) == position.term)
    }

    private func happened(_ event: NodeEvent, _ node: NodeGhost) {
        switch event {
        case .checkpoint(.snapshotLoaded(_, let reference)):
            loaded = (node.index, reference.position.index)
            fetching[node.index] = nil
        case .checkpoint(.snapshotFailed):
            book.hit(.snapshotRefused)
            fetching[node.index] = nil
        case .fetchFailed:
            book.hit(.fetchFailed)
            fetching[node.index] = nil
        case .checkpoint(.written(let reference, _, _, _)):
            book.hit(.checkpointLate, if: reference.position.index < node.now.checkpoint)
            book.hit(.checkpointOnLeader, if: node.now.role == .leader)
        default: break
        }
    }

    private func asks(_ effect: NodeEffect, _ node: NodeGhost, _ chronicle: Chronicle) {
        switch effect {
        case .checkpoint(.write(_, let reference)):
            writing[node.index] = reference.position.index
            book.hit(.checkpointDuringInstall, if: fetching[node.index] != nil)
        case .fetch(_, let reference, _): fetching[node.index] = reference.position.index
        case .cancelFetch: book.hit(.fetchReplaced)
        case .log(.cut(let below, _)):
            guard below > node.now.first else { return }
            book.hit(.logCut)
            let lags = chronicle.nodes.contains { $0.index != node.index && $0.now.last.index.next < below }
            book.hit(.logCutWhileLagging, if: lags && node.now.role == .leader)
        default: break
        }
    }

    private func worked(_ turn: CheckpointTurn, _ node: NodeGhost) {
        for report in turn.reports {
            switch report {
            case .damaged:
                book.hit(.checkpointFoundDamaged)
                isDamaged.insert(node.index)
            case .written:
                book.hit(.checkpointReplaced, if: isDamaged.remove(node.index) != nil)
                book.hit(.checkpointWritten)
                writing[node.index] = nil
            case .failed:
                book.hit(.checkpointFailed)
                writing[node.index] = nil
            case .snapshotLoaded: book.hit(.installDuringCheckpoint, if: writing[node.index] != nil)
            case .part(_, let offset, let bytes, _):
                book.hit(.snapshotInParts, if: offset > 0)
                book.hit(.snapshotPartGone, if: bytes == nil)
                book.hit(.snapshotServedByFormerLeader, if: node.now.role != .leader)
            case .snapshotFailed, .snapshotStored: break
            }
        }
    }

    private func died(_ place: Int) {
        book.hit(.checkpointInterrupted, if: writing[place] != nil)
        book.hit(.installInterrupted, if: fetching[place] != nil)
        (writing[place], fetching[place], installs[place]) = (nil, nil, nil)
        isDamaged.remove(place)
    }

    private func started(_ node: NodeGhost) {
        guard node.life > 1 else { return }
        let state = node.now
        book.hit(
            .restartFromCheckpointAndLog, if: state.snapshot > .zero && state.last.index > state.snapshot)
        book.hit(.restartFromCheckpointOnly, if: state.snapshot > .zero && state.last.index == state.snapshot)
        book.hit(.restartFromLogOnly, if: state.snapshot == .zero && state.last.index > .zero)
        book.hit(.restartFromOlderCheckpoint, if: state.snapshot < node.disk.checkpoints.last?.index ?? .zero)
        book.hit(
            .installCutByCrash,
            if: state.snapshot > node.disk.log.lastIndex && state.last.index == state.snapshot)
    }

    private func turned(_ node: NodeGhost) {
        book.hit(
            .electedDuringFetch, if: fetching[node.index] != nil && node.now.term != node.before.term)
        if let loaded, loaded.node == node.index {
            if loaded.index <= node.before.applied {
                book.hit(.snapshotTooLate)
            } else {
                book.hit(.snapshotInstalled, if: isReset)
                installs[node.index, default: 0] += 1
                book.hit(.secondSnapshot, if: installs[node.index] == 2)
            }
            self.loaded = nil
        }
        isReset = false
    }
}

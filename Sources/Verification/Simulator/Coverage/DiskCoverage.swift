import Consensus
import DiskSimulator
import Primitives
import Replication

extension CoverageMark {
    static let disks: [CoverageMark: String] = [
        .groupSynced: "three or more log writes made durable by one sync",
        .tailLost: "restart lost all writes that were in flight at the crash",
        .tailKept: "restart kept all writes that were in flight at the crash",
        .tailPartly: "restart kept some of the writes that were in flight at the crash",
        .hardStateLost:
            "node restarted in an earlier term, because its hard state was not yet durable at the crash",
        .voteKept: "node restarted having already voted in its current term",
        .diedInsideOperation: "process crashed during a disk operation",
        .unsyncedKept: "power failure kept sectors that were never synced",
        .unsyncedGarbled: "power failure garbled sectors that were being written",
        .namesLost: "power failure undid the creation, renaming or removal of a file",
        .segmentBegun: "log rolled over to a new segment",
        .segmentsFreed: "segments freed by log compaction",
        .syncFailed: "process exited because a log sync failed",
        .diskFailed: "process exited because of another disk error",
        .diskFull: "log write failed because the disk was full",
        .diskFullWaitedOut: "log write succeeded after the disk had been full",
        .spaceShort: "node reported low disk space",
        .spaceReturned: "node reported that disk space has recovered",
        .leaderShortOfSpace: "leader was low on disk space",
        .electedShortOfSpace: "leader elected while low on disk space",
        .votedShortOfSpace: "vote granted by a node low on disk space",
        .checkpointShortOfSpace: "checkpoint failed for lack of disk space",
        .damageFound: "start failed: durable data is damaged",
        .checkpointMissing: "start failed: gap between the checkpoint and the log",
        .startFailedOtherwise: "start failed for another reason",
        .startRepeated: "start succeeded after a failed attempt",
        .injuredStart: "node with a faulty disk started without losing any acknowledged data",
        .injuredForGood: "node kept down because its disk silently lost data",
        .stalledDisk: "log write took a second or more to become durable",
        .leaderDiskBehind: "leader's durable log was ten or more entries behind its commit index",
        .staleDurable: "log write became durable after a later term had begun",
        .crashBeforeFirstSync: "node crashed before its first sync since starting",
    ]
}

/// Counts coverage marks for disks, crashes and restarts.
final class DiskCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .disk, .durable, .started, .died, .refusedToStart, .event, .elected, .checkpoints, .turnEnded,
        .sentVote,
    ]
    private let coverage: CoverageCounts
    private var losses: [Int: DiskLosses] = [:]
    private var midOperationCrashes: [Int: Int] = [:]
    private var noSpaceErrors: [Int: Int] = [:]
    private var bytes: [Int: Int] = [:]
    private var isFull: Set<Int> = []
    private var failedToStart: Set<Int> = []
    private var oldest: [Int: Instant] = [:]
    private var syncedIncarnations: [Int: Int] = [:]
    private var syncFailures: [Int: Int] = [:]

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) {
        switch event {
        case .disk(let nodeIndex, let turn): recordLogTurn(turn, observations.nodes[nodeIndex], observations)
        case .durable(let nodeIndex): recordDurable(observations.nodes[nodeIndex], observations)
        case .started(let nodeIndex): recordStart(observations.nodes[nodeIndex], observations)
        case .died(let nodeIndex, let death): recordCrash(observations.nodes[nodeIndex], death, observations)
        case .refusedToStart(let nodeIndex, let reason): recordFailedStart(nodeIndex, reason)
        case .event(let nodeIndex, .log(let report)): recordReport(report, observations.nodes[nodeIndex])
        case .event(_, .checkpoint(.failed(let reason))):
            coverage.hit(.checkpointShortOfSpace, if: reason.contains("no space") || reason.contains("28"))
        case .elected(let nodeIndex):
            coverage.hit(.electedShortOfSpace, if: observations.nodes[nodeIndex].now.isShortOfSpace)
        case .sent(let nodeIndex, let message):
            guard case .voteResponse(let response) = message.body else { return }
            let isShort = observations.nodes[nodeIndex].now.isShortOfSpace
            coverage.hit(.votedShortOfSpace, if: response.granted && !response.isPreVote && isShort)
        case .turnEnded(let nodeIndex): recordTurn(observations.nodes[nodeIndex], observations)
        default: break
        }
    }

    private func recordLogTurn(_ turn: LogTurn, _ node: NodeGhost, _ observations: ClusterObservations) {
        guard let counters = observations.source?.machine(of: node.index)?.disk.counters else { return }
        let isDurable = turn.reports.contains { if case .persisted = $0 { true } else { false } }
        let isWriting = turn.commands.contains { if case .persist = $0 { true } else { false } }
        let errorCount = counters.noSpaceErrors
        if isWriting, !isDurable, errorCount > noSpaceErrors[node.index] ?? 0 {
            coverage.hit(.diskFull)
            isFull.insert(node.index)
        } else if isDurable, isFull.remove(node.index) != nil {
            coverage.hit(.diskFullWaitedOut)
        }
        noSpaceErrors[node.index] = errorCount
        if isDurable {
            let count = turn.commands.count { if case .persist = $0 { true } else { false } }
            coverage.hit(.groupSynced, if: count >= 3)
        }
    }

    private func recordReport(_ report: LogReport, _ node: NodeGhost) {
        switch report {
        case .size(let size):
            let old = bytes.updateValue(size, forKey: node.index) ?? 0
            coverage.hit(.segmentBegun, if: old > 0 && size > old)
            coverage.hit(.segmentsFreed, if: size < old)
        case .storage(let isShort):
            coverage.hit(isShort ? .spaceShort : .spaceReturned)
            coverage.hit(.leaderShortOfSpace, if: isShort && node.now.role == .leader)
        default: break
        }
    }

    private func recordDurable(_ node: NodeGhost, _ observations: ClusterObservations) {
        syncedIncarnations[node.index] = node.incarnation
        coverage.hit(.staleDurable, if: node.disk.term < node.now.term)
        guard let since = oldest.removeValue(forKey: node.index) else { return }
        coverage.hit(.stalledDisk, if: observations.time - since >= .seconds(1))
    }

    private func recordTurn(_ node: NodeGhost, _ observations: ClusterObservations) {
        if !node.pending.isEmpty, oldest[node.index] == nil { oldest[node.index] = observations.time }
        let isBehind = node.now.commit.rawValue >= node.disk.log.lastIndex.rawValue + 10
        coverage.hit(
            .leaderDiskBehind,
            if: node.now.role == .leader && isBehind && node.now.commit != node.before.commit)
    }

    private func recordCrash(_ node: NodeGhost, _ death: ExitCause, _ observations: ClusterObservations) {
        isFull.remove(node.index)
        bytes[node.index] = nil
        oldest[node.index] = nil
        coverage.hit(
            .crashBeforeFirstSync,
            if: syncedIncarnations[node.index] != node.incarnation && node.incarnation > 1)
        guard let counters = observations.source?.machine(of: node.index)?.disk.counters else { return }
        let failures = counters.failedLogSyncs
        if case .failed = death {
            coverage.hit(failures > syncFailures[node.index] ?? 0 ? .syncFailed : .diskFailed)
        }
        syncFailures[node.index] = failures
        coverage.hit(
            .diedInsideOperation, if: counters.midOperationCrashes > midOperationCrashes[node.index] ?? 0)
        midOperationCrashes[node.index] = counters.midOperationCrashes
        let old = losses[node.index] ?? DiskLosses()
        coverage.hit(.unsyncedKept, if: counters.losses.sectorsKept > old.sectorsKept)
        coverage.hit(.unsyncedGarbled, if: counters.losses.sectorsGarbled > old.sectorsGarbled)
        coverage.hit(.namesLost, if: counters.losses.namesLost > old.namesLost)
        losses[node.index] = counters.losses
    }

    private func recordStart(_ node: NodeGhost, _ observations: ClusterObservations) {
        coverage.hit(.startRepeated, if: failedToStart.remove(node.index) != nil)
        guard node.incarnation > 1 else { return }
        coverage.hit(.injuredStart, if: node.hasSilentDiskFault)
        coverage.hit(.voteKept, if: node.now.vote != nil && node.now.term == node.disk.term)
        if let state = node.pending.last(where: { $0.hardState != nil })?.hardState {
            coverage.hit(.hardStateLost, if: node.now.term < state.term)
        }
        guard let last = node.pending.last(where: { !$0.marks.isEmpty }) else { return }
        let end = last.first + UInt64(last.marks.count) - 1
        let found = node.now.last
        if found.index == end, found.term == last.marks[last.marks.count - 1].term {
            coverage.hit(.tailKept)
        } else if found == node.disk.log.last {
            coverage.hit(.tailLost)
        } else {
            coverage.hit(.tailPartly)
        }
    }

    private func recordFailedStart(_ nodeIndex: Int, _ reason: String) {
        failedToStart.insert(nodeIndex)
        if reason.contains("silently") {
            coverage.hit(.injuredForGood)
        } else if reason.contains("checkpoint is missing") {
            coverage.hit(.checkpointMissing)
        } else {
            coverage.hit(reason.contains("damaged") ? .damageFound : .startFailedOtherwise)
        }
    }
}

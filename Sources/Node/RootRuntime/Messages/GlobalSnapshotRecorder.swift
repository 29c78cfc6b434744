import API
import Consensus
import Links
import NodeServices
import NodeSettings
import ReplicaRuntime
import Store

/// Tracks which logged messages (inbox messages stored in the replicated state) have been reported to the
/// global snapshots in progress.
private struct LoggedProgress {
    /// Messages numbered up to this value are not reported to the global snapshots.
    var floor: UInt64
    /// The number of the newest reported message in each inbox.
    var last: [String: UInt64] = [:]
}

/// Records this node's state and its messages in transit for global snapshots.
final class GlobalSnapshotRecorder: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let inboxes: Inboxes
    private let datagrams: DatagramTransport
    private let clocks: ClockService
    private let directory: ParticipantDirectory
    /// Tracks which messages stored in the replicated state were reported to the global snapshots; nil if no
    /// snapshot is in progress.
    private var loggedProgress: LoggedProgress?

    init(services: RequestServices, directory: ParticipantDirectory) {
        environment = services.environment
        core = services.core
        waiters = services.waiters
        inboxes = services.inboxes
        datagrams = services.datagrams
        clocks = services.clocks
        self.directory = directory
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.afterEffects) { [self] in recordAppliedIndex() }
    }

    /// Records this node's state for the snapshots that wait for it. Must be called after any input that may
    /// announce a snapshot, before any other processing.
    func recordPending() {
        if datagrams.links.hasCompletedSnapshot {
            datagrams.links.hasCompletedSnapshot = false
            waiters.needsRecheck = true
        }
        guard !datagrams.links.unrecorded.isEmpty else { return }
        if loggedProgress == nil {
            loggedProgress = LoggedProgress(floor: core.keyspace.lastLoggedNumber)
        }
        while let id = datagrams.links.unrecorded.popLast() {
            clocks.tick()
            let pieces = pieces(for: id)
            datagrams.links.record(id, pieces, at: core.keyspace.appliedIndex)
        }
        if datagrams.links.hasCompletedSnapshot { waiters.needsRecheck = true }
    }

    /// Encodes the published states and pending messages of this node and of the participants (named clients)
    /// that it hosts; nil if they are too large.
    private func pieces(for id: GlobalSnapshotID) -> [[UInt8]]? {
        var pieces = GlobalSnapshotChunker(maxBytes: datagrams.links.snapshots.options.maxBytes)
        let own = configuration.name
        let (role, term) = (core.raft.role, core.raft.term)
        let part = #"{"role":"\#(role)","term":\#(term),"revision":\#(core.keyspace.revision)}"#
        let visible = inboxes.state(of: own)?.json ?? Array(part.utf8)
        // Include the current clocks, so that a client can verify that the snapshot is consistent.
        let state = ParticipantState(json: visible, time: wall, stamp: memberList.peerStamp(clocks.stamp))
        pieces.add(.process(own, state))
        let names = directory.localNames
        for name in names where name != own { pieces.add(.process(name, inboxes.state(of: name))) }
        for name in names {
            let removal = inboxes.pendingRemovals(from: name)
            let logged = core.keyspace.loggedMessages(in: name, limit: .max) { message in
                !removal.contains(message.number)
                    && !LoggedContext(message.context).marker.snapshots.contains(id)
            }
            pieces.add(inboxes[name], logged, name)
        }
        return pieces.take()
    }

    /// Rechecks the stored messages of every local inbox for global snapshots. Called after the whole
    /// replicated state was replaced.
    func recordAllLogged() {
        guard loggedProgress != nil else { return }
        for name in directory.localNames { recordLogged(in: name) }
    }

    /// Called when a local inbox's messages in the replicated state change. Reports to each global snapshot
    /// in progress the messages that were sent before it.
    func recordLogged(in inbox: String) {
        guard var progress = loggedProgress else { return }
        let last = progress.last[inbox] ?? progress.floor
        let messages = core.keyspace.loggedMessages(in: inbox, after: last, limit: .max) { _ in
            true
        }
        guard let newest = messages.last else { return }
        progress.last[inbox] = newest.number
        loggedProgress = progress
        datagrams.links.recordForSnapshots(messages, to: inbox)
    }

    /// Reports the applied index to the global snapshots in progress, which may be waiting for it. Called
    /// once all committed entries are applied.
    private func recordAppliedIndex() {
        guard loggedProgress != nil else { return }
        datagrams.links.recordApplied(core.keyspace.appliedIndex)
        if datagrams.links.hasCompletedSnapshot { waiters.needsRecheck = true }
        if datagrams.links.snapshots.isIdle { loggedProgress = nil }
    }
}

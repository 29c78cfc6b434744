import API
import Clocks
import Consensus
import Gossip
import Links
import NodeCore
import Primitives
import Replication
import Store

/// Which logged messages the snapshots under way were told of, since the first of them.
private struct LoggedProgress {
    /// No number up to this one is told.
    var floor: UInt64
    /// The newest that was told, by inbox.
    var last: [String: UInt64] = [:]
}

/// Records this node's state and its messages in transit for global snapshots.
final class GlobalSnapshotRecorder: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let inboxes: Inboxes
    private let datagrams: Datagrams
    private let clocks: ClockService
    private let directory: ParticipantDirectory
    /// What snapshots under way were told of logged messages; nil if none is.
    private var loggedProgress: LoggedProgress?

    init(
        environment: NodeEnvironment, core: ReplicaCore, waiters: Waiters, inboxes: Inboxes,
        datagrams: Datagrams, clocks: ClockService, directory: ParticipantDirectory
    ) {
        self.environment = environment
        self.core = core
        self.waiters = waiters
        self.inboxes = inboxes
        self.datagrams = datagrams
        self.clocks = clocks
        self.directory = directory
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.afterEffects) { [self] in recordAppliedIndex() }
    }

    /// Records the state of this node for snapshots that wait for it. To be called whenever something may
    /// have told of one, and before anything else is done.
    func recordPending() {
        if datagrams.links.hasCompleteCut {
            datagrams.links.hasCompleteCut = false
            waiters.isStirred = true
        }
        guard !datagrams.links.unrecorded.isEmpty else { return }
        if loggedProgress == nil {
            loggedProgress = LoggedProgress(floor: core.node.replica.keyspace.lastLoggedNumber)
        }
        while let id = datagrams.links.unrecorded.popLast() {
            clocks.tick()
            let pieces = pieces(for: id)
            datagrams.links.record(id, pieces, at: core.node.replica.keyspace.appliedIndex)
        }
        if datagrams.links.hasCompleteCut { waiters.isStirred = true }
    }

    /// What this node and the participants at home here show, and what waits for them; nil if it is too long.
    private func pieces(for id: CutID) -> [[UInt8]]? {
        var pieces = CutPieces(most: datagrams.links.cuts.options.mostBytes)
        let own = configuration.name
        let (role, term) = (core.node.replica.raft.role, core.node.replica.raft.term)
        let part = #"{"role":"\#(role)","term":\#(term),"revision":\#(core.node.replica.keyspace.revision)}"#
        let visible = inboxes.state(of: own)?.json ?? Array(part.utf8)
        // With the clocks of this moment: anybody can see that no node knew of more than others had done.
        let state = ParticipantState(json: visible, time: wall, stamp: roster.told(clocks.stamp))
        pieces.add(.process(own, state))
        let names = directory.localNames
        for name in names where name != own { pieces.add(.process(name, inboxes.state(of: name))) }
        for name in names {
            let removal = inboxes.taking(from: name)
            let logged = core.node.replica.keyspace.loggedMessages(in: name, limit: .max) { message in
                !removal.contains(message.number) && !LoggedContext(message.context).letter.cuts.contains(id)
            }
            pieces.add(inboxes[name], logged, name)
        }
        return pieces.take()
    }

    /// The state was replaced: any inbox here may have other logged messages.
    func recordAllLogged() {
        guard loggedProgress != nil else { return }
        for name in directory.localNames { recordLogged(in: name) }
    }

    /// Logged messages have come for an inbox here, or were taken out of it: snapshots under way are told of
    /// those that were sent before them.
    func recordLogged(in inbox: String) {
        guard var progress = loggedProgress else { return }
        let last = progress.last[inbox] ?? progress.floor
        let messages = core.node.replica.keyspace.loggedMessages(in: inbox, after: last, limit: .max) { _ in
            true
        }
        guard let newest = messages.last else { return }
        progress.last[inbox] = newest.number
        loggedProgress = progress
        datagrams.links.noteForCuts(messages, to: inbox)
    }

    /// All of the log that was committed has been applied: snapshots may have waited for that.
    private func recordAppliedIndex() {
        guard loggedProgress != nil else { return }
        datagrams.links.reach(core.node.replica.keyspace.appliedIndex)
        if datagrams.links.hasCompleteCut { waiters.isStirred = true }
        if datagrams.links.cuts.isIdle { loggedProgress = nil }
    }
}

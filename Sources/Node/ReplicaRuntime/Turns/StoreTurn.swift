import NodeServices
import Primitives

/// The steps of a turn that serve the clients of one store: a replica's own, or a shard that it carries.
final class StoreTurn {
    private let base: BaseComponents
    private let handlers: RequestHandlers
    private let backups: BackupCoordinator
    private let downloads: BackupDownloads
    let reauthorizer: Reauthorizer

    init(
        base: BaseComponents, handlers: RequestHandlers, backups: BackupCoordinator,
        downloads: BackupDownloads
    ) {
        self.base = base
        self.handlers = handlers
        self.backups = backups
        self.downloads = downloads
        reauthorizer = Reauthorizer(
            core: base.core, responder: base.responder, submitter: base.submitter,
            rules: Reauthorizer.Rules(
                permissions: base.permissions, admission: base.admission, rateLimits: base.rateLimits,
                auditor: base.auditor),
            openRequests: Reauthorizer.OpenRequests(
                streams: base.streams, longPolls: handlers.longPolls, watches: handlers.watches,
                holds: handlers.holds))
    }

    /// Proposes what must precede the turn's requests.
    func begin() { backups.beginTurn() }

    func runTimers() {
        handlers.holds.renewDue()
        backups.advance()
        handlers.inboxes.renewer.renewWaiting()
    }

    /// Follows the effects of the turn's entries.
    func settle() {
        backups.settle()
        handlers.deferred.checkIfDue()
        handlers.messages.wakeSenders()
    }

    /// Sends what is due to long polls, watches and streams.
    func deliver() {
        // No data may reach a client that has lost its permission.
        reauthorizer.finishPassIfDue()
        handlers.reads.resumeHistoricalReads()
        handlers.longPolls.resumeDue()
        handlers.writes.sendDeferredResponses()
        base.buffers.sendNextParts()
        downloads.readNextPieces()
        handlers.watches.sendDue()
        handlers.streamer.sendDue()
        handlers.reaper.endStaleClientsIfDue()
        // Only after the effects do the waiters agree with the state.
        handlers.waiterRenewer.renewDue()
    }

    var deadline: Instant {
        var due: Instant = min(handlers.holds.deadline, backups.deadline)
        due = min(due, handlers.inboxes.renewer.deadline, reauthorizer.deadline)
        due = min(due, handlers.deferred.deadline, handlers.longPolls.deadline)
        due = min(due, handlers.writes.deadline, base.buffers.deadline)
        due = min(due, downloads.deadline, handlers.watches.deadline)
        due = min(due, handlers.streamer.deadline, handlers.reaper.deadline)
        return min(due, handlers.waiterRenewer.deadline)
    }

    /// Whether the deadline depends on what clients read, which changes outside the turns.
    var hasOutput: Bool { handlers.hasOutput || !base.buffers.isEmpty || !downloads.isEmpty }

    /// Whether the requests in flight need only their outcomes, and no turn.
    var isQuiet: Bool { handlers.isQuiet && base.buffers.isEmpty && downloads.isEmpty }

    /// Drops the state of a request that was aborted or whose client is gone. A response does not call this.
    func requestClosed(_ handle: RequestHandle) {
        base.auditor.recordDisconnect(of: handle)
        handlers.holds.requestClosed(handle)
        base.clocks.requestClosed(handle)
        handlers.longPolls.requestClosed(handle)
        base.buffers.requestClosed(handle)
        downloads.remove(handle)
        handlers.watches.remove(handle)
        handlers.streamer.requestClosed(handle)
        // The release of a disconnected client's lease, above, still needs its trace and permissions.
        base.tracer.requestClosed(handle)
        base.permissions.requestClosed(handle)
    }
}

import API
import Watches

/// Passes a request back to its handler after it has waited for a read index or in a long poll.
final class RequestResumer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let responder: Responder
    private let reads: ReadHandler
    private let coordination: CoordinationHandler
    private let leadership: LeadershipHandler
    private let largeBodies: LargeBodyScreen
    private let messageSender: MessageSender
    private let globalSnapshots: GlobalSnapshotHandler
    private let downloads: BackupDownloads
    private let queries: NodeQueryHandler

    init(
        environment: NodeEnvironment, responder: Responder, reads: ReadHandler,
        coordination: CoordinationHandler, leadership: LeadershipHandler,
        largeBodies: LargeBodyScreen, messageSender: MessageSender, globalSnapshots: GlobalSnapshotHandler,
        downloads: BackupDownloads, queries: NodeQueryHandler
    ) {
        self.environment = environment
        self.responder = responder
        self.reads = reads
        self.coordination = coordination
        self.leadership = leadership
        self.largeBodies = largeBodies
        self.messageSender = messageSender
        self.globalSnapshots = globalSnapshots
        self.downloads = downloads
        self.queries = queries
    }

    /// Continues a request after its read index was confirmed, or could not be.
    func resume(_ request: PendingRequest, failure: ProblemCode?) {
        switch request {
        case .local(let handle, let plan):
            if let failure { return responder.reject(handle, failure, plan.traits) }
            queries.attempt(plan, on: handle)
        case .message(let handle, let plan):
            if let failure { return responder.reject(handle, failure, plan.traits) }
            messageSender.send(plan, on: handle, isCurrent: true)
        case .messages(let handle, let plans, let traits):
            if let failure { return responder.reject(handle, failure, traits) }
            messageSender.send(plans, traits, on: handle, isCurrent: true)
        case .largeBody(let connection): largeBodies.rejectIfUnauthenticated(on: connection)
        case .continuation(let resume): resume(failure)
        case .read, .write, .importing, .log, .renewal, .removingMessages, .secret, .proposal, .hashing,
            .background:
            break
        }
    }

    func resume(_ waiter: Waiter, isOver: Bool) {
        switch waiter.cause {
        case .change(let plan): reads.resume(waiter, plan: plan, isOver: isOver)
        case .revision(let revision, let plan):
            reads.resume(waiter, plan: plan, revision: revision, isOver: isOver)
        case .transition(let plan, let known):
            queries.resume(waiter, plan: plan, after: known, isOver: isOver)
        case .message(let plan): queries.resume(waiter, plan: plan, isOver: isOver)
        case .snapshot(let plan, let id): globalSnapshots.resume(plan, id, waiter, isOver: isOver)
        case .backup(let query, let plan, let index):
            downloads.resume(query, plan, holding: index, waiter, isOver: isOver)
        case .delivery(let plan, let id): messageSender.resume(waiter, plan: plan, id: id, isOver: isOver)
        case .transfer(let plan, let from, let term):
            leadership.resumeTransfer(plan, from: from, term: term, waiter, isOver: isOver)
        case .completion(let request, let plan, _): coordination.abort(waiter, request: request, plan: plan)
        case .retry(let plan): coordination.timeOut(waiter, plan: plan)
        }
    }
}

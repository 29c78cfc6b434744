import API

/// Passes a request back to its handler after it has waited for a read index or in a long poll.
struct RequestResumer {
    let delegates: ReplicaDelegates
    let responder: Responder
    let reads: ReadHandler
    let coordination: CoordinationHandler
    let leadership: LeadershipHandler
    let inboxes: InboxHandler
    let messages: MessageTracker
    let downloads: BackupDownloads
    let queries: ReplicaQueryHandler
    let replies: ReplyWaits

    /// Continues a request after its read index was confirmed, or could not be.
    func resume(_ request: PendingRequest, failure: ProblemCode?) {
        switch request {
        case .local(let handle, let plan):
            if let failure { return responder.reject(handle, failure, plan.traits) }
            queries.attempt(plan, on: handle)
        case .message, .messages, .largeBody: delegates.requests?.resume(request, failure: failure)
        case .continuation(let resume), .inboxRead(_, let resume): resume(failure)
        case .read, .write, .importing, .log, .renewal, .inboxWrite, .proposal, .hashing,
            .background, .release:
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
        case .backup(let query, let plan, let index):
            downloads.resume(query, plan, holding: index, waiter, isOver: isOver)
        case .message(let plan, _): inboxes.resume(waiter, plan: plan, isOver: isOver)
        case .delivery(let plan, let id): messages.resume(waiter, plan: plan, id: id, isOver: isOver)
        case .transfer(let plan, let from, let term):
            leadership.resumeTransfer(plan, from: from, term: term, waiter, isOver: isOver)
        case .completion(let request, let plan, _): coordination.abort(waiter, request: request, plan: plan)
        case .reply: replies.resume(waiter, isOver: isOver)
        case .retry(let plan): coordination.endWait(waiter, plan: plan)
        }
    }
}

import HTTP
import NodeServices

/// Wires the components that pass one store's requests to their handlers, and end them.
struct ClientComponents {
    let drain: DrainCoordinator
    let queries: ReplicaQueryHandler
    let requestRouter: RequestRouter
    let resumer: RequestResumer

    init(
        base: BaseComponents, handlers: RequestHandlers, store: StoreComponents, group: OperationsComponents,
        peers: @escaping (Request, RequestHandle) -> Void
    ) {
        drain = DrainCoordinator(
            core: base.core, buffers: base.buffers, responder: base.responder, delegates: base.delegates,
            handlers: handlers, downloads: store.downloads)
        queries = ReplicaQueryHandler(
            core: base.core, delegates: base.delegates, queues: base.queues, responder: base.responder,
            longPolls: handlers.longPolls,
            reports: ReplicaQueryHandler.Reports(
                trail: base.trail, quorum: base.quorum, consistency: group.consistency,
                statusReporter: store.statusReporter, downloads: store.downloads,
                exporter: store.exporter, sampler: group.sampler))
        let dispatcher: PlanDispatcher = PlanDispatcher(
            core: base.core, clocks: base.clocks, responder: base.responder, delegates: base.delegates,
            reads: handlers.reads, imports: handlers.imports, writes: handlers.writes,
            inboxes: handlers.inboxes, messages: handlers.messages, leadership: handlers.leadership,
            transitions: handlers.transitions, queries: queries)
        requestRouter = RequestRouter(
            core: base.core, tracer: base.tracer, responder: base.responder,
            peers: peers, dispatch: dispatcher.dispatch,
            guards: RequestRouter.Guards(
                gate: base.gate, admission: base.admission, rateLimits: base.rateLimits,
                refusals: base.refusals))
        resumer = RequestResumer(
            delegates: base.delegates, responder: base.responder, reads: handlers.reads,
            coordination: handlers.coordination, leadership: handlers.leadership, inboxes: handlers.inboxes,
            messages: handlers.messages, downloads: store.downloads, queries: queries,
            replies: handlers.replies)
    }
}

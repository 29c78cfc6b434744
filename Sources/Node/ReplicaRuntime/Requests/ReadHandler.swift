import API
import Admission
import HTTP
import NodeServices
import Platform
import Primitives
import Replication
import Store
import Transport
import Watches

/// Serves reads and long polls. Large responses are rendered on another thread.
final class ReadHandler: EnvironmentAccess {
    /// Equal for lists that have the same response in the same state.
    private struct Identity: Hashable {
        let plan: AnyHashable
        let principal: Principal?
        let accessVersion: UInt64
        let isStale: Bool
    }

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let waiters: Waiters
    private let buffers: ResponseBuffers
    private let responder: Responder
    private let permissions: PermissionChecker
    private let staleness: StalenessPolicy
    private let longPolls: LongPollManager
    private let streamer: StreamManager
    private let watches: WatchManager
    private let serviceStates: ServiceStateCache
    private let calls: CallScheduler
    private let refusals: RefusalResponder
    /// Reads that wait until the revision history is complete, at most one per connection.
    private var historicalReads: [(handle: RequestHandle, plan: ReadPlan, deadline: Instant)] = []
    /// Set for a carried shard.
    var siblings: SiblingReader?

    /// The components that send responses.
    struct Output {
        let responder: Responder
        let refusals: RefusalResponder
        let buffers: ResponseBuffers
    }

    /// The components that take over a read that waits or streams.
    struct LongReads {
        let longPolls: LongPollManager
        let streamer: StreamManager
        let watches: WatchManager
    }

    init(
        core: ReplicaCore, admission: AdmissionControl, permissions: PermissionChecker,
        staleness: StalenessPolicy, output: Output, longReads: LongReads
    ) {
        environment = core.environment
        self.core = core
        transport = output.responder.transport
        inFlight = output.responder.inFlight
        waiters = longReads.longPolls.waiters
        calls = admission.scheduler
        refusals = output.refusals
        buffers = output.buffers
        responder = output.responder
        self.permissions = permissions
        self.staleness = staleness
        longPolls = longReads.longPolls
        streamer = longReads.streamer
        watches = longReads.watches
        serviceStates = ServiceStateCache(core: core)
    }

    private func queueable(_ ticket: Ticket, _ plan: ReadPlan, on handle: RequestHandle) -> AnyQueueableCall {
        // The default timeout is meant for finding a leader, and a burst of lists may take longer.
        let isExplicit: Bool = plan.freshness.timeout != responder.api.settings.limits.timeout
        if isExplicit, plan.wait == nil, !ticket.holds(.waiter) {
            ticket.deadline = ticket.startedAt + max(plan.freshness.timeout, CallScheduler.minTimeout)
        }
        return AnyQueueableCall(
            ticket, isOpen: { [transport] in transport.isWaiting(handle) },
            refuse: { [refusals] in refusals.send($0, of: ticket, plan.traits, on: handle) })
    }

    /// Resumes a long poll.
    func resume(_ waiter: Waiter, plan: ReadPlan, isOver: Bool) {
        guard let ticket = inFlight.last(on: waiter.handle) else { return }
        calls.run(queueable(ticket, plan, on: waiter.handle), plan.priority) { [self] in
            check(waiter, plan: plan, isOver: isOver)
        }
    }

    private func check(_ waiter: Waiter, plan: ReadPlan, isOver: Bool) {
        let handle = waiter.handle
        var context = readContext(consistency(plan.freshness))
        if plan.traits.flags.contains(.explain) { context.explanation = explanation(ofReadOn: handle) }
        switch render(plan, on: handle, context) {
        case .wait where isOver: confirmUnchanged(plan, waiter)
        case .wait: waiters.insert(waiter)
        case .offload: renderInBackground(plan, on: handle, context, until: waiter.deadline)
        case let result: deliver(result, to: plan, on: handle)
        }
    }

    /// Resumes a read that waits for a revision.
    func resume(_ waiter: Waiter, plan: ReadPlan, revision: Revision, isOver: Bool) {
        if core.keyspace.revision >= revision {
            attempt(plan, on: waiter.handle, consistency: consistency(plan.freshness), since: now)
        } else if isOver {
            responder.reject(
                waiter.handle, .tooStale, plan.traits, detail: notReached(revision), lag: core.lagMilliseconds
            )
        } else {
            waiters.insert(waiter)
        }
    }

    /// Handles a read whose read index could not be obtained.
    func fail(_ plan: ReadPlan, on handle: RequestHandle, since start: Instant, _ code: ProblemCode) {
        // A stale read can still be served. It needed the read index only to check whether the client's
        // revision is ahead of the cluster.
        if case .stale(nil, _) = plan.freshness.level {
            return attempt(plan, on: handle, consistency: .stale, since: start)
        }
        responder.reject(handle, code, plan.traits)
    }

    private enum ReadPath { case now, later, never }

    /// Decides whether a read is served from the local state now, after a ReadIndex round, or not at all.
    private func readPath(
        _ freshness: ReadConsistency, _ traits: RequestTraits, on handle: RequestHandle
    ) -> ReadPath {
        switch freshness.level {
        case .linearizable where core.isRemoved, .stale where core.isRemovedFromCluster:
            responder.reject(
                handle, .noLeader, traits,
                detail: policy.removalDetail)
            return .never
        case .linearizable: return .later
        case .stale(let maxLag, let orLinearizable):
            guard let maxLag, !core.isLeader else { return .now }
            var current = core.currentAsOf
            if isPlanted(.oldCopyIsFresh), current == nil { current = environment.startedAt }
            if let current, now - current <= maxLag { return .now }
            if orLinearizable { return .later }
            let reason =
                """
                no leader has confirmed this node's state since it started, so the node cannot tell how \
                stale its data is
                """
            responder.reject(
                handle, .tooStale, traits, detail: current == nil ? reason : nil, lag: core.lagMilliseconds)
            return .never
        }
    }

    func read(_ plan: ReadPlan, on handle: RequestHandle) {
        switch readPath(plan.freshness, plan.traits, on: handle) {
        case .now where plan.knownRevision <= core.keyspace.revision:
            attempt(plan, on: handle, consistency: .stale, since: now)
        case .now, .later:
            let token = core.pending.insert(.read(handle, plan, since: now))
            core.requestReadIndex(token: token, deadline: now + plan.freshness.timeout)
        case .never: break
        }
    }

    /// Responds to a read, or makes it wait until its revision is reached or its key has changed.
    func attempt(
        _ plan: ReadPlan, on handle: RequestHandle, consistency: ResponseContext.Consistency,
        since start: Instant,
        readIndex: Instant.TimeAmount? = nil
    ) {
        guard let ticket = inFlight.last(on: handle) else { return }
        if case .range(let query) = plan.target { ticket.readKey = query.range.start }
        if calls.runNow(
            ticket, plan.priority, { perform(plan, on: handle, consistency, since: start, readIndex) })
        {
            return
        }
        calls.enqueue(queueable(ticket, plan, on: handle), plan.priority) { [self] in
            perform(plan, on: handle, consistency, since: start, readIndex)
        }
    }

    private func perform(
        _ plan: ReadPlan, on handle: RequestHandle, _ consistency: ResponseContext.Consistency,
        since start: Instant, _ readIndex: Instant.TimeAmount?
    ) {
        if consistency == .stale, !environment.hasShardLeft, let wanted = plan.freshness.minRevision,
            core.keyspace.revision < wanted
        {
            return longPolls.park(
                handle, .revision(wanted, plan), until: start + plan.freshness.timeout, plan.traits)
        }
        var context = readContext(consistency)
        if plan.target.showsTimers { context.timeLeft = core.timeLeft() }
        if plan.traits.flags.contains(.explain) {
            context.explanation = explanation(ofReadOn: handle, readIndex: readIndex)
        }
        context.defersRendering = responder.defersRendering(on: handle)
        respond(plan, on: handle, context, until: start + (plan.wait ?? .zero))
    }

    /// Responds to a read from the current state. A long poll waits for a change until `deadline`.
    private func respond(
        _ plan: ReadPlan, on handle: RequestHandle, _ context: ResponseContext, until deadline: Instant
    ) {
        var result: ReadResult = render(plan, on: handle, context)
        siblings?.extend(&result, of: plan, context, on: handle)
        switch result {
        case .wait: longPolls.park(handle, .change(plan), until: deadline, plan.traits)
        case .offload: renderInBackground(plan, on: handle, context, until: deadline)
        default: deliver(result, to: plan, on: handle)
        }
    }

    /// Sends a read's result to the client. The result must be a response or a stream.
    private func deliver(_ result: ReadResult, to plan: ReadPlan, on handle: RequestHandle) {
        switch result {
        case .response(let response) where response.body.count > ResponseMemory.smallBytes:
            guard let ticket = inFlight.last(on: handle) else { return }
            if calls.hasMemory(for: ticket, bytes: response.body.count) {
                return sendLarge(response, of: ticket, on: handle)
            }
            // Keeping the response would take the very memory that is missing.
            calls.awaitMemory(queueable(ticket, plan, on: handle), bytes: response.body.count) { [self] in
                attempt(plan, on: handle, consistency: consistency(plan.freshness), since: now)
            }
        case .response(let response): responder.send(handle, response)
        case .pending(let bytes, let render)
        where bytes > HTTPServer.largeOutputInKernel || !calls.node.responses.acceptsEstimate(of: bytes):
            deliver(.response(render()), to: plan, on: handle)
        case .pending(let bytes, let render):
            responder.send(handle, status: 200, PendingResponse(bodyBytes: bytes, render: render))
        case .large(let bytes, let render):
            guard let ticket = inFlight.last(on: handle) else { return }
            guard let work = buffers.rendering(of: bytes, render) else {
                let detail: String = "the response has \(bytes) bytes, for which this node lacks the memory"
                return responder.reject(handle, .overloaded, plan.traits, detail: detail)
            }
            calls.offload(queueable(ticket, plan, on: handle), work) { [self] in
                sendLarge($0, of: ticket, on: handle)
            }
        case .stream(let head, let lines):
            permissions.recordVisibleKeys(of: plan, on: handle)
            responder.sendInParts(handle, head, .lines(lines))
        case .watch(let head, let request): watches.begin(handle, head, request, plan)
        case .lockWatch(let head, let watch):
            staleness.set(maxLag: plan.freshness.maxLag, on: handle)
            streamer.begin(
                LockStateSource(
                    watch.view, states: streamer.lockStates, bookmarks: bookmarks(watch.view.format)),
                head, limit: watch.maxItems, wait: watch.wait, plan.traits, on: handle)
        case .service(var head, let read):
            guard let format = read.view.format else {
                head.body = serviceStates.bytes(of: read.view)
                return deliver(.response(head), to: plan, on: handle)
            }
            staleness.set(maxLag: plan.freshness.maxLag, on: handle)
            streamer.begin(
                ServiceStateSource(read.view, states: serviceStates, bookmarks: bookmarks(format)), head,
                limit: read.maxItems, wait: read.wait, plan.traits, on: handle)
        case .topic(let head, let stream):
            staleness.set(maxLag: plan.freshness.maxLag, on: handle)
            streamer.begin(
                TopicSource(stream, chunks: streamer.topicChunks, core: core, api: responder.api), head,
                limit: stream.maxItems, wait: stream.wait, plan.traits, on: handle)
        case .wait, .offload:
            preconditionFailure(
                "a read that must wait or be rendered in the background cannot be sent to the client yet")
        }
    }

    private func sendLarge(_ response: Response, of ticket: Ticket, on handle: RequestHandle) {
        responder.send(handle, response)
        calls.trackResponse(of: ticket) { [weak buffers] in buffers?.unsentBytes(of: handle) ?? 0 }
    }

    private func bookmarks(_ format: WatchFormat) -> StateBookmarks {
        StateBookmarks(format: format, core: core, staleness: staleness, api: responder.api)
    }

    /// For `?explain`: the time spent on ReadIndex, and the total so far.
    private func explanation(
        ofReadOn handle: RequestHandle, readIndex: Instant.TimeAmount? = nil
    ) -> ResponseContext.Explanation {
        var stages: [ResponseContext.Explanation.Stage] = []
        if let readIndex { stages.append(.init(name: "readindex", duration: readIndex)) }
        if let start = inFlight[handle]?.startedAt {
            stages.append(.init(name: "total", duration: Clock.now() - start))
        }
        return .init(stages: stages)
    }

    private func readContext(_ consistency: ResponseContext.Consistency) -> ResponseContext {
        var context = core.responseContext()
        context.time = wall
        context.consistency = consistency
        if consistency == .stale {
            context.lagMilliseconds = core.isReady ? 0 : core.lagMilliseconds
        }
        return context
    }

    func consistency(_ freshness: ReadConsistency) -> ResponseContext.Consistency {
        freshness.level == .linearizable ? .linearizable : .stale
    }

    /// Renders the response to a read, filtered by the caller's current permissions.
    private func render(
        _ plan: ReadPlan, on handle: RequestHandle, _ context: ResponseContext
    ) -> ReadResult {
        // Passed `inout`, because reading the property would copy the state.
        func render(from keyspace: inout Keyspace) -> ReadResult {
            responder.api.render(
                read: plan, keyspace: keyspace, context: context)
        }
        guard !environment.hasShardLeft else {
            return .response(responder.api.problem(.shardMoved, traits: plan.traits, context: context))
        }
        guard let known = inFlight.caller(on: handle) else { return render(from: &core.borrowedKeyspace) }
        // Check the caller's permissions again only if they may have changed since the request arrived, which
        // is rare.
        if !permissions.isCurrent(known), let rejection = permissions.rejection(on: handle) {
            return .response(
                responder.api.problem(HTTPAPI.problem(rejection), traits: plan.traits, context: context))
        }
        switch plan.target {
        // The permission for the key was already checked, so nothing needs filtering.
        case .key, .history: return render(from: &core.borrowedKeyspace)
        default:
            return responder.api.render(
                read: plan, keyspace: permissions.visibleKeyspace(on: handle), context: context)
        }
    }

    var hasHistoricalReads: Bool { !historicalReads.isEmpty }

    /// Responds to the reads that waited for the revision history to be complete.
    func resumeHistoricalReads() {
        guard !historicalReads.isEmpty, core.keyspace.isHistoryComplete else { return }
        let reads = historicalReads
        historicalReads = []
        for (handle, plan, deadline) in reads where transport.isWaiting(handle) {
            guard let ticket = inFlight.last(on: handle) else { continue }
            calls.run(queueable(ticket, plan, on: handle), plan.priority) { [self] in
                respond(plan, on: handle, readContext(consistency(plan.freshness)), until: deadline)
            }
        }
    }

    /// Renders a read from the current state on the read thread, so that a large response delays no other
    /// client.
    private func renderInBackground(
        _ plan: ReadPlan, on handle: RequestHandle, _ context: ResponseContext, until deadline: Instant
    ) {
        guard core.keyspace.isHistoryComplete || !plan.needsHistory else {
            return historicalReads.append((handle, plan, deadline))
        }
        guard let ticket = inFlight.last(on: handle) else { return }
        typealias Work = PoolWork<(result: ReadResult, revision: Revision)>
        let key: Identity? = plan.identity.map {
            Identity(
                plan: $0, principal: ticket.caller?.principal, accessVersion: core.keyspace.access.version,
                isStale: context.consistency == .stale)
        }
        let pageBytes: Int = responder.api.settings.limits.pageBytes
        let work: Work = Work(key: key, responseBytes: Work.unknownResponseBytes, upTo: pageBytes) {
            [self, level = context.consistency, explanation = context.explanation] reserved in
            let keyspace: Keyspace = permissions.visibleKeyspace(on: handle)
            var context: ResponseContext = readContext(level ?? .stale)
            context.explanation = explanation
            context.isOffloaded = true
            context.reservedBytes = reserved
            if plan.target.showsTimers { context.timeLeft = core.timeLeft() }
            return { [api = responder.api, context] in
                (api.render(read: plan, keyspace: keyspace, context: context), keyspace.revision)
            }
        }
        permissions.recordVisibleKeys(of: plan, on: handle)
        calls.offload(queueable(ticket, plan, on: handle), work) { [self] result, revision in
            // An own store that has left may have been emptied while the read waited for the pool.
            if environment.hasShardLeft, core.shard == nil, core.groupStore.shards.ownPhase == .gone {
                return respond(plan, on: handle, context, until: deadline)
            }
            switch result {
            case .response(let response): sendLarge(response, of: ticket, on: handle)
            case .wait:
                // The next attempt uses the permissions at that time, and sees the changes since the copy.
                ticket.visibleRanges = nil
                var next: ReadPlan = plan
                next.markUnchanged(through: revision)
                respond(next, on: handle, readContext(consistency(plan.freshness)), until: deadline)
            default: deliver(result, to: plan, on: handle)
            }
        }
    }

    /// Handles a long poll that timed out without a change. The "not modified" response is itself a read, so
    /// it must meet the consistency level that the client asked for.
    private func confirmUnchanged(_ plan: ReadPlan, _ waiter: Waiter) {
        var plan = plan
        plan.wait = nil
        let handle = waiter.handle
        if plan.freshness.level == .linearizable, !environment.isStopping, staleness.permanentOutage == nil {
            let token = core.pending.insert(.read(handle, plan, since: now))
            return core.requestReadIndex(token: token, deadline: now + staleness.minTimeout)
        }
        // A node that is shutting down skips the ReadIndex round, and only checks its own lag.
        let maxLag = plan.freshness.level == .linearizable ? .zero : waiter.cause.maxLag
        if let outage = staleness.outage(maxLag: maxLag) { return longPolls.fail(waiter, outage) }
        attempt(plan, on: handle, consistency: .stale, since: now)
    }

    private func notReached(_ wanted: Revision) -> String {
        "this node has applied revision \(core.keyspace.revision), not yet \(wanted)"
    }
}

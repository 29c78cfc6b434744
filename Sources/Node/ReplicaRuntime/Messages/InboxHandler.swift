import API
import HTTP
import NodeServices
import NodeSettings
import Primitives
import Store

/// Serves the requests that read and acknowledge messages.
///
/// Logged messages are shown only after a quorum has confirmed the state, so that a node that is cut off
/// shows none that was consumed.
final class InboxHandler: EnvironmentAccess {
    private struct Read {
        let plan: LocalPlan
        let query: InboxQuery
        let handle: RequestHandle
        var deadline: Instant
    }

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let waiters: Waiters
    private let streams: Streams
    private let delegates: ReplicaDelegates
    private let quorum: QuorumMonitor
    private let responder: Responder
    private let longPolls: LongPollManager
    private let streamer: StreamManager
    private let reader: InboxReader
    let renewer: ParticipantRenewer

    init(
        core: ReplicaCore, delegates: ReplicaDelegates, quorum: QuorumMonitor, responder: Responder,
        longPolls: LongPollManager, streamer: StreamManager, reader: InboxReader
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        waiters = longPolls.waiters
        streams = streamer.streams
        self.delegates = delegates
        self.quorum = quorum
        self.responder = responder
        self.longPolls = longPolls
        self.streamer = streamer
        self.reader = reader
        renewer = ParticipantRenewer(
            core: core, submitter: reader.submitter, waiters: longPolls.waiters, streams: streamer.streams)
    }

    /// Returns false for a request that does not concern an inbox.
    func serve(_ plan: LocalPlan, on handle: RequestHandle) -> Bool {
        switch plan.view {
        case .inbox(let query):
            attempt(Read(plan: plan, query: query, handle: handle, deadline: now + (query.wait ?? .zero)))
        case .acknowledge(let request): acknowledge(request, plan, on: handle)
        default: return false
        }
        return true
    }

    func resume(_ waiter: Waiter, plan: LocalPlan, isOver: Bool) {
        guard case .inbox(let query) = plan.view, !longPolls.dropIfSilent(waiter.handle) else { return }
        attempt(
            Read(plan: plan, query: query, handle: waiter.handle, deadline: isOver ? now : waiter.deadline))
    }

    func rowChanged(_ row: RowKey) {
        guard !waiters.isEmpty || streams.count > 0 else { return }
        if let name = row.inboxName ?? row.participant { return wake(name) }
        guard row == .broadcasts else { return }
        for member in memberList.members { wake(member.name) }
    }

    func wake(_ name: String) {
        waiters.wake(.inbox(name))
        streams.wake(.inbox(name))
        streams.wake(.topic(.inbox(name)))
    }

    /// Returns false if it has rejected or redirected the request, or will call `retry`.
    private func isServed(
        _ name: String, _ plan: LocalPlan, on handle: RequestHandle, isConfirmed: Bool,
        retry: @escaping () -> Void
    ) -> Bool {
        let location: ParticipantLocation = reader.location(of: name)
        if location == .unknown, !isConfirmed {
            confirm(plan, on: handle, then: retry)
        } else if let response = responder.api.render(
            location: location, of: plan, context: core.responseContext())
        {
            responder.send(handle, response)
        }
        return location == .local
    }

    private func confirm(
        _ plan: LocalPlan, on handle: RequestHandle, orElse fallback: (() -> Void)? = nil,
        then next: @escaping () -> Void
    ) {
        if let fallback, quorum.failureReason != nil { return fallback() }
        let token: UInt64 = core.pending.insert(
            .inboxRead(handle) { [self] failure in
                guard transport.isWaiting(handle) else { return }
                guard let failure else { return next() }
                if let fallback { fallback() } else { responder.reject(handle, failure, plan.traits) }
            })
        core.requestReadIndex(token: token, deadline: now + plan.freshness.timeout)
    }

    // MARK: Reads

    private func attempt(_ read: Read, isConfirmed: Bool = false) {
        let (query, handle): (InboxQuery, RequestHandle) = (read.query, read.handle)
        let retry: () -> Void = { [self] in attempt(read, isConfirmed: true) }
        guard isServed(query.participant, read.plan, on: handle, isConfirmed: isConfirmed, retry: retry)
        else {
            return
        }
        renewer.noteReader(of: query.participant)
        if let stream = query.stream {
            if isConfirmed { return begin(stream, read) }
            let fallback: (() -> Void)? =
                reader.usesLinks(query.participant) ? { [self] in begin(stream, read) } : nil
            return confirm(read.plan, on: handle, orElse: fallback, then: retry)
        }
        // Unless the response is sent now, one message of each kind tells enough.
        let isFinal: Bool = isConfirmed && !(query.consumes && core.keyspace.hasInboxes)
        let hasLinks: Bool = !reader.linkMessages(query, limit: 1).isEmpty
        let batch: InboxBatch = reader.peek(query, limit: isFinal || hasLinks ? query.max : 1)
        if batch.count == 0, now < read.deadline { return park(read) }
        if batch.logged.isEmpty, hasLinks || isConfirmed { return respond(read, with: batch) }
        let fallback: (() -> Void)? =
            reader.usesLinks(query.participant) ? { [self] in respondWithoutQuorum(read) } : nil
        if !batch.logged.isEmpty, query.consumes, core.keyspace.hasInboxes {
            return take(read, limit: query.max - batch.fromLinks.count, orElse: fallback)
        }
        if isConfirmed { return respond(read, with: batch) }
        confirm(read.plan, on: handle, orElse: fallback, then: retry)
    }

    private func park(_ read: Read) {
        let needsQuorum: Bool = !reader.usesLinks(read.query.participant)
        longPolls.park(
            read.handle, .message(read.plan, needsQuorum: needsQuorum), until: read.deadline, read.plan.traits
        )
    }

    private func take(_ read: Read, limit: Int, orElse fallback: (() -> Void)?) {
        let (query, handle): (InboxQuery, RequestHandle) = (read.query, read.handle)
        if let fallback, quorum.failureReason != nil { return fallback() }
        reader.take(query, limit: limit, on: handle) { [self] result in
            switch result {
            case .success(var batch):
                guard transport.isWaiting(handle) else {
                    return reader.giveBack(batch, to: query.participant)
                }
                batch.fromLinks = reader.linkMessages(query, limit: query.max - batch.count)
                // Another reader was faster.
                if batch.count == 0, now < read.deadline { return park(read) }
                respond(read, with: batch)
            case .failure(let problem):
                guard transport.isWaiting(handle) else { return }
                if let fallback, problem.code.status >= 500 { return fallback() }
                responder.reject(handle, problem.code, read.plan.traits, detail: problem.detail)
            }
        }
    }

    private func respondWithoutQuorum(_ read: Read) {
        let batch: InboxBatch = InboxBatch(fromLinks: reader.linkMessages(read.query, limit: read.query.max))
        respond(read, with: batch, warning: "this node has no quorum, and omits logged messages")
    }

    private func respond(_ read: Read, with batch: InboxBatch, warning: String? = nil) {
        let name: String = read.query.participant
        let items: [InboxItem] = reader.show(batch, read.query)
        if read.query.consumes { reader.consume(batch, read.query) }
        var response: Response = responder.api.render(
            inbox: items, depth: reader.depth(of: name), traits: read.plan.traits,
            context: core.responseContext())
        let warning: String? =
            warning ?? reader.otherHolder(of: name).map { "\($0) is unreachable, and may have more messages" }
        if let warning { response.setField("Parley-Warning", warning) }
        responder.send(read.handle, response)
    }

    private func begin(_ stream: InboxStream, _ read: Read) {
        let source: InboxSource = InboxSource(
            read.query, stream.format, on: read.handle, reader: reader, streams: streams,
            longPolls: longPolls,
            responder: responder)
        let traits: RequestTraits = read.plan.traits
        streamer.begin(
            source, responder.api.inboxStream(stream, traits: traits, context: core.responseContext()),
            limit: stream.maxItems, wait: stream.wait, traits, on: read.handle)
    }

    // MARK: Acknowledgements

    private func acknowledge(
        _ request: InboxAcknowledgement, _ plan: LocalPlan, on handle: RequestHandle,
        isConfirmed: Bool = false
    ) {
        let name: String = request.participant
        let retry: () -> Void = { [self] in acknowledge(request, plan, on: handle, isConfirmed: true) }
        guard isServed(name, plan, on: handle, isConfirmed: isConfirmed, retry: retry) else { return }
        renewer.noteReader(of: name)
        let found: InboxSelection? = reader.find(request)
        guard found != nil || isConfirmed else { return confirm(plan, on: handle, then: retry) }
        let respond: (Int) -> Void = { [self] logged in
            let count: Int =
                logged
                + (delegates.links?.consume(found?.fromLinks ?? [], from: name, by: found?.channel) ?? 0)
            responder.send(
                handle,
                responder.api.render(
                    acknowledged: count, depth: reader.depth(of: name), traits: plan.traits,
                    context: core.responseContext()))
        }
        guard let offsets = found?.offsets, !offsets.isEmpty else { return respond(0) }
        reader.acknowledge(offsets, in: name, by: found?.channel, on: handle) { [self] result in
            switch result {
            case .success(let outcome): if case .consumed(let count) = outcome { respond(count) }
            case .failure(let problem):
                responder.reject(handle, problem.code, plan.traits, detail: problem.detail)
            }
        }
    }
}

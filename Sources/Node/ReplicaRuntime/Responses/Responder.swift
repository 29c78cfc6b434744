package import API
import Admission
import Clocks
import Consensus
package import HTTP
import Messaging
package import NodeServices
package import NodeSettings
import Platform
package import Primitives
import Store
import Transport

/// The one path by which responses reach clients. It counts, audits and traces each of them.
package final class Responder: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    package let transport: any ClientTransport
    package let inFlight: InFlightRequests
    private let metrics: NodeMetrics
    private let doctor: Doctor
    private let quorum: QuorumMonitor
    private let tracer: RequestTracer
    private let clocks: ClockService
    private let buffers: ResponseBuffers
    private let auditor: AuditRecorder
    /// Routes and parses requests, and renders their responses.
    package private(set) var api: HTTPAPI
    /// The path under which a namespace is served.
    private let pathPrefix: String?
    /// The name of the shard, if the namespace has several.
    private let shard: String?
    /// Set by ``ReplicaTurn``, which knows the components that keep state for requests.
    var onClosed: (RequestHandle) -> Void = { _ in }
    /// Takes back a request that its shard's move has failed. Set for the shards of namespaces.
    var onMoved: ((Request, RequestHandle) -> Void)?

    /// The components that record each response.
    struct Observers {
        let metrics: NodeMetrics
        let doctor: Doctor
        let tracer: RequestTracer
        let auditor: AuditRecorder
    }

    init(
        core: ReplicaCore, transport: any ClientTransport, inFlight: InFlightRequests, quorum: QuorumMonitor,
        clocks: ClockService, buffers: ResponseBuffers, observers: Observers
    ) {
        environment = core.environment
        self.core = core
        self.transport = transport
        self.inFlight = inFlight
        metrics = observers.metrics
        doctor = observers.doctor
        self.quorum = quorum
        tracer = observers.tracer
        self.clocks = clocks
        self.buffers = buffers
        auditor = observers.auditor
        api = HTTPAPI(environment.configuration, environment.memberList)
        pathPrefix = api.settings.pathPrefix
        shard = environment.configuration.namespace.flatMap { Namespace.split($0).shard == nil ? nil : $0 }
    }

    func updateMemberNames() {
        api.update(members: memberList.members.map(\.name))
    }

    /// Makes every component drop its state for a request that was aborted, or whose client is gone.
    package func notifyClosed(_ handle: RequestHandle) { onClosed(handle) }

    /// Records that a request's response was sent or has started.
    func recordResponse(on handle: RequestHandle, _ response: borrowing Response) {
        if let request = inFlight[handle] { recordResponse(to: request, response) }
    }

    package func recordResponse(to request: InFlightRequest, _ response: borrowing Response) {
        let status: Int = response.status
        if onMoved != nil { request.routable = nil }
        request.conclude(
            isDenied: response.problem?.isAccessDenial == true,
            count: { metrics.recordResponse(request, status, at: now) },
            audit: { auditor.recordResponse(to: request, response) })
    }

    /// Adds the trace and clock headers that the request asked for to its response, and makes its links stay
    /// in the namespace.
    func addHeaders(to response: inout Response, for handle: RequestHandle) {
        if let pathPrefix { response.prefixLinks(with: pathPrefix) }
        if let shard { response.addField("Parley-Shard", shard) }
        if tracer.trace(of: handle) != nil { tracer.endTrace(of: handle, &response, using: api) }
        if let time = clocks.takeResponseTime(for: handle) { api.add(time, to: &response) }
    }

    package func send(_ handle: RequestHandle, _ response: consuming Response) {
        if response.status >= 400 {
            if response.status >= 503, followsShard(handle, &response) { return }
            addRequestID(to: &response, for: handle)
        }
        if response.body.count > ChunkedBody.threshold { return sendInParts(handle, response) }
        recordResponse(on: handle, response)
        addHeaders(to: &response, for: handle)
        transport.respond(to: handle, response)
    }

    /// Returns true if the request goes to its shard's new group, instead of getting this error. The error of
    /// a relayed request gets a mark, so that the relaying node does the same.
    private func followsShard(_ handle: RequestHandle, _ error: inout Response) -> Bool {
        guard let onMoved, !core.acceptsWrites, let record = inFlight[handle], var request = record.routable,
            error.status == 503 || error.status == 504 && request.field("idempotency-key") != nil,
            transport.isWaiting(handle)
        else { return false }
        if record.waitingSince != nil {
            let elapsed: Instant.TimeAmount =
                (request.interruptedWait?.elapsed ?? .zero) + (now - record.startedAt)
            request.interruptedWait = InterruptedWait(elapsed: elapsed, waiter: record.keptWaiter)
        }
        guard transport.origin(of: handle) == nil else {
            error.addField(RelayMessage.movedHeader, "1")
            if let wait = request.interruptedWait { error.addField(InterruptedWait.field, wait.text) }
            return false
        }
        record.routable = nil
        record.conclude(isDenied: false, count: {}, audit: {})
        inFlight.remove(handle)
        tracer.requestClosed(handle)
        onMoved(request, handle)
        return true
    }

    /// Gives the error of a write an ID, even if it was rejected early. A relaying node adds its own.
    private func addRequestID(to response: inout Response, for handle: RequestHandle) {
        guard let request = inFlight[handle], !request.audited.method.isSafe,
            transport.origin(of: handle) == nil, response.fieldText("Parley-Request-Id") == nil,
            // A new ID is in no log, so it would misreport a request that may have had an effect.
            request.id != nil || response.status != 500 && response.status != 504
        else { return }
        let id: RequestID = request.id ?? core.nextRequestID().sent(by: request.caller)
        response.addField("Parley-Request-Id", id.description)
    }

    /// Whether it pays to leave the rendering of a response to the thread of its connection. That thread
    /// can't add the headers of a namespace, a trace or a clock.
    func defersRendering(on handle: RequestHandle) -> Bool {
        transport.rendersElsewhere(handle) && pathPrefix == nil && tracer.trace(of: handle) == nil
            && !clocks.isTimestamped(handle)
    }

    /// Sends the response to a request that has succeeded, if ``defersRendering(on:)``.
    func send(_ handle: RequestHandle, status: Int, _ response: PendingResponse) {
        recordResponse(on: handle, Response(status: status))
        transport.respond(to: handle, response)
    }

    /// Leaves the response to a write to the thread of its connection. Returns false if that is not possible.
    func deferResponse(
        to plan: WritePlan, _ outcome: Outcome, _ context: ResponseContext, on handle: RequestHandle
    ) -> Bool {
        guard defersRendering(on: handle), let (status, bytes) = plan.summary(of: outcome),
            bytes <= ResponseMemory.smallBytes
        else { return false }
        let response: PendingResponse = PendingResponse(bodyBytes: bytes) {
            [api, context = context.withoutTimers] in
            let rendered: Response = api.render(write: plan, outcome: outcome, context: context)
            invariant(rendered.status == status, "the summary must predict the status")
            return rendered
        }
        send(handle, status: status, response)
        return true
    }

    package func reject(
        _ handle: RequestHandle, _ code: ProblemCode, _ traits: RequestTraits, detail: String? = nil,
        requestID: RequestID? = nil, lag: Int64? = nil, explanation: ResponseContext.Explanation? = nil,
        isExpected: Bool = false
    ) {
        // Expected errors, such as "no leader" in response to a query for the leader, do not count as
        // rejections in `parley doctor`.
        if !isExpected { doctor.recordRejection(code, at: now) }
        var context = core.responseContext()
        context.requestID = requestID
        context.lagMilliseconds = lag
        context.explanation = explanation
        let detail = detail ?? quorum.detail(for: code)
        send(handle, api.problem(code, detail: detail, traits: traits, context: context))
    }

    /// Returns true if it has rejected the request, because the peers no longer listen to this node.
    package func rejectIfRemoved(_ handle: RequestHandle, _ traits: RequestTraits) -> Bool {
        if core.isRemoved { reject(handle, .noLeader, traits, detail: policy.removalDetail) }
        return core.isRemoved
    }

    /// Returns whether a request is handled on this node; if not, it was redirected or rejected.
    func mayServeLocally(
        _ routing: Routing, _ target: [UInt8], _ traits: RequestTraits, on handle: RequestHandle
    ) -> Bool {
        if rejectIfRemoved(handle, traits) { return false }
        guard routing != .forward, core.raft.role != .leader else { return true }
        if core.leaderHint == nil {
            reject(handle, .noLeader, traits)
        } else if routing == .never {
            reject(handle, .notLeader, traits)
        } else {
            send(handle, api.redirect(target: target, traits: traits, context: core.responseContext()))
        }
        return false
    }

    /// Starts a response whose body is sent in chunks.
    func sendInParts(
        _ handle: RequestHandle, _ head: consuming Response, length: Int? = nil, _ body: ChunkedBody.Source
    ) {
        recordResponse(on: handle, head)
        addHeaders(to: &head, for: handle)
        transport.limitUnsent(handle, to: HTTPServer.largeOutputInKernel)
        if transport.beginStream(handle, head, length: length, isFinite: true) {
            let ticket: Ticket =
                inFlight.last(on: handle) ?? Ticket(client: ClientInfo(transport.connectionInfo(of: handle)))
            ticket.deadline = .never
            buffers.add(body, of: ticket, for: handle)
        }
    }

    /// Sends a large rendered body in chunks, because copying it all at once would be slow.
    func sendInParts(_ handle: RequestHandle, _ response: consuming Response) {
        let body = response.body
        response.body = []
        sendInParts(handle, response, length: body.count, .bytes(body, sent: 0))
    }

    package func rejectPeer(_ handle: RequestHandle, _ code: ProblemCode, _ detail: String) {
        let response = api.problem(code, detail: detail, context: core.responseContext())
        transport.respond(to: handle, response)
    }

    /// Rejects a peer request that lacks valid peer credentials. The response reveals nothing about the
    /// cluster.
    package func rejectUnprovenPeer(on handle: RequestHandle) {
        let response = api.problem(.unprovenPeer, context: ResponseContext(revision: .zero))
        transport.respond(to: handle, response)
    }
}

extension HTTPAPI {
    package init(_ configuration: NodeConfiguration, _ memberList: MemberList) {
        var settings = HTTPAPI.Settings(
            nodeName: configuration.name, advertisedURL: memberList.localMember.clientURL,
            clusterName: configuration.clusterName, version: parleyVersion)
        settings.pathPrefix = configuration.namespace.map { "/ns/\($0)" }
        settings.corsOrigins = configuration.corsOrigins
        settings.hasUnpublishedDNS = configuration.dnsPort?.namesPublicServices == false
        settings.limits.importedValueBytes = max(
            settings.limits.valueBytes, configuration.etcdOptions.maxRequestBytes)
        settings.limits.pageBytes = configuration.memory.share(of: .max)
        settings.limits.passwordHashBytes = PasswordHash.maxMemory(within: configuration.memory.limit)
        settings.memberNames = memberList.members.map(\.name)
        settings.timeZoneFile = TimeZoneDatabase.file(named:)
        settings.algorithms =
            [.raft, .membership, .link, .clock, .event, .broadcast, .lease]
            + LockKind.allCases.map { .lock($0) } + [.task, .job, .group]
        self.init(settings: settings)
    }
}

extension Problem {
    /// The error for a request that has reached a group which no longer serves its shard.
    package static var shardMoved: Problem {
        Problem(.namespaceUnavailable, "the shard is moving to other replicas: try again")
    }
}

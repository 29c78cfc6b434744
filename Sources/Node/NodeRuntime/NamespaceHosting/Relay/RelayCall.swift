import API
import Admission
import HTTP
import JSON
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Security
import Store
import Transport

/// One request to a namespace's replicas. It tries again only if Parley itself has refused the request, if
/// the request was never sent, or if the replicas apply it once however often it arrives.
final class RelayCall {
    typealias Attempt = (node: NodeID, call: PeerCall)

    enum Event {
        /// The next part of the response. Only the first has a head.
        case part(head: Response?, length: Int?, body: [UInt8], isLast: Bool)
        case failed(Problem)
    }

    /// An attempt as a command in a frame, which has brought no plain result.
    struct FirstAttempt {
        enum End {
            /// The replica has executed nothing, and is not at fault.
            case declined
            case failed(String, mayHaveExecuted: Bool)
            /// The frame has reached no replica, or a proxy has lost the response.
            case unserved(Response)
            case responded(Response)
        }

        let node: NodeID
        let startedAt: Instant
        let write: RelayMessage.Write?
        let end: End
    }

    /// For how long replicas that can't be reached are tried again. `ParleyClient` divides its 5 s among
    /// three endpoints, and should get the cause before it gives up on one.
    private static let retryDuration = Instant.TimeAmount.milliseconds(1_200)
    /// A replica that takes longer than this to reject a request has already waited for a leader.
    static let quickRejection = Instant.TimeAmount.milliseconds(500)
    /// How much longer than its timeout a request may take, to transfer and render large bodies.
    static let grace = Instant.TimeAmount.seconds(5)

    private static let maxControlBytes: Int = 1 << 10
    /// A node can't confirm a request until its body has arrived, which may take long for a larger one.
    private static let maxQuickBodyBytes: Int = 64 << 10

    private unowned let client: RelayClient
    private let name: String
    private let shard: ShardID
    private let shardCount: Int
    private let handle: RequestHandle
    /// Set until the next attempt.
    private var first: FirstAttempt?
    /// Gets the request instead of the handler getting an error, if it must choose its shard again.
    var onDivided: ((Request) -> Void)?
    /// The last group that has said that it does not serve the shard.
    private var refusedBy: GroupID?
    let owner: FlowKey
    private var content: RelayMessage.Content
    private var handler: ((Event) -> Void)?
    /// Whether the response's head may wait for an event, and whether the call may last indefinitely.
    private let waits: Bool, isLongLived: Bool
    let isWatch: Bool
    /// Any other replica would forward a write once more. A snapshot is created where it will be read.
    private let preference: ReplicaSelector.Preference
    /// When a read of one key gives up on its first replica, so that another can still respond in time.
    private var failoverAt: Instant = .never
    private let startedAt: Instant, deadline: Instant
    private var retryUntil: Instant
    private var number: UInt64 = 0
    /// Nil between two rounds of attempts.
    private var attempt: Attempt?
    private var (sentAt, wasAlive, hasHead) = (Instant.zero, false, false)
    private var monitor: ResponseMonitor = ResponseMonitor()
    private var isMonitored: Bool = false
    private var untried: [NodeID] = []
    private var failures: [String] = []
    /// The last 503 response of a replica, which the client gets if no other replica serves the request.
    private var rejection: Event?
    /// Whether an earlier attempt may have applied the write, so that no error may claim the opposite.
    private var isUncertain = false

    init(
        _ request: Request, to namespace: Namespace, for handle: RequestHandle, hold: HoldDescriptor? = nil,
        id: RequestID? = nil, after first: FirstAttempt? = nil, through client: RelayClient
    ) {
        let api = client.responder.api
        (self.client, name, startedAt) = (client, namespace.name, first?.startedAt ?? client.now)
        shard = namespace.shardID
        shardCount = namespace.sharding.count
        self.first = first
        self.handle = handle
        owner = client.owner(of: handle, in: namespace.name)
        var info: ConnectionInfo = client.transport.connectionInfo(of: handle)
        if client.root.level < .datedCertificates { info.certificate?.issuedAt = nil }
        content = .init(
            request: request, group: namespace.group, accessVersion: client.root.accessVersion, client: info,
            hold: hold)
        content.shard = namespace.address
        content.write =
            first?.write ?? id.map { RelayMessage.Write(id: $0, stamp: client.stamp(for: namespace.shardID)) }
        preference =
            request.hasPathPrefix("/snapshots") ? .stable : request.method.isSafe ? .nearest : .leader
        let timeout = api.timeout(of: request)
        retryUntil = startedAt + min(Self.retryDuration, timeout - .milliseconds(200))
        let wait = api.longestWait(of: request)
        isWatch = api.isWatch(request)
        (waits, isLongLived) = (wait > .zero, api.isLongLived(request) || isWatch)
        deadline = startedAt + timeout + wait + Self.grace
        if request.method.isSafe, !isLongLived, request.hasPathPrefix("/kv/") {
            failoverAt = startedAt + Self.failoverTime(within: timeout)
        }
        guard let first else { return }
        untried = client.selector.candidates(of: namespace, preferring: preference).reversed()
        untried.removeAll { $0 == first.node }
    }

    /// How long a read of one key waits for its first replica.
    static func failoverTime(within timeout: Instant.TimeAmount) -> Instant.TimeAmount {
        max(quickRejection, .milliseconds(Int(timeout.milliseconds / 2)))
    }

    /// The ID of the write's latest attempt.
    var requestID: RequestID? { content.write?.id }

    /// Sends the request. The handler may be called before this returns.
    func start(_ handler: @escaping (Event) -> Void) {
        if let first {
            self.handler = handler
            return resume(after: first.end)
        }
        let hasRoom: Bool = client.hasRoom(for: owner, isLongLived: isLongLived) {
            CallClass.isRenewal(
                client.responder.api.plan(for: content.request).operation,
                size: content.request.body.count, in: nil)
        }
        // An existing hold must not be lost to other clients' requests.
        guard content.hold != nil || hasRoom else {
            return handler(
                .failed(Problem(.overloaded, "this node relays \(client.callCount) requests already")))
        }
        self.handler = handler
        beginRound()
    }

    private func resume(after end: FirstAttempt.End) {
        switch end {
        case .declined: beginRound()
        case .failed(let reason, let mayHaveExecuted):
            if failoverAt <= client.now { failoverAt = .never }
            fail(reason, mayHaveExecuted: mayHaveExecuted)
        case .unserved(let response): receiveUnserved(response, body: response.body)
        case .responded(var head):
            let body: [UInt8] = exchange(&head.body, with: [])
            deliver(head, length: nil, body: body, isLast: true)
        }
    }

    private var node: NodeID? { attempt?.node ?? first?.node }

    /// Requests that keep a lease alive must not wait behind large values or lists.
    private var trafficClass: TrafficClass {
        let request: Request = content.request
        let isSmall: Bool = request.body.count <= Self.maxControlBytes && !request.hasPathPrefix("/kv")
        return content.hold != nil || isSmall && (!request.method.isSafe || request.hasPathPrefix("/leases/"))
            ? .control : .relay
    }

    /// Whether a replica keeps a lease or a place in a queue for as long as it takes the call to be open.
    var keepsResources: Bool {
        isMonitored && (content.hold != nil || isLongLived && !isWatch && !content.request.method.isSafe)
    }

    var isUrgent: Bool { !hasHead && (node == nil || !waits) }

    func acknowledge(_ count: Int) {
        monitor.acknowledge(count)
        if count > 0, let attempt { client.peers.acknowledge(count, of: attempt.call) }
    }

    /// Ends the call without an event. The replica releases a hold only if `clientClosed` is set.
    func cancel(clientClosed: Bool = false) {
        guard handler != nil else { return }
        handler = nil
        client.end(number, attempt.take(), clientClosed: clientClosed)
    }

    /// Passes the remaining events to another handler.
    func redirect(to handler: @escaping (Event) -> Void) { self.handler = handler }

    /// Makes later calls prefer another replica.
    func avoidReplica() { if let node { client.selector.avoid(node, for: content.group) } }

    // MARK: Attempts

    private func beginRound() {
        let current: Namespace? = client.host.catalogue[name]
        guard
            let namespace = current?.shardID == shard && current?.sharding.count == shardCount
                ? current.map(location) : client.host.pendingSeed(of: shard)
        else {
            if client.host.isDivided(name, from: shardCount) { return followDivision() }
            let problem: Problem =
                current == nil
                ? HTTPAPI.problem(NamespaceRejection.notFound(name))
                : Problem(.namespaceUnavailable, "the namespace '\(name)' has just been replaced")
            return finish(
                .failed(isUncertain ? Problem(.outcomeUnknown, problem.detail) : problem))
        }
        content.group = namespace.group
        content.shard = namespace.address
        untried = client.selector.candidates(of: namespace, preferring: preference).reversed()
        failures = []
        tryNext()
    }

    /// A new shard might not recognize a further copy of a write, except by its idempotency key.
    private func followDivision() {
        let isKeyedWait: Bool = waits && content.request.field("idempotency-key") != nil
        guard let onDivided, !isUncertain || isKeyedWait else {
            let code: ProblemCode = isUncertain ? .outcomeUnknown : .namespaceUnavailable
            return finish(.failed(Problem(code, "'\(name)' has just been divided into more shards")))
        }
        cancel()
        onDivided(content.request)
    }

    /// During a move, the shard is in whichever of the two groups has not refused it last.
    private func location(of entry: Namespace) -> Namespace {
        guard let refusedBy else { return client.host.location(of: entry) }
        return refusedBy == entry.group ? client.host.destination(of: entry) ?? entry : entry
    }

    /// Handles the response of a group that does not serve the shard.
    private func followShard(mayHaveExecuted: Bool) {
        let isFirst: Bool = exchange(&refusedBy, with: content.group) == nil
        if mayHaveExecuted {
            isUncertain = true
            content.write?.stamp.copy = 1
        } else if !isUncertain, content.write != nil,
            let id = client.requestID(for: content.request, on: handle)
        {
            // The old group may have applied the request under its ID, and let it wait.
            content.write = RelayMessage.Write(id: id, stamp: client.stamp(for: shard))
        }
        let api: HTTPAPI = client.responder.api
        let patience: Instant.TimeAmount =
            api.longestWait(of: content.request) + api.timeout(of: content.request)
        retryUntil = startedAt + (patience - .milliseconds(200))
        rejection = nil
        untried = []
        failures = ["it is moving to other replicas"]
        if isFirst { beginRound() } else { tryNext() }
    }

    private func tryNext() {
        first = nil
        client.end(number, attempt.take())
        number = client.register(self)
        if let next = untried.popLast() {
            monitor = ResponseMonitor()
            isMonitored = client.monitorsCalls
            let call: PeerCall = client.send(
                content, to: next, as: number, trafficClass, isMonitored: isMonitored
            ) { [self] in receive($0) }
            attempt = (next, call)
            sentAt = client.now
            wasAlive = client.selector.gossipState(of: next) == .alive
            return
        }
        if let rejection, !isUncertain { return finish(rejection) }
        guard isUncertain && content.write == nil || retryUntil <= client.now else { return }
        let causes = failures.isEmpty ? "" : " (\(failures.joined(separator: "; ")))"
        finish(
            .failed(
                Problem(
                    isUncertain ? .outcomeUnknown : .namespaceUnavailable,
                    "no replica of '\(name)' can be reached\(causes)")))
    }

    private func finish(_ event: Event) {
        client.end(number, attempt.take())
        handler.take()?(event)
    }

    /// Handles an attempt that has ended without a complete response.
    private func fail(_ reason: String, mayHaveExecuted: Bool) {
        guard let node else { return }
        avoidReplica()
        let cause = "\(client.name(of: node)): \(reason)"
        let isSafe = content.request.method.isSafe
        let mayRepeat =
            !mayHaveExecuted || isSafe || content.write != nil
            || content.request.field("idempotency-key") != nil
        // The replica may have adopted the waiter, and would then release what another one grants.
        let mayBeAdopted: Bool =
            mayHaveExecuted && content.hold == nil && content.request.interruptedWait?.waiter != nil
        if !hasHead, mayRepeat, !mayBeAdopted, client.now < deadline {
            failures.append(cause)
            if mayHaveExecuted, !isSafe {
                isUncertain = true
                content.write?.stamp.copy = 1
            }
            return tryNext()
        }
        let detail = "the replica of '\(name)' did not finish its response (\(cause))"
        finish(
            .failed(Problem(isSafe ? .namespaceUnavailable : .outcomeUnknown, detail)))
    }

    /// A replica rejects the retry of a poll that found nothing. With an idempotency key, it can safely poll
    /// again under a new stamp. Returns whether to do so.
    private func restamp() -> Bool {
        guard let write = content.write, write.stamp.copy > 0, client.now - sentAt < Self.quickRejection,
            content.request.field("idempotency-key") != nil
        else { return false }
        content.write?.stamp = client.stamp(for: shard)
        return true
    }

    /// Handles a response that no replica has served. A proxy may send any status after passing a request on.
    private func receiveUnserved(_ response: Response, body: [UInt8]) {
        let status: Int = response.status
        if status == 403, let node { client.gate.keyring.compare(with: client.name(of: node)) }
        let json: JSONValue? = try? JSONValue(parsing: body)
        guard response.isRefusal(withBody: json) else {
            return fail("a proxy has responded with \(status)", mayHaveExecuted: true)
        }
        let detail: String? = status == 503 ? json?["detail"]?.string : nil
        let hint: String = client.root.core.isRemoved ? "; this node was removed" : ""
        fail(detail ?? "it rejected the request with \(status)\(hint)", mayHaveExecuted: false)
    }

    private func receive(_ report: CallReport) {
        guard handler != nil else { return }
        var report: CallReport = report
        var head: Response?
        if let (status, lines) = report.head {
            var response = Response(status: status, fieldLines: lines)
            guard let mark = response.fieldText(RelayMessage.servedHeader.description) else {
                return receiveUnserved(response, body: report.body)
            }
            if response.fieldText(RelayMessage.movedHeader.description) != nil {
                if let wait = InterruptedWait(response.fieldText(InterruptedWait.field.description)) {
                    content.request.interruptedWait = wait
                }
                return followShard(mayHaveExecuted: status != 503)
            }
            monitor.recordHead(isTerminated: isMonitored && mark == RelayMessage.terminatedValue.description)
            response.removeField(RelayMessage.servedHeader)
            if preference == .leader, let leader = response.fieldText("Parley-Served-By") {
                client.selector.recordLeader(leader, of: content.group)
            } else if preference == .leader, status < 300, let node {
                // Otherwise writes would go back to a deposed leader as soon as it responds again.
                client.selector.recordLeader(client.name(of: node), of: content.group)
            }
            head = response
        }
        monitor.record(&report.body)
        if case .success? = report.end, !monitor.isComplete {
            if hasHead { handler?(.part(head: nil, length: nil, body: report.body, isLast: false)) }
            return fail("its response was cut off", mayHaveExecuted: true)
        }
        if case .failure(let error)? = report.end, head != nil || !hasHead {
            if !error.reached, let node { client.recordConnectFailure(of: node) }
            // A live node that is slow to connect is busy, for example with TLS handshakes.
            if !error.reached, client.now - sentAt > Self.quickRejection, let node,
                client.selector.gossipState(of: node) == .alive
            {
                retryUntil = min(
                    client.now + Self.quickRejection,
                    startedAt + client.responder.api.timeout(of: content.request))
            }
            return fail(
                error.reason, mayHaveExecuted: error.reached)
        }
        let isLast = if case .success? = report.end { true } else { false }
        let length = isLast || monitor.isTerminated ? nil : report.field("content-length").flatMap { Int($0) }
        deliver(head, length: length, body: report.body, isLast: isLast)
        if case .failure(let error)? = report.end, handler != nil {
            fail(error.reason, mayHaveExecuted: true)
        }
    }

    /// Passes on a part of a replica's response, unless another attempt may do better.
    private func deliver(_ head: Response?, length: Int?, body: [UInt8], isLast: Bool) {
        var head: Response? = head
        if head?.status == 504, let node, restamp() {
            untried.append(node)
            return tryNext()
        }
        if isUncertain, let head, head.status != 503, !head.accountsForEarlierAttempts {
            let detail =
                "one replica of '\(name)' did not respond, and the next rejected it with \(head.status)"
            return finish(.failed(Problem(.outcomeUnknown, detail)))
        }
        if let id = content.write?.id { head?.identifyError(by: id) }
        let event = Event.part(head: head, length: length, body: body, isLast: isLast)
        if head?.status == 503 {
            avoidReplica()
            // A replica that stops abandons the waiter that it has adopted.
            content.request.interruptedWait?.waiter = nil
            if isUncertain || isLast && client.now - startedAt < Self.quickRejection {
                rejection = event
                return tryNext()
            }
        }
        if !exchange(&hasHead, with: true), !isLast {
            client.recordHead(of: number)
            content.request.body = []
        }
        if isLast { return finish(event) }
        handler?(event)
    }

    // MARK: Liveness

    func confirm(sent: UInt64) { monitor.confirm(sent: sent) }

    /// Called once a second. Returns the node that must confirm the attempt, if it has no channel.
    func checkLiveness() -> NodeID? {
        guard handler != nil, let (node, call) = attempt else { return nil }
        let needsReport: Bool = isMonitored && client.peers.isTransfer(call)
        let isUploading: Bool = !monitor.hasArrived && content.request.body.count > Self.maxQuickBodyBytes
        monitor.tick(needsConfirmation: needsReport && !isUploading)
        if monitor.isUnconfirmed || monitor.isIdle && isWatch && hasHead {
            fail("its response has stalled", mayHaveExecuted: true)
        }
        return needsReport ? node : nil
    }

    func checkTimeouts() {
        guard handler != nil else { return }
        guard let node else { return beginRound() }
        let isOverdue = !hasHead && !waits && client.now - sentAt > Self.quickRejection
        let isLate: Bool = isOverdue && !untried.isEmpty && failoverAt <= client.now
        if isLate { failoverAt = .never }
        let hasVanished: Bool = client.selector.hasVanished(node, wasAlive: &wasAlive, isOverdue: isOverdue)
        if isLate || hasVanished || !hasHead && deadline <= client.now {
            fail("it does not respond", mayHaveExecuted: attempt?.call.isSent == true)
        }
    }
}

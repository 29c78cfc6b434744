import API
import Admission
import Gossip
import HTTP
import HTTPServer
import JSON
import NodeServices
import NodeSettings
import PeerAuthentication
import PeerTransport
import Primitives
import ReplicaRuntime
import Store

/// One request to a namespace's replicas. It tries another replica only if the last one has certainly not
/// executed the request, or if repeating the request is harmless.
final class RelayCall {
    typealias Attempt = (node: NodeID, call: PeerCall)

    enum Event {
        /// The next part of the response. Only the first has a head.
        case part(head: Response?, length: Int?, body: [UInt8], isLast: Bool)
        case failed(Problem)
    }

    /// For how long replicas that can't be reached are tried again. `ParleyClient` divides its 5 s among
    /// three endpoints, and should get the cause before it gives up on one.
    private static let retryDuration = Instant.TimeAmount.milliseconds(1_200)
    /// A replica that takes longer than this to reject a request has already waited for a leader.
    private static let quickRejection = Instant.TimeAmount.milliseconds(500)
    /// How much longer than its timeout a request may take, to transfer and render large bodies.
    private static let grace = Instant.TimeAmount.seconds(5)

    private static let maxControlBytes: Int = 1 << 10

    private unowned let client: RelayClient
    private let name: String
    let owner: RelayShares.Owner
    private var content: RelayMessage.Content
    private var handler: ((Event) -> Void)?
    /// Whether the response's head may wait for an event, and whether the call may last indefinitely.
    private let waits: Bool, isLongLived: Bool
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
    private var untried: [NodeID] = []
    private var failures: [String] = []
    /// The last 503 response of a replica, which the client gets if no other replica serves the request.
    private var rejection: Event?
    /// Whether an earlier attempt may have applied the write, so that no error may claim the opposite.
    private var isUncertain = false

    init(
        _ request: Request, to namespace: Namespace, for handle: RequestHandle, hold: HoldDescriptor? = nil,
        through client: RelayClient
    ) {
        let api = client.root.responder.api
        (self.client, name, startedAt) = (client, namespace.name, client.now)
        owner = client.owner(of: handle, in: namespace.name)
        let info: ConnectionInfo = client.root.transport.connectionInfo(of: handle)
        content = .init(
            request: request, group: namespace.group, accessVersion: client.root.accessVersion, client: info,
            hold: hold)
        preference =
            request.hasPathPrefix("/snapshots") ? .stable : request.method.isSafe ? .nearest : .leader
        let timeout = api.timeout(of: request)
        retryUntil = startedAt + min(Self.retryDuration, timeout - .milliseconds(200))
        let wait = api.longestWait(of: request)
        (waits, isLongLived) = (wait > .zero, api.isLongLived(request) || api.isWatch(request))
        deadline = startedAt + timeout + wait + Self.grace
        if request.method.isSafe, !isLongLived, request.hasPathPrefix("/kv/") {
            failoverAt = startedAt + max(Self.quickRejection, .milliseconds(Int(timeout.milliseconds / 2)))
        }
    }

    /// Sends the request. The handler may be called before this returns.
    func start(_ handler: @escaping (Event) -> Void) {
        let hasRoom: Bool = client.hasRoom(for: owner, isLongLived: isLongLived) {
            CallClass.isRenewal(
                client.root.responder.api.plan(for: content.request).operation,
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

    private var node: NodeID? { attempt?.node }

    /// Requests that keep a lease alive must not wait behind large values or lists.
    private var trafficClass: TrafficClass {
        let request: Request = content.request
        let isSmall: Bool = request.body.count <= Self.maxControlBytes && !request.hasPathPrefix("/kv")
        return content.hold != nil || isSmall && (!request.method.isSafe || request.hasPathPrefix("/leases/"))
            ? .control : .relay
    }

    var isUrgent: Bool { !hasHead && (node == nil || !waits) }

    func acknowledge(_ count: Int) {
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
            let namespace = current?.group == content.group
                ? current : client.host.pendingSeed(of: content.group)
        else {
            let problem: Problem =
                current == nil
                ? HTTPAPI.problem(NamespaceRejection.notFound(name))
                : Problem(.namespaceUnavailable, "the namespace '\(name)' has just been replaced")
            return finish(
                .failed(isUncertain ? Problem(.outcomeUnknown, problem.detail) : problem))
        }
        untried = client.selector.candidates(of: namespace, preferring: preference).reversed()
        failures = []
        tryNext()
    }

    private func tryNext() {
        client.end(number, attempt.take())
        number = client.register(self)
        if let next = untried.popLast() {
            let call: PeerCall = client.send(content, to: next, as: number, trafficClass) { [self] in
                receive($0)
            }
            attempt = (next, call)
            sentAt = client.now
            wasAlive = client.selector.gossipState(of: next) == .alive
            return
        }
        if let rejection, !isUncertain { return finish(rejection) }
        guard isUncertain || retryUntil <= client.now else { return }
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
        let mayRepeat = !mayHaveExecuted || isSafe || content.request.field("idempotency-key") != nil
        if !hasHead, mayRepeat, client.now < deadline {
            failures.append(cause)
            if mayHaveExecuted, !isSafe { isUncertain = true }
            return tryNext()
        }
        let detail = "the replica of '\(name)' did not finish its response (\(cause))"
        finish(
            .failed(Problem(isSafe ? .namespaceUnavailable : .outcomeUnknown, detail)))
    }

    private func receive(_ report: CallReport) {
        guard handler != nil else { return }
        var head: Response?
        if let (status, lines) = report.head {
            var response = Response(status: status, fieldLines: lines)
            guard response.fieldText(RelayMessage.servedHeader.description) != nil else {
                if status == 403, let node {
                    client.root.gate.keyring.compare(with: client.name(of: node))
                }
                let detail = status == 503 ? (try? JSONValue(parsing: report.body))?["detail"]?.string : nil
                let hint: String = client.root.core.isRemoved ? "; this node was removed" : ""
                let reason = detail ?? "it rejected the request with \(status)\(hint)"
                return fail(reason, mayHaveExecuted: false)
            }
            response.removeField(RelayMessage.servedHeader)
            if preference == .leader, let leader = response.fieldText("Parley-Served-By") {
                client.selector.recordLeader(leader, of: content.group)
            } else if preference == .leader, status < 300, let node {
                // Otherwise writes would go back to a deposed leader as soon as it responds again.
                client.selector.recordLeader(client.name(of: node), of: content.group)
            }
            head = response
        }
        if case .failure(let error)? = report.end, head != nil || !hasHead {
            if !error.reached, let node { client.recordConnectFailure(of: node) }
            // A live node that is slow to connect is busy, for example with TLS handshakes.
            if !error.reached, client.now - sentAt > Self.quickRejection, let node,
                client.selector.gossipState(of: node) == .alive
            {
                retryUntil = min(
                    client.now + Self.quickRejection,
                    startedAt + client.root.responder.api.timeout(of: content.request))
            }
            return fail(
                error.reason, mayHaveExecuted: error.reached)
        }
        let isLast = if case .success? = report.end { true } else { false }
        let length = isLast ? nil : report.field("content-length").flatMap { Int($0) }
        let event = Event.part(head: head, length: length, body: report.body, isLast: isLast)
        // These rejections come before the idempotency key is looked up, so they say nothing of the first
        // attempt.
        if isUncertain, let status = head?.status, [401, 403, 429, 507].contains(status) {
            let detail =
                "one replica of '\(name)' did not respond, and the next rejected the request with \(status)"
            return finish(.failed(Problem(.outcomeUnknown, detail)))
        }
        if head?.status == 503 {
            avoidReplica()
            if isLast, isUncertain || client.now - startedAt < Self.quickRejection {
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
        if case .failure(let error)? = report.end, handler != nil {
            fail(error.reason, mayHaveExecuted: true)
        }
    }

    func checkTimeouts() {
        guard handler != nil else { return }
        guard let node else { return beginRound() }
        // A frozen or vanished node does not close its connections. Where gossip never works, its verdict
        // means nothing.
        if client.selector.gossipState(of: node) == .alive { wasAlive = true }
        let state = wasAlive ? client.selector.gossipState(of: node) : .alive
        let isOverdue = !hasHead && !waits && client.now - sentAt > Self.quickRejection
        let isLate: Bool = isOverdue && !untried.isEmpty && failoverAt <= client.now
        if isLate { failoverAt = .never }
        if isLate || state == .dead || state == .suspect && isOverdue || !hasHead && deadline <= client.now {
            fail("it does not respond", mayHaveExecuted: attempt?.call.isSent == true)
        }
    }
}

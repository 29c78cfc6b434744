import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Reservations
import Store

/// A client request that this node serves with the help of other replicas.
protocol RelayedWork: AnyObject {
    /// Continues after the client has read its output, or after a pause.
    func resume()
    func checkTimeouts()
    func clientClosed()
    /// Ends a request that would not end by itself, because the node is stopping.
    func endIfLongLived()
}

/// Serves the requests for which this node has no replica, and those that span shards.
final class RelayService: EnvironmentAccess {
    private static let urgentInterval = Instant.TimeAmount.milliseconds(50)
    private static let idleInterval = Instant.TimeAmount.milliseconds(200)

    let environment: NodeEnvironment
    let client: RelayClient
    private let transport: HTTPTransport
    let scheduler: CallScheduler
    let rateLimits: RequestAccounts
    private var work: [RequestHandle: any RelayedWork] = [:]
    /// The requests to resume in the next turn.
    private var paused: Set<RequestHandle> = []
    private var queued: Set<RequestHandle> = []
    private var nextCheck = Instant.never
    private let commands: CommandRelay
    /// Routes a request again whose shard is gone, given the name of its namespace.
    var onDivided: (Request, String, RequestHandle) -> Void = { _, _, _ in }
    private var routeHeaders: RouteHeaders = RouteHeaders()

    init(client: RelayClient, scheduler: CallScheduler, rateLimits: RequestAccounts) {
        environment = client.environment
        self.client = client
        self.scheduler = scheduler
        self.rateLimits = rateLimits
        transport = client.transport
        commands = CommandRelay(client: client)
        commands.addRouteHeaders = { [unowned self] in addRouteHeaders(to: &$0, for: $1) }
        commands.onUnfinished = { [unowned self] in
            forward($0.request, to: $0.target.entry, on: $0.handle, after: $1)
        }
        rations.merges.wake = { [weak self] in self?.pause(RequestHandle(rawValue: $0)) }
    }

    var rations: RelayRations { client.rations }
    var isIdle: Bool { work.isEmpty && commands.isIdle }

    // MARK: Requests

    func forward(
        _ request: Request, to namespace: Namespace, on handle: RequestHandle,
        after first: RelayCall.FirstAttempt? = nil
    ) {
        add(ForwardedRequest(request, to: namespace, on: handle, after: first, service: self), on: handle)
            .start()
    }

    /// Relays a request for one key of a carried shard, as a command if it is plain enough.
    func send(_ request: Request, to target: ShardTarget, on handle: RequestHandle) {
        if !commands.add(request, to: target, on: handle) { forward(request, to: target.entry, on: handle) }
    }

    func merge(_ merger: any ShardMerger, for request: Request, shards: [Namespace], on handle: RequestHandle)
    {
        add(MergedRequest(merger, for: request, shards: shards, on: handle, service: self), on: handle)
            .resume()
    }

    /// Continues a hold at another replica, on a stream that has already begun.
    func continueHold(
        _ hold: HoldDescriptor, of request: Request, in namespace: Namespace, on handle: RequestHandle
    ) {
        let writer = StreamWriter(transport: transport, handle: handle, hasBegun: true)
        add(RelayedHold(hold, of: request, in: namespace, writer: writer, service: self), on: handle).attach()
    }

    @discardableResult func add<Work: RelayedWork>(_ item: Work, on handle: RequestHandle) -> Work {
        work[handle] = item
        nextCheck = min(nextCheck, now + Self.urgentInterval)
        return item
    }

    func pause(_ handle: RequestHandle) { paused.insert(handle) }
    func finish(_ handle: RequestHandle) { work[handle] = nil }

    func addRouteHeaders(to response: inout Response, for entry: Namespace) {
        routeHeaders.add(to: &response, for: entry, members: memberList, at: now)
    }

    func respond(_ response: Response, on handle: RequestHandle) {
        finish(handle)
        transport.watch(handle, false)
        transport.respond(to: handle, response)
    }

    /// `id` is that of a write to the namespace or shard `name`.
    func reject(
        _ request: Request, _ problem: Problem, on handle: RequestHandle, id: RequestID?, in name: String
    ) {
        let api = client.responder.api.inNamespace(name)
        var context: ResponseContext = ResponseContext(revision: .zero)
        context.requestID = id
        var response = api.problem(problem, traits: api.traits(of: request), context: context)
        response.removeField("Parley-Revision")
        respond(response, on: handle)
    }

    /// Breaks off a response, which tells the client that it is incomplete.
    func abort(_ handle: RequestHandle) {
        finish(handle)
        transport.close(handle)
    }

    // MARK: Event loop

    var deadline: Instant { paused.isEmpty ? min(nextCheck, commands.deadline) : .zero }

    func requestClosed(_ handle: RequestHandle) {
        if !work.isEmpty { work.removeValue(forKey: handle)?.clientClosed() }
    }

    func requestDrained(_ handle: RequestHandle) { if !work.isEmpty { work[handle]?.resume() } }

    private func resumeInTurn(_ handle: RequestHandle) {
        guard let item = work[handle] else { return }
        guard let ticket = client.responder.inFlight.last(on: handle) else { return item.resume() }
        if scheduler.runNow(ticket, .ordinary, item.resume) { return }
        queued.insert(handle)
        scheduler.proceed(ticket, .ordinary) { [self] in
            queued.remove(handle)
            work[handle]?.resume()
        }
    }

    func finishTurn() {
        guard deadline != .never else { return }
        commands.finishTurn()
        if !paused.isEmpty {
            let handles = paused
            paused = []
            for handle in handles where !queued.contains(handle) { resumeInTurn(handle) }
        }
        if nextCheck <= now {
            for (handle, item) in work {
                if !transport.isWaiting(handle) {
                    requestClosed(handle)
                } else if environment.isDraining {
                    item.endIfLongLived()
                } else {
                    item.checkTimeouts()
                }
            }
            nextCheck = now + (client.checkTimeouts() ? Self.urgentInterval : Self.idleInterval)
            if work.isEmpty, client.isIdle { nextCheck = .never }
        }
    }
}

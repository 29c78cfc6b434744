import API
import Admission
import Backups
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Passes a client's request to the replica that it addresses: the root replica, a namespace's replica on
/// this node, or one on another node.
final class NamespaceRouter: EnvironmentAccess {
    private enum Progress {
        /// The request was passed on, relayed or rejected.
        case finished
        case mustWait
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let transport: HTTPTransport
    private let host: NamespaceHost
    private let relay: RelayService
    let responder: NamespaceResponder
    private var parked: ParkedRequests = ParkedRequests()
    private let leases: LeaseLocations = LeaseLocations()
    /// The group that served the last namespace request in each connection slot.
    private var groups: [GroupID?] = []
    /// How the last request in each connection slot has found its shard, in case it comes back.
    private var choices: [ShardChoice?] = []
    private var keyRoutes: KeyRoutes = KeyRoutes()

    init(
        root: RootReplica, transport: HTTPTransport, host: NamespaceHost, relay: RelayService,
        responder: NamespaceResponder
    ) {
        self.transport = transport
        environment = root.environment
        self.root = root
        self.host = host
        self.relay = relay
        self.responder = responder
        relay.onDivided = { [unowned self] in chooseAgain($0, in: $1, on: $2) }
    }

    func route(_ request: Request, on handle: RequestHandle) {
        if let path = NamespacePath(request.path) { return routeClient(request, path, on: handle) }
        if request.body.isEmpty { return root.route(request, on: handle) }
        root.route(responder.api.movingBodyParameters(of: request) ?? request, on: handle)
    }

    func requestClosed(_ handle: RequestHandle) {
        if let replica = replica(serving: handle) { replica.loop.send(.closed(handle, replica.id.group)) }
    }

    func requestDrained(_ handle: RequestHandle) {
        if let replica = replica(serving: handle) { replica.loop.send(.drained(handle, replica.id.group)) }
    }

    /// The replica that may have state for a connection's request.
    private func replica(serving handle: RequestHandle) -> OpenReplica? {
        handle.slot < groups.count ? groups[Int(handle.slot)].flatMap { host.loops[$0] } : nil
    }

    func pass(
        _ request: Request, to replica: OpenReplica, on handle: RequestHandle, _ route: RoutedRequest.Route?
    ) {
        while groups.count <= handle.slot { groups.append(nil) }
        groups[Int(handle.slot)] = replica.id.group
        replica.loop.pass(
            RoutedRequest(request: request, handle: handle, group: replica.id.group, route: route))
    }

    private func routeClient(_ original: Request, _ path: NamespacePath, on handle: RequestHandle) {
        if RestorePlan.isRoute(path.rest) { return root.route(original, on: handle) }
        var request = original
        request.path = Array(path.rest)
        // A client must not take over another one's place in a queue.
        request.interruptedWait = nil
        if path.shard == nil, servesKeyAtOnce(request, in: path.name, on: handle) { return }
        if let moved = responder.api.movingBodyParameters(of: request) { request = moved }
        var name = String(decoding: PercentEncoding.decode(path.name) ?? [], as: UTF8.self)
        if let shard = path.shard { name += "." + String(decoding: shard, as: UTF8.self) }
        let scope = RouteScope(request.method, path.rest)
        let isDefault = name == Namespace.defaultName && !request.hasPathPrefix("/peer/")
        if scope == .cluster || isDefault { return root.route(request, on: handle) }
        serveOrPark(NamespaceRequest(request, on: handle, name: name, scope: scope))
    }

    /// A shortcut for ``serve(_:)``. Returns false unless the request is for one key and meets no obstacle.
    private func servesKeyAtOnce(_ request: Request, in name: ArraySlice<UInt8>, on handle: RequestHandle)
        -> Bool
    {
        guard
            let (choice, target) = keyRoutes.route(
                request, in: name, of: host.catalogue, localID: memberList.localID, api: responder.api),
            nodeProblem == nil, root.freshness.isUsable, !target.isMoving || !hasLeft(target)
        else { return false }
        if let replica = host.loops[target.group], replica.status.servesRequests {
            let version: UInt64 = root.accessVersion
            guard replica.status.isReady(accessVersion: version), !replica.status.isLeftBehind,
                replica.status.shards.serves(target.address), !relay.client.selector.isLocalNodeSlow,
                replica.loop.hasRoom(forPeer: false, bytes: request.body.count)
            else { return false }
            record(choice, on: handle)
            let route: RoutedRequest.Route = RoutedRequest.Route(
                name: target.entry.name, shard: target.address, scope: .namespace, isRelayed: false,
                accessVersion: version, deadline: nil)
            pass(request, to: replica, on: handle, route)
            return true
        }
        guard target.takesCommands, !responder.api.prefersRedirect(request) else { return false }
        record(choice, on: handle)
        let pending: NamespaceRequest = NamespaceRequest(
            request, on: handle, name: target.entry.name, scope: .namespace)
        pending.baseName = target.baseName
        responder.admitForRelay(pending) { [relay] in relay.send($0, to: target, on: handle) }
        return true
    }

    private func hasLeft(_ target: ShardTarget) -> Bool {
        host.location(of: target.entry).residence.epoch != target.entry.residence.epoch
    }

    private func record(_ choice: ShardChoice?, on handle: RequestHandle) {
        while choices.count <= handle.slot { choices.append(nil) }
        choices[Int(handle.slot)] = choice
    }

    private func choice(on handle: RequestHandle) -> ShardChoice? {
        handle.slot < choices.count ? choices[Int(handle.slot)] : nil
    }

    /// Routes a request that its replica has returned.
    func takeBack(_ routed: RoutedRequest, _ route: RoutedRequest.Route) {
        let pending: NamespaceRequest = NamespaceRequest(routed, route)
        pending.choice = choice(on: routed.handle)
        serveOrPark(pending)
    }

    /// Routes a request that was being relayed when its namespace was divided.
    private func chooseAgain(_ request: Request, in namespace: String, on handle: RequestHandle) {
        let name: String = choice(on: handle)?.name ?? namespace
        serveOrPark(NamespaceRequest(request, on: handle, name: name, scope: .namespace))
    }

    func catalogueChanged() {
        keyRoutes = KeyRoutes()
        retrySoon()
    }

    var deadline: Instant { parked.deadline { host.loops[$0]?.status.isReady(accessVersion: $1) ?? true } }

    func retrySoon() { parked.retrySoon() }

    func retryParked() {
        guard deadline <= now else { return }
        for pending in parked.removeAll() where transport.isWaiting(pending.handle) {
            serveOrPark(pending)
        }
    }

    func serveOrPark(_ pending: NamespaceRequest) {
        if serve(pending) == .mustWait { parked.add(pending, at: now) }
    }

    private func serve(_ pending: NamespaceRequest) -> Progress {
        if let problem = nodeProblem ?? scopeProblem(of: pending) { return reject(pending, problem) }
        guard root.freshness.isUsable || pending.scope == .replica else {
            return expire(pending, "is not served until \(configuration.name) has caught up after its start")
        }
        let found: Namespace? = host.catalogue[pending.name] ?? firstShard(of: pending)
        // After a division, a shard of the same name has other keys.
        if let choice = pending.choice, found?.sharding.count != choice.shardCount,
            let first = host.firstShard(beside: choice.name), first.sharding.count != choice.shardCount
        {
            guard pending.relayedTo == nil else { return rejectAsMoved(pending) }
            (pending.name, pending.hasShard, pending.choice) = (choice.name, false, nil)
            return serve(pending)
        }
        guard let entry = found else { return serveUnknown(pending) }
        if pending.choice == nil {
            pending.choice = ShardChoice(name: pending.name, shardCount: entry.sharding.count)
        }
        if entry.sharding.count > 1, !pending.hasShard { return chooseShard(for: pending, entry.sharding) }
        let namespace: Namespace = host.location(of: entry, relayedTo: pending.relayedTo)
        let isHere: Bool = pending.relayedTo ?? namespace.group == namespace.group
        let replica = host.loops[namespace.group]
        if let replica, pending.scope == .replica || canServe(pending.request, replica),
            !prefersPeer(pending, over: replica), isHere
        {
            if pending.scope == .replica || replica.status.shards.serves(namespace.address) {
                return serve(pending, in: namespace.address, by: replica)
            }
            if pending.relayedTo == nil || !replica.status.shards.hasSealed(namespace) {
                return expire(pending, "is moving to other replicas")
            }
            return rejectAsMoved(pending)
        }
        guard pending.relayedTo == nil else {
            guard isHere else { return rejectAsMoved(pending) }
            return reject(
                pending,
                Problem(.namespaceUnavailable, "the replica on \(configuration.name) has stopped serving"))
        }
        guard namespace.servesClients else { return waitForCreation(of: namespace, pending) }
        return serveElsewhere(pending, namespace)
    }

    /// A follower learns of a commit only after its own sync, so a slow one delays its clients.
    private func prefersPeer(_ pending: NamespaceRequest, over replica: OpenReplica) -> Bool {
        relay.client.selector.isLocalNodeSlow && pending.relayedTo == nil && pending.scope == .namespace
            && !replica.statistics.isLeader && responder.api.needsCurrentReplica(pending.request)
    }

    func canServe(_ request: Request, _ replica: OpenReplica) -> Bool {
        let status: ReplicaSummary = replica.status
        guard status.servesRequests, status.isLeftBehind else { return status.servesRequests }
        return !responder.api.needsCurrentReplica(request)
            && status.isReady(accessVersion: root.accessVersion)
    }

    private func serve(_ pending: NamespaceRequest, in shard: ShardID?, by replica: OpenReplica) -> Progress {
        // The replica authorizes requests with its copy of the permissions, so a token that is known to be
        // revoked must not reach it first.
        let version = pending.scope == .replica ? nil : pending.accessVersion ?? root.accessVersion
        pending.accessVersion = version
        if pending.request.isMetricsScrape {
            host.loops.publishView()
        } else if !replica.status.isReady(accessVersion: version) {
            replica.loop.send(.recordActivity(replica.id.group))
            parked.wait(for: replica.id.group, accessVersion: version ?? 0)
            return expire(
                pending,
                replica.status.isWaking
                    ? "was idle, and has not heard from its leader since"
                    : "has not adopted a change of users or permissions; it may have no quorum")
        }
        guard replica.loop.hasRoom(forPeer: false, bytes: pending.request.body.count) else {
            return expire(pending, "has too many large requests waiting for its event loop")
        }
        record(pending.choice, on: pending.handle)
        pass(pending.request, to: replica, on: pending.handle, pending.route(to: shard))
        return .finished
    }

    /// Returns why this node's replica of a namespace does not work; nil if it does, or there is none.
    func failure(of namespace: Namespace) -> String? {
        host.directory(of: namespace).flatMap { host.failures.reasons[$0] }
            ?? host.loops[namespace.group]?.status.outOfServiceReason
    }

    private func serveElsewhere(_ pending: NamespaceRequest, _ namespace: Namespace) -> Progress {
        invariant(pending.relayedTo == nil, "a request is relayed at most once")
        if namespace.voters.allSatisfy({ $0.node == memberList.localID }) {
            if let failure = failure(of: namespace) {
                let detail = "the only replica of '\(pending.name)' does not work: \(failure)"
                return reject(pending, Problem(.namespaceUnavailable, detail))
            }
            if namespace.replicas.count == 1 { return expire(pending, "has no running replica yet") }
        }
        if pending.scope == .replica || responder.api.prefersRedirect(pending.request) {
            let nodes = relay.client.selector.candidates(of: namespace).filter { $0 != memberList.localID }
            let urls = nodes.compactMap { memberList.member($0)?.baseURL(of: namespace.name) }
            // A probe concerns this node's replica, if it is to have one.
            guard !urls.isEmpty, pending.scope != .replica || host.directory(of: namespace) == nil else {
                return expire(pending, "has no running replica on this node")
            }
            responder.redirect(pending, to: urls)
        } else {
            record(pending.choice, on: pending.handle)
            responder.admitForRelay(pending) { [relay] request in
                relay.forward(request, to: namespace, on: pending.handle)
            }
        }
        return .finished
    }

    // MARK: Shards

    private func firstShard(of pending: NamespaceRequest) -> Namespace? {
        pending.hasShard ? nil : host.catalogue[pending.name + ".0"]
    }

    private func chooseShard(for pending: NamespaceRequest, _ sharding: Sharding) -> Progress {
        let router = ShardRouter(pending.name, sharding, api: responder.api)
        let isShard = host.catalogue[pending.name] != nil
        // A probe is public, and has nothing to parse.
        if pending.scope == .replica, isShard {
            pending.hasShard = true
            return serve(pending)
        }
        let quick = router.quickRoute(pending.request)
        if case .shard(let index, _)? = quick {
            select(index, of: sharding, for: pending)
            return serve(pending)
        }
        let base = Namespace.split(pending.name).namespace
        let shards = (0..<sharding.count).compactMap { host.catalogue[sharding.name(ofShard: $0, in: base)] }
        if let unready = shards.first(where: { !$0.servesClients }), !isShard {
            return waitForCreation(of: unready, pending)
        }
        // Parse the body, and multiply the request, only for a known user.
        responder.admit(pending, .denialsOnly) { [self] _ in
            switch quick
                ?? router.naming(shards, in: root.core.keyspace, leases: leases).route(pending.request)
            {
            case .shard(let index, let request):
                pending.request = request
                select(index, of: sharding, for: pending)
                serveOrPark(pending)
            case .merged(let merger):
                record(pending.choice, on: pending.handle)
                responder.admit(pending, .relaying(defersRenewals: false)) {
                    [relay] request in
                    relay.merge(merger, for: request, shards: shards, on: pending.handle)
                }
            case .response(var response):
                responder.api.complete(&response, context: root.core.responseContext())
                responder.send(response, to: pending)
            case .rejected(let problem): responder.send(problem, to: pending)
            }
        }
        return .finished
    }

    private func select(_ shard: Int, of sharding: Sharding, for pending: NamespaceRequest) {
        invariant((0..<sharding.count).contains(shard), "the namespace has no such shard")
        pending.name = sharding.name(ofShard: shard, in: Namespace.split(pending.name).namespace)
        pending.hasShard = true
    }

    // MARK: Errors

    var nodeProblem: Problem? {
        if environment.isStopping { return Problem(.shuttingDown) }
        return root.core.outOfService.map { Problem(.outOfService, $0.message(node: configuration.name)) }
    }

    private func scopeProblem(of pending: NamespaceRequest) -> Problem? {
        guard pending.scope == .unsupported else { return nil }
        return Problem(
            .noSuchRoute,
            "this route belongs to the whole cluster, not to a namespace: omit /ns/NAME, --ns and PARLEY_NS")
    }

    private func serveUnknown(_ pending: NamespaceRequest) -> Progress {
        switch pending.lookup {
        case .notStarted:
            pending.lookup = .running
            root.catchUp { [weak self] failure in
                pending.lookup = .finished(failure)
                self?.retrySoon()
            }
            return .mustWait
        case .running: return .mustWait
        case .finished(nil):
            return reject(pending, HTTPAPI.problem(NamespaceRejection.notFound(pending.name)))
        case .finished(let failure?):
            return reject(
                pending,
                Problem(failure, "this node knows no such namespace, and can't confirm that with a leader"))
        }
    }

    private func waitForCreation(of namespace: Namespace, _ pending: NamespaceRequest) -> Progress {
        if namespace.awaitsHosts {
            return expire(pending, "was restored, and waits for a host with enough memory")
        }
        let nodes = namespace.replicas.map(\.nodeName).joined(separator: ", ")
        let work: String = namespace.isRestoring ? "restored" : "created"
        return expire(pending, "is still being \(work), which needs all of \(nodes)")
    }

    /// Lets a request wait until its timeout, and then rejects it.
    private func expire(_ pending: NamespaceRequest, _ reason: @autoclosure () -> String) -> Progress {
        // Leave the client time to receive the error before its own timeout.
        let timeout =
            responder.api.timeout(of: pending.request) - ParkedRequests.retryInterval * 2
        let deadline = pending.deadline ?? now + timeout
        pending.deadline = deadline
        guard deadline <= now else { return .mustWait }
        return reject(pending, Problem(.namespaceUnavailable, "the namespace '\(pending.name)' \(reason())"))
    }

    /// Tells the relaying node to try the shard's other group.
    private func rejectAsMoved(_ pending: NamespaceRequest) -> Progress {
        responder.rejectAsMoved(pending)
        return .finished
    }

    private func reject(_ pending: NamespaceRequest, _ problem: Problem) -> Progress {
        responder.reject(pending, problem)
        return .finished
    }
}

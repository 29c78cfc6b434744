import API
import HTTP
import NodeCore
import Primitives
import Replication
import Store

/// Passes each request to the replica that it addresses: the root replica, or one of a namespace.
final class NamespaceRouter: EnvironmentAccess {
    /// A client request for a namespace. Its path no longer has the prefix.
    private final class Pending {
        let request: Request, handle: RequestHandle, name: String, scope: RouteScope
        /// The version of the permissions that this node had when the request began to wait for them.
        var accessVersion: UInt64?
        var deadline: Instant?
        /// The state of the check whether an unknown namespace has just been created through another node.
        var lookup = Lookup.notStarted

        enum Lookup { case notStarted, running, finished(ProblemCode?) }

        init(_ request: Request, on handle: RequestHandle, name: String, scope: RouteScope) {
            (self.request, self.handle, self.name, self.scope) = (request, handle, name, scope)
        }
    }

    private static let retryInterval = Instant.TimeAmount.milliseconds(50)
    private static let peerPaths = ["/peer/messages", "/peer/snapshots/", VoteEligibilityCheck.path]

    let environment: NodeEnvironment
    private let root: RootReplica
    private let rootRouter: RequestRouter
    private let host: NamespaceHost
    private let responder: NamespaceResponder
    /// The requests that wait for a namespace to become available, at most one per connection.
    private var parked: [Pending] = []
    private var parkedBytes = 0
    private var nextRetry = Instant.never
    /// For each group, the oldest version of the permissions that a parked request waits for.
    private var awaitedVersions: [GroupID: UInt64] = [:]
    /// The group that served the last namespace request in each connection slot.
    private var groups: [GroupID?] = []

    init(root: RootReplica, rootRouter: RequestRouter, host: NamespaceHost) {
        (environment, self.root, self.rootRouter, self.host) = (root.environment, root, rootRouter, host)
        responder = NamespaceResponder(root: root)
        host.onCatalogueChanged = { [unowned self] in retrySoon() }
    }

    func route(_ request: Request, on handle: RequestHandle) {
        if let path = NamespacePath(request.path) { return routeClient(request, path, on: handle) }
        if request.path.starts(with: "/peer/".utf8), let group = request.fieldText("parley-group") {
            return routePeer(request, group: UInt64(group).map { GroupID($0) }, on: handle)
        }
        rootRouter.route(request, on: handle)
    }

    /// The replica that may have state for a connection's request.
    func replica(serving handle: RequestHandle) -> NamespaceReplica? {
        handle.slot < groups.count ? groups[Int(handle.slot)].flatMap(host.replica) : nil
    }

    private func pass(_ request: Request, to replica: NamespaceReplica, on handle: RequestHandle) {
        while groups.count <= handle.slot { groups.append(nil) }
        groups[Int(handle.slot)] = replica.directory.group
        replica.route(request, on: handle)
    }

    private func routePeer(_ request: Request, group: GroupID?, on handle: RequestHandle) {
        let (gate, connection) = (root.process.gate, root.services.transport.connectionInfo(of: handle))
        guard Self.peerPaths.contains(where: { request.path.starts(with: $0.utf8) }),
            !gate.hasOnlyRestoreProof(request, from: connection)
        else { return root.services.responder.rejectUnprovenPeer(on: handle) }
        if let replica = group.flatMap(host.replica) { return pass(request, to: replica, on: handle) }
        guard gate.rejection(of: request, from: connection) == nil else {
            return rootRouter.route(request, on: handle)
        }
        root.services.responder.rejectPeer(
            handle, .namespaceUnavailable, "this node has no replica of the Raft group")
    }

    private func routeClient(_ original: Request, _ path: NamespacePath, on handle: RequestHandle) {
        var request = original
        request.path = Array(path.rest)
        let name = String(decoding: PercentEncoding.decode(path.name) ?? [], as: UTF8.self)
        let scope = RouteScope(request.method, path.rest)
        let isDefault = name == Namespace.defaultName && !request.path.starts(with: "/peer/".utf8)
        if scope == .cluster || isDefault { return rootRouter.route(request, on: handle) }
        let pending = Pending(request, on: handle, name: name, scope: scope)
        if serve(pending) { return }
        guard
            parkedBytes + request.body.count <= environment.memoryBudget.share(of: 64 << 20) || parked.isEmpty
        else { return reject(pending, Problem(.overloaded, "too many requests wait for a namespace")) }
        if parked.isEmpty { nextRetry = now + Self.retryInterval }
        parked.append(pending)
        parkedBytes += request.body.count
    }

    // MARK: Parked requests

    var deadline: Instant {
        guard !parked.isEmpty else { return .never }
        let hasCaughtUp = awaitedVersions.contains { host.replica(of: $0)?.mirror.includes($1) ?? true }
        return hasCaughtUp ? .zero : nextRetry
    }

    func retryParked() {
        guard deadline <= now else { return }
        let waiting = parked
        (parked, awaitedVersions, nextRetry) = ([], [:], now + Self.retryInterval)
        parked = waiting.filter { root.services.transport.isWaiting($0.handle) && !serve($0) }
        parkedBytes = parked.reduce(0) { $0 + $1.request.body.count }
    }

    private func retrySoon() { if !parked.isEmpty { nextRetry = .zero } }

    /// Serves, redirects or rejects a request. Returns false if it must wait.
    private func serve(_ pending: Pending) -> Bool {
        if let problem = immediateProblem(of: pending) {
            reject(pending, problem)
            return true
        }
        guard let namespace = host.catalogue[pending.name] else { return serveUnknown(pending) }
        let replica = host.replica(of: namespace.group)
        if let replica, pending.scope == .replica || replica.acceptsClients && namespace.isReady {
            // The replica authorizes requests with its copy of the permissions, so a token that this node
            // knows to be revoked must not reach it first.
            let version = pending.accessVersion ?? root.accessVersion
            guard pending.scope == .replica || replica.mirror.includes(version) else {
                pending.accessVersion = version
                awaitedVersions[namespace.group] = min(version, awaitedVersions[namespace.group] ?? .max)
                return expire(
                    pending, "has not adopted a change of users or permissions; it may have no quorum")
            }
            pass(pending.request, to: replica, on: pending.handle)
            return true
        }
        guard namespace.isReady else {
            let nodes = namespace.replicas.map(\.nodeName).joined(separator: ", ")
            return expire(pending, "is still being created, which needs all of \(nodes)")
        }
        let failure = host.directory(of: namespace).flatMap { host.failures[$0] }
        // Wait for a replica that is about to open, because the others may be opening too.
        let isOpening =
            replica == nil && failure == nil && namespace.replica(on: memberList.localID)?.isVoter == true
            && !root.core.node.isRemoved
        let cause = failure ?? replica?.core.outOfService?.reason
        if let cause, namespace.voters.allSatisfy({ $0.node == memberList.localID }) {
            reject(
                pending,
                Problem(
                    .namespaceUnavailable, "the only replica of '\(pending.name)' does not work: \(cause)"))
            return true
        }
        let others = isOpening ? [] : replicaURLs(of: namespace, for: pending.handle)
        guard !others.isEmpty else { return expire(pending, "has no running replica on this node yet") }
        responder.redirect(pending.request, to: others, on: pending.handle)
        return true
    }

    private func immediateProblem(of pending: Pending) -> Problem? {
        if environment.isStopping { return Problem(.shuttingDown) }
        if let reason = root.core.outOfService {
            return Problem(.outOfService, reason.message(node: configuration.name))
        }
        guard pending.scope == .unsupported else { return nil }
        return Problem(
            .noSuchRoute,
            "this route belongs to the whole cluster, not to a namespace: omit /ns/NAME, --ns and PARLEY_NS")
    }

    private func serveUnknown(_ pending: Pending) -> Bool {
        switch pending.lookup {
        case .notStarted:
            pending.lookup = .running
            root.catchUp { [weak self] failure in
                pending.lookup = .finished(failure)
                self?.retrySoon()
            }
            return false
        case .running: return false
        case .finished(nil): reject(pending, HTTPAPI.problem(NamespaceRejection.notFound(pending.name)))
        case .finished(let failure?):
            reject(
                pending,
                Problem(failure, "this node knows no such namespace, and can't confirm that with a leader"))
        }
        return true
    }

    /// Rejects a request whose timeout has passed, and returns whether it did.
    private func expire(_ pending: Pending, _ reason: @autoclosure () -> String) -> Bool {
        // Leave the client time to receive the error before its own timeout.
        let deadline =
            pending.deadline
            ?? now + (root.services.responder.nativeAPI.timeout(of: pending.request) - Self.retryInterval * 2)
        pending.deadline = deadline
        guard deadline <= now else { return false }
        reject(pending, Problem(.namespaceUnavailable, "the namespace '\(pending.name)' \(reason())"))
        return true
    }

    private func reject(_ pending: Pending, _ problem: Problem) {
        responder.reject(pending.request, problem, on: pending.handle)
    }

    /// Returns the base URLs of the other replicas, the best first. Connections start at different
    /// ones.
    private func replicaURLs(of namespace: Namespace, for handle: RequestHandle) -> [String] {
        let doubtful = root.services.quorum.doubtfulMembers
        // A leaving replica may have left already, and its successor may not be confirmed as a voter yet.
        let others = namespace.replicas.filter { $0.node != memberList.localID }
        func rank(_ index: Int) -> (Int, Int, Int) {
            let replica = others[index]
            let state = !replica.isVoter ? 2 : replica.isLeaving ? 1 : 0
            return (doubtful.contains(replica.node) ? 1 : 0, state, (index + Int(handle.slot)) % others.count)
        }
        return others.indices.sorted { rank($0) < rank($1) }.compactMap {
            memberList.member(others[$0].node)?.baseURL(of: namespace.name)
        }
    }
}

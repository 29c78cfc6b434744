import API
import Consensus
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS
import WAL
import WatchProtocol
import Watches

/// Answers what the authenticated client of a request may do and see, by the permissions of this moment.
final class PermissionChecker: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inFlight: RequestsUnderWay
    private let callers: Callers

    init(environment: NodeEnvironment, core: ReplicaCore, inFlight: RequestsUnderWay, callers: Callers) {
        self.environment = environment
        self.core = core
        self.inFlight = inFlight
        self.callers = callers
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.onRequestClosed { [self] in callers[$0] = nil }
    }

    /// Why a connection may no longer keep its lease alive; nil if it may.
    func denial(ofLease lease: String, on handle: RequestHandle) -> AccessRefusal? {
        guard let caller = leaseCaller(on: handle) else { return nil }
        let authorizer = authorizer(caller.who)
        return authorizer.refusal(
            of: core.node.replica.keyspace.needs(to: .acquire, lease: lease, by: authorizer))
    }

    func setCaller(_ known: KnownPrincipal, _ required: [Need], on handle: RequestHandle) {
        callers[handle] = Caller(known: known, needs: required)
        scheduleExpiry(of: known)
    }

    func isCurrent(_ known: KnownPrincipal) -> Bool {
        known.holds(in: core.node.replica.keyspace.access.version, at: authTime)
    }

    /// Returns the reason why the caller's request is no longer allowed, or nil if it still is.
    func rejection(of caller: Caller) -> AccessRefusal? {
        let now = KnownPrincipal(caller.who, in: core.node.replica.keyspace.access, at: authTime)
        guard now.passwordNumber == caller.known.passwordNumber else { return .unknownPrincipal }
        return now.judge.refusal(of: caller.needs)
    }

    /// The time against which token expiry is checked. The log's time may be behind the node's clock.
    var authTime: WallTime { max(core.node.replica.keyspace.lastTime, wall) }

    /// Returns an authorizer with the principal's current permissions.
    func authorizer(_ principal: Principal) -> Judge {
        core.node.replica.keyspace.access.judge(principal, at: authTime)
    }

    /// Sets a write's principal: the connection's caller if it is authenticated, or this node if there is no
    /// connection.
    func sign(_ write: inout Write, on handle: RequestHandle?) {
        if let handle, let known = callers.known(on: handle) {
            write.principal = known.text
            write.operation = write.operation.claimed(by: known.who)
        } else if handle == nil, core.node.replica.keyspace.agreedLevel >= .users {
            write.principal = Principal.node.text
        }
    }

    /// Returns the part of the state that the connection's caller may see.
    func visibleKeyspace(on handle: RequestHandle) -> Keyspace {
        guard let caller = callers[handle] else { return core.node.replica.keyspace }
        let permission: Right = caller.needs.first?.right == .watch ? .watch : .read
        return core.node.replica.keyspace.seen(by: caller.who, with: permission)
    }

    /// Restricts a watch to the keys that its caller may see.
    func restrict(_ request: inout WatchRequest, on handle: RequestHandle) {
        guard let caller = callers[handle] else {
            let required = request.filter.parts.map { Need(.watch, .kv, .all($0.range)) }
            inFlight.last(on: handle)?.unfilteredNeeds = required
            return
        }
        let visibleRanges = core.node.replica.keyspace.sight(of: caller.who, with: .watch)
        callers[handle]?.sight = (visibleRanges, .watch)
        guard visibleRanges != .everything else { return }
        for index in request.filter.parts.indices { request.filter.parts[index].sight = visibleRanges }
    }

    /// Records the keys visible to a read whose response outlasts this turn.
    func recordVisibleKeys(of plan: ReadPlan, on handle: RequestHandle) {
        guard let caller = callers[handle] else {
            var range = KeyRange.all
            if case .range(let query) = plan.target { range = query.range }
            inFlight.last(on: handle)?.unfilteredNeeds = [Need(.read, .kv, .all(range))]
            return
        }
        callers[handle]?.sight = (core.node.replica.keyspace.sight(of: caller.who, with: .read), .read)
    }

    func scheduleExpiry(of known: KnownPrincipal) {
        guard let end = known.end else { return }
        let left = min(max(0, end.milliseconds - wall.milliseconds), 86_400_000)
        callers.nextEnd = min(callers.nextEnd, now + .milliseconds(Int(left)))
    }

    /// The user that sent the request in flight on a connection; nil while authentication is off.
    func user(on handle: RequestHandle) -> String? { callers.known(on: handle)?.who.user }

    /// The caller with its current permissions; nil while authentication is off. An anonymous request from
    /// before it was enabled has no permissions.
    func reader(on handle: RequestHandle) -> Judge? {
        guard core.node.replica.keyspace.access.isEnabled else { return nil }
        return authorizer(callers.known(on: handle)?.who ?? Principal(user: ""))
    }

    /// Whether the caller currently has a permission. Always true while authentication is off.
    func allows(_ need: Need, on handle: RequestHandle) -> Bool {
        reader(on: handle)?.allows(need) ?? true
    }

    /// Returns the caller of a lease route, which only requires the permission on at least one lease.
    private func leaseCaller(on handle: RequestHandle) -> Caller? {
        callers[handle].flatMap { $0.needs == [Need(.acquire, .leases, .some)] ? $0 : nil }
    }

    /// Why the node may not end a hold with this command on behalf of its client; nil if it may. It uses the
    /// permissions from the request's start, so that a lease is still revoked when its holder's token
    /// expires.
    func denial(ofEnd command: CoordinationCommand, on handle: RequestHandle) -> AccessRefusal? {
        guard case .act(let action) = command, let authorizer = leaseCaller(on: handle)?.known.judge
        else { return nil }
        return action.value.needs(in: core.node.replica.keyspace, by: authorizer).flatMap(authorizer.refusal)
    }

    /// Called before the first turn, while the state is what the data directory holds.
    func assessAuthState() {
        guard !core.node.replica.mayHaveUsers else { return }
        callers.readiness = AuthReadiness(
            publicIndex: core.node.replica.keyspace.appliedIndex,
            graceEnd: now + core.node.replica.limits.leaderWait)
    }

    /// Whether the node has been up to date at any time since it started.
    var knowsAuthState: Bool {
        if !callers.readiness.isConfirmed, core.node.replica.currentAsOf != nil {
            callers.readiness.confirm()
        }
        // A failing node may have dropped its state.
        return callers.readiness.isConfirmed && environment.failure == nil
    }

    /// Whether diagnostics may include client data.
    var servesData: Bool { knowsAuthState || callers.readiness.servesData(situation) }

    var situation: AuthReadiness.Situation {
        .init(
            appliedIndex: core.node.replica.keyspace.appliedIndex,
            hasLeader: core.node.replica.raft.leader != nil,
            hasLostData: core.missingVote != nil, now: now)
    }
}

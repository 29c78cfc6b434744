import API
package import Admission
package import NodeServices
package import Primitives
import Replication
package import Store
package import Transport
import Watches

/// Decides what the authenticated client of a request may do and see, based on its current permissions.
package final class PermissionChecker: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inFlight: InFlightRequests
    private let admission: AdmissionControl

    init(
        environment: NodeEnvironment, core: ReplicaCore, inFlight: InFlightRequests,
        admission: AdmissionControl
    ) {
        self.environment = environment
        self.core = core
        self.inFlight = inFlight
        self.admission = admission
    }

    func requestClosed(_ handle: RequestHandle) { inFlight.last(on: handle)?.caller = nil }

    /// Why a connection may no longer keep its lease alive; nil if it may.
    func denial(ofLease lease: String, on handle: RequestHandle) -> AccessRejection? {
        guard let caller = leaseCaller(on: handle) else { return nil }
        let authorizer = authorizer(caller.principal)
        return authorizer.rejection(
            of: core.keyspace.requiredPermissions(to: .acquire, lease: lease, by: authorizer))
    }

    /// Returns the user that credentials prove, if that needs no password hash.
    package func principal(with credentials: Credentials, from connection: ConnectionInfo) -> Principal? {
        admission.authenticator.principal(with: credentials, from: ClientInfo(connection))
    }

    func isCurrent(_ known: ResolvedPrincipal) -> Bool {
        known.isCurrent(in: core.keyspace.access.version, at: authTime)
    }

    /// Returns the reason why the caller's request is no longer allowed, or nil if it still is.
    func rejection(on handle: RequestHandle) -> AccessRejection? {
        guard let ticket = inFlight.last(on: handle),
            let refusal = admission.authenticator.denial(of: ticket, .malformed, ticket.heldPermissions)
        else { return nil }
        guard case .denied(let rejection) = refusal else { return .unknownPrincipal }
        return rejection
    }

    /// The time against which token expiry is checked: the later of the last applied entry's timestamp and
    /// this node's clock.
    package var authTime: WallTime { max(core.keyspace.lastTime, wall) }

    /// Returns an authorizer with the principal's current permissions.
    package func authorizer(_ principal: Principal) -> Authorizer {
        core.keyspace.access.authorizer(principal, at: authTime)
    }

    /// Sets a write's principal: the connection's caller if it is authenticated, or this node if there is no
    /// connection.
    func sign(_ write: inout Write, on handle: RequestHandle?) {
        if let handle, let known = inFlight.caller(on: handle) {
            write.principal = known.text
            write.operation = write.operation.scoped(by: known)
        } else if handle == nil {
            write.principal = Principal.node.text
        }
    }

    /// Returns the part of the state that the connection's caller may see.
    package func visibleKeyspace(on handle: RequestHandle) -> Keyspace {
        guard let caller = inFlight.caller(on: handle) else { return core.keyspace }
        let permission: Permission =
            inFlight.last(on: handle)?.heldPermissions.first?.permission == .watch ? .watch : .read
        return core.keyspace.restricted(for: caller, with: permission)
    }

    /// Restricts a watch to the keys that its caller may see.
    func restrict(_ request: inout WatchRequest, on handle: RequestHandle) {
        guard let caller = inFlight.caller(on: handle) else {
            let required = request.filter.parts.map { RequiredPermission(.watch, .kv, .all($0.range)) }
            inFlight.last(on: handle)?.unfilteredPermissions = required
            return
        }
        let visibleRanges = core.keyspace.readableRanges(of: caller.principal, with: .watch)
        inFlight.last(on: handle)?.visibleRanges = (visibleRanges, .watch)
        guard visibleRanges != .everything else { return }
        for index in request.filter.parts.indices {
            request.filter.parts[index].readableRanges = visibleRanges
        }
    }

    /// Records which keys the caller may see, for a read whose response continues beyond this event loop
    /// iteration.
    func recordVisibleKeys(of plan: ReadPlan, on handle: RequestHandle) {
        guard let caller = inFlight.caller(on: handle) else {
            var range = KeyRange.all
            if case .range(let query) = plan.target { range = query.range }
            inFlight.last(on: handle)?.unfilteredPermissions = [RequiredPermission(.read, .kv, .all(range))]
            return
        }
        inFlight.last(on: handle)?.visibleRanges = (
            core.keyspace.readableRanges(of: caller.principal, with: .read), .read
        )
    }

    /// The user that sent the request in flight on a connection; nil while authentication is off.
    package func user(on handle: RequestHandle) -> String? { inFlight.caller(on: handle)?.principal.user }

    /// Like ``user(on:)``, but different for each user that has had the name.
    package func owner(on handle: RequestHandle) -> String? { inFlight.caller(on: handle)?.authorizer.owner }

    /// Returns an authorizer with the caller's current permissions; nil while authentication is off. An
    /// anonymous request that began before authentication was enabled gets no permissions.
    func reader(on handle: RequestHandle) -> Authorizer? {
        guard core.keyspace.access.isEnabled else { return nil }
        return authorizer(inFlight.caller(on: handle)?.principal ?? Principal(user: ""))
    }

    /// Whether the caller currently has a permission. Always true while authentication is off.
    package func allows(_ permission: RequiredPermission, on handle: RequestHandle) -> Bool {
        reader(on: handle)?.allows(permission) ?? true
    }

    /// Returns why the caller may not administer a namespace; nil if it may, or authentication is off.
    package func denial(ofAdministering namespace: String, on handle: RequestHandle) -> AccessRejection? {
        guard let caller = reader(on: handle) else { return nil }
        do throws(AccessRejection) {
            try core.keyspace.access.requireAdministrator(of: namespace, caller, at: authTime)
            return nil
        } catch { return error }
    }

    /// The caller's user, unless its token has fewer permissions.
    package func unrestrictedUser(on handle: RequestHandle) -> String? {
        guard let caller = inFlight.caller(on: handle) else { return nil }
        return caller.token?.isUnrestricted == false ? nil : caller.principal.user
    }

    /// Whether the caller may learn which other clients cause load.
    package func seesAllClients(on handle: RequestHandle) -> Bool {
        servesData && allows(RequiredPermission(.admin, .cluster), on: handle)
    }

    /// Returns the caller if its request is for a lease route, or else nil. The route only requires
    /// permission for some lease, so the specific lease still has to be checked.
    private func leaseCaller(on handle: RequestHandle) -> ResolvedPrincipal? {
        inFlight.last(on: handle).flatMap {
            $0.heldPermissions == [RequiredPermission(.acquire, .leases, .some)]
                ? $0.initialCaller ?? $0.caller : nil
        }
    }

    /// Returns why the caller may not end its lease with this command; nil if it may. Uses the permissions
    /// from the start of the request, so that the lease can still be revoked after the caller's token has
    /// expired.
    func denial(ofEnd command: CoordinationCommand, on handle: RequestHandle) -> AccessRejection? {
        guard case .act(let action) = command, let authorizer = leaseCaller(on: handle)?.authorizer
        else { return nil }
        return action.value.requiredPermissions(in: core.keyspace, by: authorizer).flatMap(
            authorizer.rejection)
    }

    /// Decides whether the restored state may be served before a leader confirms it. Called before the event
    /// loop starts, while the state is still that of the data directory.
    func assessAuthState() {
        guard core.isServing, !core.keyspace.access.isBootstrapped, !core.node.replica.mayHaveUsers else {
            return
        }
        admission.readiness = AuthReadiness(
            publicIndex: core.keyspace.appliedIndex,
            graceEnd: now + core.node.replica.limits.leaderWait)
    }

    /// Whether the node has been up to date at any time since it started.
    package var knowsAuthState: Bool { admission.knowsAuthState }

    /// Whether diagnostics may include client data.
    package var servesData: Bool { admission.servesData }
}

package import Admission
import HTTP
package import Primitives
import Store

/// Serves the Consul API from one replica. It does no I/O.
package final class ConsulServer {
    private let datacenter: String
    private let executor: CallExecutor
    let queries: QueryRunner

    package init(backend: any ConsulBackend, admission: AdmissionControl, datacenter: String) {
        self.datacenter = datacenter
        executor = CallExecutor(backend, admission)
        queries = QueryRunner(executor)
    }

    /// Returns whether a call should wait, because it depends on a host name that is being looked up.
    package func awaitsHostName(_ call: ConsulCall) -> Bool {
        guard let route = call.route, route != .key, route == .createSession || route.isAgentRead else {
            return false
        }
        let host: CallerHost = CallerHost(of: call)
        guard host.isProvisional else { return false }
        // A slow resolver must not make a TTL expire.
        guard [.passCheck, .warnCheck, .failCheck, .updateCheck].contains(route),
            let id = try? call.name(of: "check ID")
        else { return true }
        return !host.hasCheck(id, in: executor.backend.keyspace)
    }

    /// Serves an admitted call.
    package func begin(_ call: ConsulCall) {
        if let error = call.parseError { return call.fail(error) }
        guard let route = call.route else { preconditionFailure("a call without a route has a parse error") }
        serve(call, route)
    }

    private func write(_ action: some Action, for call: ConsulCall) {
        let done: Response = Response(status: 200)
        // Ending a host's maintenance twice is no error.
        executor.write(
            call, action,
            recover: { call.route == .hostMaintenance && ConsulError($0).status == 404 ? done : nil },
            then: { _ in call.finish(done) })
    }

    private func serve(_ call: ConsulCall, _ route: ConsulRoute) {
        var sessions: SessionEndpoints { SessionEndpoints(executor: executor, queries: queries) }
        var status: StatusEndpoints {
            StatusEndpoints(members: executor.backend.members, datacenter: datacenter)
        }
        var catalog: CatalogQueries { CatalogQueries(backend: executor.backend, datacenter: datacenter) }
        do throws(ConsulError) {
            switch route {
            case .key: try KeyEndpoints(executor: executor, queries: queries).serve(call)
            case .transaction: try TransactionEndpoint(executor: executor).serve(call)
            case .createSession: try sessions.create(call)
            case .renewSession: try sessions.renew(call)
            case .destroySession: try sessions.destroy(call)
            case .session, .sessions, .nodeSessions: try sessions.read(call)
            case .leader: call.finish(status.leader)
            case .peers: call.finish(status.peers)
            case .datacenters: call.finish(status.datacenters)
            case .agent: call.finish(status.agent(of: CallerHost(of: call)))
            case .agentMembers:
                call.finish(status.agents(seenBy: CallerHost(of: call), isWAN: call.has("wan")))
            case .root: call.finish(status.root)
            case .serviceHealth, .serviceChecks, .catalogService, .connectHealth, .connectCatalog:
                try queries.run(catalog.service(call, route), for: call)
            case .catalogServices: try queries.run(catalog.services(call), for: call)
            case .checksInState: try queries.run(catalog.checksInState(call), for: call)
            case .catalogNodes: try queries.run(catalog.nodes(call), for: call)
            case .catalogNode, .nodeServices, .nodeChecks:
                try queries.run(catalog.node(call, route), for: call)
            case .agentService, .agentServices, .agentChecks, .agentHealthByID, .agentHealthByName:
                try queries.run(AgentQueries(call: call).query(of: route), for: call)
            case .catalogRegister: try CatalogWrites(executor, call, datacenter: datacenter).register()
            case .catalogDeregister: try CatalogWrites(executor, call, datacenter: datacenter).deregister()
            case .registerService, .deregisterService, .maintenance, .registerCheck, .deregisterCheck,
                .passCheck, .warnCheck, .failCheck, .updateCheck, .hostMaintenance:
                guard let action = try AgentWrites(call: call).action(of: route) else {
                    preconditionFailure("\(route) is a write to the agent")
                }
                write(action, for: call)
            }
        } catch { call.fail(error) }
    }

    // MARK: Blocking queries

    package var blockedCount: Int { queries.blocked.count }
    /// When ``deliver()`` has work even if the state does not change.
    package var deadline: Instant { queries.blocked.deadline }

    /// Answers the blocked queries whose results have changed or whose time is up.
    package func deliver() { queries.deliver() }

    /// Ends the blocked queries whose tokens or permissions are gone.
    package func reauthorize() { if executor.admission.access.hasUsers { queries.reauthorize() } }

    /// Ends the blocked queries that do not accept the age of this node's state.
    package func failOutdated(_ error: ConsulError) {
        let age: Int64 = executor.backend.leaderContact.age
        for pending in queries.blocked.all where !pending.options.accepts(age: age) {
            pending.call.fail(error)
        }
    }

    /// Ends all blocked queries, because this node no longer learns of changes.
    package func failBlocked(_ error: ConsulError) {
        for pending in queries.blocked.all { pending.call.fail(error) }
    }
}

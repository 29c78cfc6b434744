package import Admission
import HTTP
package import Primitives
import Store

/// Serves the Consul API from one replica. It does no I/O.
package final class ConsulServer {
    private let datacenter: String
    private let executor: CallExecutor
    private let queries: QueryRunner

    package init(backend: any ConsulBackend, admission: AdmissionControl, datacenter: String) {
        self.datacenter = datacenter
        executor = CallExecutor(backend, admission)
        queries = QueryRunner(executor)
    }

    /// Serves an admitted call.
    package func begin(_ call: ConsulCall) {
        if let error = call.parseError { return call.fail(error) }
        guard let route = call.route else { preconditionFailure("a call without a route has a parse error") }
        serve(call, route)
    }

    private func write(_ action: some Action, for call: ConsulCall) {
        executor.write(call, action) { _ in call.finish(Response(status: 200)) }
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
            case .agent: call.finish(status.agent(at: call.client.address))
            case .serviceHealth, .serviceChecks, .catalogService:
                try queries.run(catalog.service(call, route), for: call)
            case .catalogServices: try queries.run(catalog.services(call), for: call)
            case .checksInState: try queries.run(catalog.checksInState(call), for: call)
            case .catalogNodes: try queries.run(catalog.nodes(call), for: call)
            case .catalogNode, .nodeChecks: try queries.run(catalog.node(call, route), for: call)
            case .agentService, .agentServices, .agentChecks:
                try queries.run(catalog.agent(call, route), for: call)
            case .catalogRegister: try CatalogWrites(executor, call, datacenter: datacenter).register()
            case .catalogDeregister: try CatalogWrites(executor, call, datacenter: datacenter).deregister()
            case .registerService, .deregisterService, .maintenance, .registerCheck, .deregisterCheck,
                .passCheck, .warnCheck, .failCheck, .updateCheck:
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

    /// Ends all blocked queries, because this node no longer learns of changes.
    package func failBlocked(_ error: ConsulError) {
        for pending in queries.blocked.all { pending.call.fail(error) }
    }
}

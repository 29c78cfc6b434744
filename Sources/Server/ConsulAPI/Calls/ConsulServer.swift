import HTTP
package import Primitives
import Store

/// Serves the Consul API from one replica. It does no I/O.
package final class ConsulServer {
    private let datacenter: String
    private let executor: CallExecutor
    private let queries: QueryRunner

    package init(backend: any ConsulBackend, datacenter: String) {
        self.datacenter = datacenter
        executor = CallExecutor(backend)
        queries = QueryRunner(executor)
    }

    package func begin(_ call: ConsulCall) {
        let route: ConsulRoute
        do throws(ConsulError) { route = try call.parse(datacenter: datacenter) } catch {
            return call.fail(error)
        }
        // Without authentication the identity is optional, but owners of sessions and the audit log use it.
        if executor.backend.isAuthEnabled || call.token != nil { executor.backend.identify(call) }
        guard executor.backend.admit(call) || isLeaseTraffic(call, route) else {
            return call.fail(.rateLimited)
        }
        // Health probes ask for the leader without a token.
        guard executor.backend.isAuthEnabled, route != .leader else { return serve(call, route) }
        executor.authorize(call, []) { [self] in serve(call, route) }
    }

    /// Whether the call's operation will be `LeaseTraffic`, which no rate limit rejects.
    private func isLeaseTraffic(_ call: ConsulCall, _ route: ConsulRoute) -> Bool {
        guard call.request.body.count <= LeaseTraffic.maxBytes else { return false }
        switch route {
        case .renewSession, .destroySession, .passCheck, .warnCheck, .failCheck, .updateCheck,
            .deregisterService:
            return true
        case .key: return call.request.method == .put && !call.texts("release").isEmpty
        default: return false
        }
    }

    private func serve(_ call: ConsulCall, _ route: ConsulRoute) {
        var sessions: SessionEndpoints { SessionEndpoints(executor: executor, queries: queries) }
        var status: StatusEndpoints {
            StatusEndpoints(members: executor.backend.members, datacenter: datacenter)
        }
        var catalog: CatalogQueries { CatalogQueries(backend: executor.backend, datacenter: datacenter) }
        var agent: AgentWrites { AgentWrites(executor: executor, call: call) }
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
            case .agent: call.finish(status.agent(at: call.channel.address))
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
            case .registerService: try agent.registerService()
            case .deregisterService: try agent.deregisterService()
            case .maintenance: try agent.setMaintenance()
            case .registerCheck: try agent.registerCheck()
            case .deregisterCheck: try agent.deregisterCheck()
            case .passCheck: try agent.heartbeat(.passing)
            case .warnCheck: try agent.heartbeat(.warning)
            case .failCheck: try agent.heartbeat(.critical)
            case .updateCheck: try agent.updateCheck()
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
    package func reauthorize() { if executor.backend.isAuthEnabled { queries.reauthorize() } }

    /// Ends all blocked queries, because this node no longer learns of changes.
    package func failBlocked(_ error: ConsulError) {
        for pending in queries.blocked.all { pending.call.fail(error) }
    }
}

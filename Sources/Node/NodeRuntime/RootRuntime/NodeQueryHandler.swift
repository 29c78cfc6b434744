import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Serves queries about the node as a whole: its clocks, gossip and diagnostics.
final class NodeQueryHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let datagrams: DatagramTransport
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let calls: NodeScheduler
    private let statusReporter: StatusReporter
    private let endpoint: DiagnosticsEndpoint
    private let clusterMetrics: ClusterMetricsEndpoint
    private var hasWarnedOfProbe: Bool = false
    /// Serves the stop check of the named member.
    var checkStop: (String, RequestTraits, RequestHandle) -> Void = { _, _, _ in }
    var describeNamespaces: (NamespaceQuery, RequestTraits, RequestHandle) -> Void = { _, _, _ in }
    var restore: (RestorePlan, RequestHandle) -> Void = { _, _ in }

    /// The components that produce the answers.
    struct Reports {
        let statusReporter: StatusReporter
        let endpoint: DiagnosticsEndpoint
        let clusterMetrics: ClusterMetricsEndpoint
    }

    init(
        core: ReplicaCore, datagrams: DatagramTransport, clocks: ClockService, responder: Responder,
        permissions: PermissionChecker, scheduler: NodeScheduler, reports: Reports
    ) {
        endpoint = reports.endpoint
        clusterMetrics = reports.clusterMetrics
        environment = core.environment
        self.core = core
        self.datagrams = datagrams
        self.clocks = clocks
        self.responder = responder
        self.permissions = permissions
        calls = scheduler
        statusReporter = reports.statusReporter
    }

    /// Responds to a query, or makes it wait. Returns false if the query is about the replica.
    func attempt(_ plan: LocalPlan, on handle: RequestHandle) -> Bool {
        switch plan.view {
        case .probe(let query):
            if query.kind == .startupz, query.isFromKubelet, !exchange(&hasWarnedOfProbe, with: true) {
                report(
                    .warning(
                        "/startupz needs a leader, so this pod would restart without a quorum: probe /livez"))
            }
            return false
        // Its peers reject it, so it would report an outage of a healthy cluster.
        case .doctor where core.isRemovedFromCluster: responder.reject(handle, .noLeader, plan.traits)
        case .doctor: endpoint.serve(plan.traits, on: handle)
        case .clusterMetrics: clusterMetrics.serve(plan.traits, on: handle)
        case .top(let query): serve(query, plan.traits, on: handle)
        case .stopCheck(let name): checkStop(name, plan.traits, handle)
        case .namespaces(let query): describeNamespaces(query, plan.traits, handle)
        case .state, .clock, .gossip, .detector: respond(plan, on: handle)
        default: return false
        }
        return true
    }

    func requestClosed(_ handle: RequestHandle) {
        endpoint.requestClosed(handle)
        clusterMetrics.requestClosed(handle)
    }

    private func serve(_ query: TopQuery, _ traits: RequestTraits, on handle: RequestHandle) {
        let own: RateLimitKey? = permissions.unrestrictedUser(on: handle).map(RateLimitKey.user)
        let flows: (all: [Flow], window: Instant.TimeAmount) = calls.load.flows
        let visible: [Flow] =
            permissions.seesAllClients(on: handle) ? flows.all : flows.all.filter { $0.source == own }
        responder.send(
            handle,
            responder.api.render(
                query, flows: visible, window: flows.window, traits: traits,
                context: core.responseContext()))
    }

    private func respond(_ plan: LocalPlan, on handle: RequestHandle) {
        var status: NodeStatus = statusReporter.status()
        if case .state(let name?) = plan.view, name != configuration.name {
            status.participantLocation =
                memberList.member(named: name).map { .remote(node: name, url: $0.clientURL) } ?? .unknown
        }
        switch plan.view {
        case .state:
            status.clock = clocks.status(after: .read)
            status.inboxDepth += core.keyspace.depth(of: responder.api.recipient(configuration.name))
            datagrams.links.addStats(in: &status, memberList)
        case .clock(let question): status.clock = clocks.status(after: question)
        case .gossip, .detector: status.gossip = datagrams.state.status(memberList, at: now)
        default: break
        }
        let response = responder.api.render(local: plan, status: status, context: core.responseContext())
        guard case .clock = plan.view else { return responder.send(handle, response) }
        clocks.afterStoring { [responder] in responder.send(handle, response) }
    }
}

package import API
import Admission
package import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime

/// Serves queries about the node as a whole: its inboxes, clocks, gossip and diagnostics.
package final class NodeQueryHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let datagrams: DatagramTransport
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let calls: NodeScheduler
    private let longPolls: LongPollManager
    private let statusReporter: StatusReporter
    private let queries: ReplicaQueryHandler
    private let directory: ParticipantDirectory
    private let inboxReader: InboxReader
    private let participants: ParticipantHandler
    private let diagnostics: DiagnosticsComponents
    private var hasWarnedOfProbe: Bool = false
    /// Serves the stop check of the named member.
    package var checkStop: (String, RequestTraits, RequestHandle) -> Void = { _, _, _ in }
    package var describeNamespaces: (NamespaceQuery, RequestTraits, RequestHandle) -> Void = { _, _, _ in }
    package var restore: (RestorePlan, RequestHandle) -> Void = { _, _ in }

    init(replica: ReplicaComponents, messaging: MessagingComponents, diagnostics: DiagnosticsComponents) {
        environment = replica.services.environment
        core = replica.services.core
        waiters = replica.services.waiters
        datagrams = replica.services.datagrams
        clocks = replica.services.clocks
        responder = replica.services.responder
        permissions = replica.services.permissions
        calls = replica.services.shared.scheduler
        longPolls = replica.hostedReplica.longPolls
        statusReporter = replica.operations.statusReporter
        queries = replica.queries
        directory = messaging.directory
        inboxReader = messaging.inboxReader
        participants = messaging.participants
        self.diagnostics = diagnostics
    }

    /// Responds to a query, or makes it wait. Returns false if the query is about the replica.
    func attempt(_ plan: LocalPlan, on handle: RequestHandle) -> Bool {
        if plan.freshness.level != .linearizable,
            plan.view.names.contains(where: { directory.home(of: $0) == nil })
        {
            queries.retryLinearizable(plan, on: handle)
            return true
        }
        switch plan.view {
        case .snapshot:
            longPolls.park(handle, .snapshot(plan, nil), until: now + plan.freshness.timeout, plan.traits)
            waiters.needsRecheck = true
        case .probe(let query):
            if query.kind == .startupz, query.isFromKubelet, !exchange(&hasWarnedOfProbe, with: true) {
                report(
                    .warning(
                        "/startupz needs a leader, so this pod would restart without a quorum: probe /livez"))
            }
            return false
        // Its peers reject it, so it would report an outage of a healthy cluster.
        case .doctor where core.isRemovedFromCluster: responder.reject(handle, .noLeader, plan.traits)
        case .doctor: diagnostics.endpoint.serve(plan.traits, on: handle)
        case .clusterMetrics: diagnostics.metrics.serve(plan.traits, on: handle)
        case .top(let query): serve(query, plan.traits, on: handle)
        case .stopCheck(let name): checkStop(name, plan.traits, handle)
        case .namespaces(let query): describeNamespaces(query, plan.traits, handle)
        case .inbox(let query) where query.wait != nil && !inboxReader.isReady(for: plan):
            longPolls.park(handle, .message(plan), until: now + (query.wait ?? .zero), plan.traits)
        case .state, .clock, .gossip, .detector, .inbox, .acknowledge, .participantState, .publishState,
            .step:
            respond(plan, on: handle)
        default: return false
        }
        return true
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

    /// Resumes a request that waits for a message.
    func resume(_ waiter: Waiter, plan: LocalPlan, isOver: Bool) {
        guard inboxReader.isReady(for: plan) || isOver else { return waiters.insert(waiter) }
        if !longPolls.dropIfSilent(waiter.handle) { respond(plan, on: waiter.handle) }
    }

    private func respond(_ plan: LocalPlan, on handle: RequestHandle) {
        var status: NodeStatus = statusReporter.status()
        if let name = plan.view.participant {
            status.participantLocation = directory.location(of: name)
            if status.participantLocation == .local, !participants.serve(plan, &status, on: handle) { return }
        }
        switch plan.view {
        case .state:
            status.clock = clocks.status(after: .read)
            datagrams.links.addStats(in: &status, memberList)
        case .clock(let question): status.clock = clocks.status(after: question)
        case .gossip, .detector: status.gossip = datagrams.state.status(memberList, at: now)
        default: break
        }
        responder.send(
            handle, responder.api.render(local: plan, status: status, context: core.responseContext()))
    }
}

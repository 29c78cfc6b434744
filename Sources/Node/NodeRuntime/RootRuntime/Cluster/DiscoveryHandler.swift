import API
import Consensus
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store
import WAL

/// The search for an already running cluster, which lasts while this node waits to bootstrap and has no data.
struct DiscoveryWatch {
    let discovery: Discovery
    let stop: Mailbox<Void>
    /// Whether a cluster was found that requires the node to restart.
    var hasFoundCluster = false

    init(discovery: Discovery, stop: Mailbox<Void>) {
        self.discovery = discovery
        self.stop = stop
    }
}

/// Describes the cluster to nodes with an empty data directory. If this node is itself empty and finds that
/// it started under the wrong ID, the handler ends the event loop so that the node can restart.
final class DiscoveryHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let gate: ConnectionGate
    private let responder: Responder
    private let permissions: PermissionChecker
    private let validator: PeerValidator
    /// The search for a running cluster. Set only while this node waits to bootstrap and has no data.
    private var search: DiscoveryWatch?

    init(
        core: ReplicaCore, gate: ConnectionGate, responder: Responder, permissions: PermissionChecker,
        validator: PeerValidator
    ) {
        self.validator = validator
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.gate = gate
        self.responder = responder
        self.permissions = permissions
    }

    var hasFoundCluster: Bool { search?.hasFoundCluster == true }

    func begin(_ search: DiscoveryWatch) { self.search = search }
    func recordClusterFound() { search?.hasFoundCluster = true }
    func stopSearch() { _ = search?.stop.post(()) }

    /// Whether the node has neither a log entry nor a vote, so that it loses nothing by restarting.
    var isBlank: Bool {
        core.eligibility.voterState?.hasVote == false && core.raft.lastIndex == .zero
    }

    /// Responds to `GET /peer/cluster`.
    func describeCluster(_ request: Request, on handle: RequestHandle) {
        guard
            !gate.requiresProof(request, from: transport.connectionInfo(of: handle))
                || gate.isProvenPeer(request, from: transport.connectionInfo(of: handle))
                || mayAddMembers(request, on: handle)
        else {
            return responder.rejectPeer(handle, .unprovenPeer, "the token may not administer the cluster")
        }
        if let host = request.peerParameter(ClusterView.returnParameter).flatMap(validator.expiredHost) {
            return validator.rejectRemoved(host, request, on: handle, isSeed: true)
        }
        let state = core.node.replica
        var view = ClusterView(
            node: configuration.name, cluster: memberList.cluster, clusterName: configuration.clusterName)
        view.members = state.keyspace.memberList.active.map {
            .init(
                id: $0.id, name: $0.name, url: $0.url,
                isDisposable: $0.role == .learner && memberList.member($0.id)?.url == $0.url)
        }
        view.isServing = state.isServing
        let current = state.isReady ? now : state.currentAsOf
        view.isCurrent =
            current.map { now - $0 <= configuration.electionTimeout } == true && core.outOfService == nil
            && !core.isRemoved && !environment.isStopping
        view.leaderURL = memberList.peers.first { $0.id == state.raft.leader }?.url
        view.appliedIndex = state.keyspace.appliedIndex
        let checkpoint = state.checkpoint.position
        (view.checkpointIndex, view.checkpointTerm) = (checkpoint.index, checkpoint.term)
        if let wanted = request.peerParameter("checkpoint").flatMap({ UInt64($0) }),
            checkpoint.index < min(LogIndex(wanted), view.appliedIndex)
        {
            core.node.requestCheckpoint(at: now, wall: logTime)
        }
        let response = Response(status: 200, contentType: "application/json", body: view.encode())
        transport.respond(to: handle, response)
    }

    /// Whether a request comes from a user who has permission to add members.
    private func mayAddMembers(_ request: Request, on handle: RequestHandle) -> Bool {
        guard
            let principal = permissions.principal(
                with: responder.api.credentials(inHeadOf: request), from: transport.connectionInfo(of: handle)
            )
        else { return false }
        return permissions.authorizer(principal).allows(RequiredPermission(.admin, .cluster))
    }

    /// Passes the sender of a peer request to discovery, if it is running.
    func recordCaller(_ request: Request, of cluster: ClusterID, on handle: RequestHandle) {
        guard let search, gate.isProvenPeer(request, from: transport.connectionInfo(of: handle)) else {
            return
        }
        search.discovery.recordCaller(at: request.fieldText("parley-peer-url"), of: cluster)
    }

    /// Ends the search once the node has data, or a peer has recognised it as a member.
    func endSearchIfSettled() {
        guard search != nil else { return }
        guard !isBlank || core.eligibility.bootstrap?.isReplaced == true else { return }
        stopSearch()
        search = nil
    }
}

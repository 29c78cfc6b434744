// Holds back or rejects requests while the node does not know the auth state, and large bodies of clients
// without valid credentials.
import API
import Consensus
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import WAL

extension NodeLoop {
    /// Called before the first turn, while the state is what the data directory holds.
    func assessAuthState() {
        guard !node.replica.mayHaveUsers else { return }
        callers.readiness = AuthReadiness(
            publicIndex: node.replica.keyspace.appliedIndex, graceEnd: now + node.replica.limits.leaderWait)
    }

    /// Whether the node has been current at some time since its start.
    var knowsAuthState: Bool {
        if !callers.readiness.isConfirmed, node.replica.currentAsOf != nil { callers.readiness.confirm() }
        // A node that fails may have dropped its state.
        return callers.readiness.isConfirmed && failure == nil
    }

    /// Whether diagnostics may include client data.
    var servesData: Bool { knowsAuthState || callers.readiness.servesData(situation) }

    private var situation: AuthReadiness.Situation {
        .init(
            appliedIndex: node.replica.keyspace.appliedIndex, hasLeader: node.replica.raft.leader != nil,
            hasLostData: missingVote != nil, now: now)
    }

    /// Whether a request may go on although the node does not know the auth state; else it was rejected, or
    /// continues later. `failure` is why the leader could not be asked, once that was tried.
    func passesUnconfirmed(
        _ asking: Asking, on connection: ConnectionID, after failure: ProblemCode? = nil
    ) -> Bool {
        let request = asking.request
        if NativeAPI.isPublic(request.method, asking.route) || hasRecoveryToken(request) { return true }
        let mayWait = failure == nil && !isRemoved
        let decision = callers.readiness.decide(
            isNodeStatus: asking.plan.isNodeStatus,
            timeout: mayWait ? api.timeout(of: request, on: asking.route) : nil, situation)
        switch decision {
        case .serve where self.failure == nil: return true
        case .wait(let timeout):
            step(.read(token: requests.insert(.asking(connection, asking)), deadline: now + timeout))
        case .serve, .reject:
            let code = failure ?? .noLeader
            let rule = "this node serves no data until it has caught up with a leader after its start"
            let detail = cause(of: code).map { "\($0); \(rule)" } ?? rule
            refuse(connection, code, api.traits(of: request), detail: detail)
        }
        return false
    }

    /// A client that can read the data directory has the node's copy anyway.
    private func hasRecoveryToken(_ request: Request) -> Bool {
        guard case .token(MachineToken.id, let secret) = api.credentials(inHeadOf: request) else {
            return false
        }
        return machineToken?.isRight(secret) == true
    }
}

// MARK: - Large bodies

extension NodeLoop {
    /// Looks at the credentials of requests whose bodies have grown large, before the rest is buffered.
    func screenLargeBodies() {
        for connection in server.takeLargeBodies() where unauthenticatedHead(on: connection) != nil {
            // The token may have been created a moment ago through another node.
            step(.read(token: requests.insert(.arriving(connection)), deadline: now + .seconds(5)))
        }
    }

    /// Rejects the request that is still arriving, if its credentials are still invalid.
    func rejectLargeBody(on connection: ConnectionID) {
        guard knowsAuthState, let head = unauthenticatedHead(on: connection) else { return }
        let response = api.problem(
            .unauthenticated, detail: "the request has no valid token or client certificate",
            traits: api.traits(of: head), context: context())
        let route = api.planAndRoute(for: head).route
        let asked = route.map { AuditedRequest.of(head, .deferred($0), on: $0) } ?? AuditedRequest(head)
        underWay.begin(
            RequestUnderWay(asked: asked, visitor: server.visitor(of: connection), began: now), on: connection
        )
        doctor.refused(.unauthenticated, at: now)
        noteEnd(on: connection, response)
        server.refuseArriving(on: connection, response, at: now)
    }

    private func unauthenticatedHead(on connection: ConnectionID) -> Request? {
        guard node.replica.keyspace.access.isEnabled, outOfService == nil,
            let head = server.arriving(on: connection), !head.path.starts(with: "/peer/".utf8)
        else { return nil }
        // A password is hashed once the request is complete.
        if case .password = api.credentials(inHeadOf: head) { return nil }
        return principal(inHeadOf: head, on: connection) == nil ? head : nil
    }
}

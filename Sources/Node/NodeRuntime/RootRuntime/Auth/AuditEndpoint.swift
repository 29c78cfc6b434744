import API
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Serves `/audit`: lists from the records in all members' memory, and streams from this node's.
final class AuditEndpoint: EnvironmentAccess {
    /// A list that waits for the peers' pages.
    private struct Query {
        let handle: RequestHandle
        let deadline: Instant
        var list: MergedAudit
        /// The names of the peers that have not responded yet, by request number.
        var pending: [UInt64: String] = [:]
    }

    /// The route at which a peer requests a page of this node's records.
    static let peerPath: String = "/peer/audit"
    /// The request numbers of these queries, below those of ``ClusterMetricsEndpoint``.
    private static let queryNumbers: Range<UInt64> = (1 << 58)..<(1 << 59)
    private static let timeout: Instant.TimeAmount = .seconds(2)
    /// The pages share the links that Raft needs.
    private static let maxQueries: Int = 16

    let environment: NodeEnvironment
    private let auditTrail: AuditTrail
    private let responder: Responder
    private let core: ReplicaCore
    private let node: any ProcessView
    private let peerChannel: any PeerChannel
    private let transport: any ClientTransport
    private let validator: PeerValidator
    private let streamer: StreamManager
    private let start: WallTime
    private var lastNumber: UInt64 = AuditEndpoint.queryNumbers.lowerBound
    /// Oldest first.
    private var queries: [Query] = []

    init(
        core: ReplicaCore, auditTrail: AuditTrail, responder: Responder, node: any ProcessView,
        peerChannel: any PeerChannel, validator: PeerValidator, streamer: StreamManager
    ) {
        self.auditTrail = auditTrail
        self.responder = responder
        self.core = core
        self.node = node
        self.peerChannel = peerChannel
        transport = responder.transport
        environment = core.environment
        self.validator = validator
        self.streamer = streamer
        start = core.wall
    }

    var deadline: Instant { queries.isEmpty ? .never : queries[0].deadline }

    func expireQueries() {
        while !queries.isEmpty, queries[0].deadline <= now { finish(queries.removeFirst()) }
    }

    func serve(_ plan: AuditPlan, on handle: RequestHandle) {
        let (trail, api): (AuditTrail, HTTPAPI) = (auditTrail, responder.api)
        switch plan.mode {
        case .list(let limit): list(plan, limit: limit, on: handle)
        case .follow(let format, let limit, let wait):
            streamer.begin(
                LogSource(
                    trail, plan.query, after: trail.position(after: plan.query.after),
                    from: plan.query.position, format, api),
                api.auditStream(format, of: plan, context: core.responseContext()),
                limit: limit, wait: wait, plan.traits, on: handle)
        }
    }

    private func list(_ plan: AuditPlan, limit: Int, on handle: RequestHandle) {
        let peers: [MemberList.Member] = plan.isLocal ? [] : memberList.peers
        guard peers.isEmpty || queries.count < Self.maxQueries else {
            let detail: String = "this node is already collecting \(Self.maxQueries) lists of audit records"
            return responder.reject(handle, .overloaded, plan.traits, detail: detail)
        }
        let name: String = configuration.name
        var query: Query = Query(
            handle: handle, deadline: now + Self.timeout,
            list: MergedAudit(plan, limit: limit, nodes: [name] + peers.map(\.name)))
        query.list.removed = core.keyspace.memberList.all.filter { $0.role == .leaver }.map(\.name)
        query.list.add(page(for: query.list.request(to: name)), from: name)
        for peer in peers where !node.isPartitioned(memberList.localID, from: peer.id, at: now) {
            lastNumber += 1
            let body: [UInt8] =
                validator.queryBody(from: memberList.localID, to: peer.id) + [UInt8(ascii: "\n")]
                + query.list.request(to: peer.name).encoded
            let url: String = peer.url + Self.peerPath + validator.historyQuery
            if peerChannel.post(.send(peer: peer.id, batch: lastNumber, url: url, body: body)) {
                query.pending[lastNumber] = peer.name
            }
        }
        if query.pending.isEmpty { finish(query) } else { queries.append(query) }
    }

    private func page(for request: AuditPageRequest) -> [UInt8] {
        auditTrail.page(for: request, start: start).encoded(for: request, responder.api)
    }

    /// The body's first line names the two nodes, and the second is an ``AuditPageRequest``.
    func respondToPeer(_ request: Request, on handle: RequestHandle) {
        var head: Request = request
        head.body = Array(request.body.prefix { $0 != UInt8(ascii: "\n") })
        guard let peer = validator.sender(in: head), memberList.member(peer) != nil else {
            return responder.rejectPeer(handle, .misdirectedHost, "the request is for another node")
        }
        guard !validator.rejectsHistory(of: request, from: peer, on: handle) else { return }
        guard let wanted = AuditPageRequest(decoding: request.body.dropFirst(head.body.count + 1)) else {
            return responder.rejectPeer(handle, .badRequest, "the body is not a query for records")
        }
        transport.respond(
            to: handle, Response(status: 200, contentType: "application/json", body: page(for: wanted)))
    }

    /// Handles a transport report if it belongs to a query, and returns whether it did.
    func handleReport(_ event: PeerReport) -> Bool {
        switch event {
        case .responded(_, let number, let status, let body) where Self.queryNumbers.contains(number):
            update(number) { list, peer in
                guard status != 200 else { return list.add(body, from: peer) }
                list.recordFailure(
                    of: peer, status == 404 ? "runs an older release" : "responded with status \(status)")
            }
        case .failed(_, let number, _, _) where Self.queryNumbers.contains(number):
            update(number) { list, peer in list.recordFailure(of: peer, "is unreachable") }
        default: return false
        }
        return true
    }

    private func update(_ number: UInt64, _ change: (inout MergedAudit, _ peer: String) -> Void) {
        // A late response is ignored.
        guard let index = queries.firstIndex(where: { $0.pending[number] != nil }),
            let peer = queries[index].pending.removeValue(forKey: number)
        else { return }
        change(&queries[index].list, peer)
        if queries[index].pending.isEmpty { finish(queries.remove(at: index)) }
    }

    private func finish(_ query: Query) {
        guard transport.isWaiting(query.handle) else { return }
        responder.send(
            query.handle,
            query.list.response(responder.api, context: core.responseContext()))
    }
}

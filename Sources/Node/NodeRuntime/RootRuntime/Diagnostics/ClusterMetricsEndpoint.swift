import API
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Transport

/// Serves `/metrics/cluster`: queries all peers for their metrics histories, and adds this node's own.
final class ClusterMetricsEndpoint: EnvironmentAccess {
    /// The route at which a peer requests this node's history.
    static let peerPath: String = "/peer/metrics"
    /// The request numbers of these queries, below those of `ReplicaSurvey`.
    private static let queryNumbers: Range<UInt64> = (1 << 59)..<(1 << 60)
    /// A result is reused for this long, so that clients cannot fill the links that Raft needs.
    private static let maxAge: Instant.TimeAmount = .seconds(2)

    let environment: NodeEnvironment
    private let node: any ProcessView
    private let peerChannel: any PeerChannel
    private let responder: Responder
    private let transport: any ClientTransport
    private let core: ReplicaCore
    private let validator: PeerValidator
    private let history: () -> MetricsHistory
    private var lastNumber: UInt64 = ClusterMetricsEndpoint.queryNumbers.lowerBound
    private var clients: [(handle: RequestHandle, traits: RequestTraits)] = []
    /// The names of the peers that have not responded yet, by request number.
    private var pending: [UInt64: String] = [:]
    private(set) var deadline: Instant = .never
    private var result: ClusterMetrics = ClusterMetrics()
    private var expiry: Instant = .zero

    init(
        core: ReplicaCore, node: any ProcessView, peerChannel: any PeerChannel, responder: Responder,
        validator: PeerValidator, history: @escaping () -> MetricsHistory
    ) {
        self.node = node
        self.peerChannel = peerChannel
        self.responder = responder
        transport = responder.transport
        self.core = core
        environment = core.environment
        self.validator = validator
        self.history = history
    }

    func expireQuery() { if deadline <= now { respondToClients() } }

    func requestClosed(_ handle: RequestHandle) {
        if !clients.isEmpty { clients.removeAll { $0.handle == handle } }
    }

    func serve(_ traits: RequestTraits, on handle: RequestHandle) {
        clients.append((handle, traits))
        if pending.isEmpty, expiry <= now { queryPeers() }
        if pending.isEmpty { respondToClients() }
    }

    private func queryPeers() {
        deadline = now + PeerHealthQuery.timeout
        expiry = now + Self.maxAge
        result.nodes = [configuration.name: .history(history().jsonText)]
        for peer in memberList.peers {
            result.nodes[peer.name] = .unreachable
            if node.isPartitioned(memberList.localID, from: peer.id, at: now) { continue }
            lastNumber += 1
            let body: [UInt8] = validator.queryBody(from: memberList.localID, to: peer.id)
            let url: String = peer.url + Self.peerPath + validator.historyQuery
            if peerChannel.post(.send(peer: peer.id, batch: lastNumber, url: url, body: body)) {
                pending[lastNumber] = peer.name
            }
        }
    }

    /// Responds to a peer's request for this node's history.
    func respondToPeer(_ request: Request, on handle: RequestHandle) {
        guard let peer = validator.sender(in: request), memberList.member(peer) != nil else {
            return responder.rejectPeer(handle, .misdirectedHost, "the request is for another node")
        }
        guard !validator.rejectsHistory(of: request, from: peer, on: handle) else { return }
        transport.respond(
            to: handle, Response(status: 200, contentType: "application/json", body: history().jsonText))
    }

    /// Handles a transport report if it belongs to a query, and returns whether it did.
    func handleReport(_ event: PeerReport) -> Bool {
        switch event {
        case .responded(_, let number, _, let body) where Self.queryNumbers.contains(number):
            record(ClusterMetrics.Entry(peerResponse: body), for: number)
        case .failed(_, let number, _, _) where Self.queryNumbers.contains(number):
            record(.unreachable, for: number)
        default: return false
        }
        return true
    }

    private func record(_ entry: ClusterMetrics.Entry, for number: UInt64) {
        // A late response is ignored.
        guard let name = pending.removeValue(forKey: number) else { return }
        result.nodes[name] = entry
        if pending.isEmpty { respondToClients() }
    }

    private func respondToClients() {
        let waiting: [(handle: RequestHandle, traits: RequestTraits)] = clients
        clients = []
        pending = [:]
        deadline = .never
        for (handle, traits) in waiting {
            let response: Response = responder.api.render(
                cluster: result, traits: traits, context: core.responseContext())
            responder.send(handle, response)
        }
    }
}

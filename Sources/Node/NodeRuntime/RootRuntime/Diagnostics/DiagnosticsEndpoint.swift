import API
import Consensus
import Diagnostics
import HTTP
import JSON
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Serves `/doctor`: queries all peers for their findings, and adds this node's own.
final class DiagnosticsEndpoint: EnvironmentAccess {
    /// The route at which a peer requests this node's findings.
    static let peerPath = "/peer/findings"
    /// Health queries to peers are numbered from this value, below the range of request numbers that
    /// ``VoteEligibilityCheck`` uses.
    private static let firstQueryNumber: UInt64 = 1 << 61

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let gate: ConnectionGate
    private let peerChannel: any PeerChannel
    private let faultControl: FaultControl?
    private let responder: Responder
    private let permissions: PermissionChecker
    private let validator: PeerValidator
    private let collector: DiagnosticsCollector
    private let memoryBreakdown: () -> MemoryBreakdown
    /// The query to the peers that is in flight.
    private var query: PeerHealthQuery?
    private var queryCount: UInt64 = 0

    /// The components that exchange reports with the other nodes.
    struct Peers {
        let peerChannel: any PeerChannel
        let validator: PeerValidator
        let faultControl: FaultControl?
    }

    init(
        core: ReplicaCore, gate: ConnectionGate, responder: Responder, permissions: PermissionChecker,
        collector: DiagnosticsCollector, memoryBreakdown: @escaping () -> MemoryBreakdown, peers: Peers
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.gate = gate
        peerChannel = peers.peerChannel
        faultControl = peers.faultControl
        self.responder = responder
        self.permissions = permissions
        validator = peers.validator
        self.collector = collector
        self.memoryBreakdown = memoryBreakdown
    }

    var deadline: Instant { query?.deadline ?? .never }

    func expireQuery() { if deadline <= now { finishQuery() } }

    func requestClosed(_ handle: RequestHandle) { query?.clients.removeAll { $0.handle == handle } }

    /// Handles a `/doctor` request. Requests that arrive while the peers are being queried share that query's
    /// result.
    func serve(_ traits: RequestTraits, on handle: RequestHandle) {
        if query == nil { query = queryPeers() }
        query?.clients.append((handle, traits))
        if query?.pending.isEmpty == true { finishQuery() }
    }

    private func queryPeers() -> PeerHealthQuery {
        var consultation = PeerHealthQuery(deadline: now + PeerHealthQuery.timeout)
        for peer in memberList.peers {
            consultation.responses[peer.id] = (.none, nil)
            // An injected partition in either direction blocks the request or its response.
            if let table = faultControl?.table,
                table.isBlocked(memberList.localID, peer.id, at: now)
                    || table.isBlocked(peer.id, memberList.localID, at: now)
            {
                continue
            }
            queryCount += 1
            let number = Self.firstQueryNumber | queryCount
            let body = validator.queryBody(from: memberList.localID, to: peer.id)
            let url = peer.url + Self.peerPath + validator.historyQuery
            if peerChannel.post(.send(peer: peer.id, batch: number, url: url, body: body)) {
                consultation.pending[number] = peer.id
            }
        }
        return consultation
    }

    private var position: NodePosition {
        NodePosition(
            name: configuration.name, term: core.raft.term.rawValue,
            revision: core.keyspace.revision.rawValue)
    }

    /// Responds to a peer's request for this node's findings.
    func respondToPeer(_ request: Request, on handle: RequestHandle) {
        let peer = validator.sender(in: request)
        let caller = peer ?? validator.restoredSender(in: request)
        if gate.hasOnlyRestoreProof(request, from: transport.connectionInfo(of: handle)) {
            guard let caller, let history = gate.keyring.restoredHistory(of: request),
                request.peerParameter("history") == "\(history)",
                validator.rejectsHistory(of: request, from: caller, on: handle)
            else { return responder.rejectUnprovenPeer(on: handle) }
            return
        }
        if let caller, validator.rejectsHistory(of: request, from: caller, on: handle) { return }
        guard let peer, memberList.member(peer) != nil else {
            return responder.rejectPeer(
                handle, .misdirectedHost,
                "the request is for another node; this node's ID is \(memberList.localID)")
        }
        var json = JSONWriter()
        json.beginObject()
        var report = Report(of: configuration.name, collector.diagnose().local)
        report.hasClusterKey = !configuration.clusterKeys.isEmpty
        report.write(to: &json)
        position.write(to: &json)
        json.endObject()
        let response = Response(status: 200, contentType: "application/json", body: json.take())
        transport.respond(to: handle, response)
    }

    /// Handles a transport report if it belongs to a health request, and returns whether it did.
    func handleReport(_ event: PeerReport) -> Bool {
        let range = Self.firstQueryNumber..<Self.firstQueryNumber << 1
        switch event {
        case .responded(let peer, let number, let status, let body) where range.contains(number):
            guard !validator.isOlder(peer) else {
                recordReply((.tooOld(upgradeStep: OlderPeers.upgradeStep), nil), to: number)
                break
            }
            let report = status == 200 ? Report(parsing: body) : nil
            if report != nil, query?.pending[number] != nil, let position = NodePosition(report: body) {
                query?.positions.append(position)
            }
            let isForeign = validator.isHistoryRejected(status, body, by: peer)
            recordReply(
                (isForeign ? .foreignHistory : Self.classify(status, isReport: report != nil), report),
                to: number)
        case .failed(_, let number, let reason, let reached) where range.contains(number):
            recordReply((reached ? .none : .unreachable(reason), nil), to: number)
        default: return false
        }
        return true
    }

    private static func classify(_ status: Int, isReport: Bool) -> MembershipStats.QueryResult {
        if isReport { return .reported }
        return status == 421 || status == 404 || status == 200 ? .wrongNode : .rejected(status: status)
    }

    private func recordReply(_ response: (MembershipStats.QueryResult, Report?), to number: UInt64) {
        // A late response is ignored.
        guard let peer = query?.pending.removeValue(forKey: number) else { return }
        query?.responses[peer] = response
        if query?.pending.isEmpty == true { finishQuery() }
    }

    /// Ends the peer query and sends the report to all waiting clients.
    private func finishQuery() {
        guard let consultation = query else { return }
        query = nil
        let diagnosis = collector.diagnose()
        var members = collector.memberStats(consultation.responses, hasVote: core.missingVote == nil)
        members.requiresClusterKey = gate.requiresClusterKey
        let peerReports = consultation.responses.values.compactMap(\.report)
        // A node that is out of service has no leader for that reason alone.
        let hiddenCode = core.node.outOfService == nil ? nil : Finding.Code.noLeader.rawValue
        let own =
            members.findings(by: collector.reportingNode).filter { $0.code != hiddenCode }
            + members.relevant(diagnosis.local + peerReports.flatMap(\.findings))
        let unknown = members.unknown + peerReports.flatMap(\.unknown)
        for (handle, traits) in consultation.clients {
            let shared = diagnosis.shared.filter {
                permissions.servesData && permissions.allows($0.need, on: handle)
            }.flatMap(
                \.findings)
            let visible: [Finding] = permissions.seesAllClients(on: handle) ? own : own.map(\.withoutClients)
            var report = Report(of: configuration.name, visible + shared, unknown: unknown)
            report.memory = self.memoryBreakdown().categories.map {
                .init($0.name, .integer(Int64($0.bytes)))
            }
            responder.send(
                handle,
                responder.api.render(
                    report, nodes: consultation.positions + [position], traits: traits,
                    context: core.responseContext()))
        }
    }
}

/// A health query to all peers, and the clients that wait for its result.
struct PeerHealthQuery {
    /// The maximum wait for the peers, chosen so that clients get a response within two seconds.
    static let timeout = Instant.TimeAmount.milliseconds(1_300)

    var clients: [(handle: RequestHandle, traits: RequestTraits)] = []
    /// The peers that have not responded yet, by request number.
    var pending: [UInt64: NodeID] = [:]
    var responses: [NodeID: (answer: MembershipStats.QueryResult, report: Report?)] = [:]
    var positions: [NodePosition] = []
    let deadline: Instant
}

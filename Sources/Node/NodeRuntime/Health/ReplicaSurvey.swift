import API
import Backups
import Consensus
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Asks peers for the states of their replicas, and responds to the same query from them.
final class ReplicaSurvey: EnvironmentAccess, PeerDelegate {
    static let path: String = "/peer/replicas"
    /// The same query from a node that is not ready yet.
    static let startupPath: String = path + "/startup"
    /// The same query before a restore, followed by the namespace. It also flushes that one's backups.
    private static let restorePath: String = path + "/restore/"
    /// Only flushes. A restore repeats this while it waits, so it must not wait for the replicas.
    private static let flushPath: String = path + "/flush/"
    /// The request numbers of these queries, below those of ``DiagnosticsEndpoint``.
    private static let queryNumbers: Range<UInt64> = (1 << 60)..<(1 << 61)
    /// After this time, a query without a result is given up.
    static let timeout: Instant.TimeAmount = .seconds(3)
    /// An active replica takes several turns in this time, unless its event loop hangs.
    private static let maxSampleAge: Instant.TimeAmount = .seconds(3)
    private static let detailsRetention: Instant.TimeAmount = .seconds(60)
    /// libcurl's text for a revoked, expired or untrusted certificate.
    private static let certificateError: String = "SSL certificate problem"

    let environment: NodeEnvironment
    private let root: RootReplica
    private let peerChannel: any PeerChannel
    private let responder: Responder
    private let transport: any ClientTransport
    private let validator: PeerValidator
    private let peerSender: PeerSender
    private let host: NamespaceHost
    private var nextNumber: UInt64 = ReplicaSurvey.queryNumbers.lowerBound
    private var inFlight: [NodeID: (number: UInt64, sentAt: Instant, path: String)] = [:]
    /// The result of the last query to each peer.
    private(set) var results: [NodeID: (observation: NodeObservation, sentAt: Instant, path: String)] = [:]
    /// The peers that run, but belong to no quorum: they have another history or an invalid certificate.
    private(set) var excludedPeers: Set<NodeID> = []
    /// This node's own details, by namespace. They are nil while its event loops are being asked.
    private var localDetails: [String: (askedAt: Instant, details: [ReplicaDetails]?)] = [:]
    /// Whether this node reports itself as ready.
    var isReady: Bool = false

    init(
        root: RootReplica, peerChannel: any PeerChannel, responder: Responder, host: NamespaceHost,
        validator: PeerValidator, peerSender: PeerSender
    ) {
        self.peerChannel = peerChannel
        self.responder = responder
        transport = responder.transport
        self.validator = validator
        self.peerSender = peerSender
        environment = root.environment
        self.root = root
        self.host = host
    }

    var rootLayout: GroupLayout {
        GroupLayout(
            root.core.raft.configuration, members: root.core.keyspace.memberList)
    }

    /// Returns the bootstrapped groups in which a node votes, or is about to.
    func layouts(including node: NodeID) -> [GroupLayout] {
        let hosted: [Namespace] = namespaces(on: node).filter { $0.isReady && !$0.isDeferred }.sorted {
            $0.group < $1.group
        }
        return ([rootLayout] + hosted.map { GroupLayout($0) }).filter { $0.nodes.contains(node) }
    }

    /// Returns the entries of the groups that have a replica on a node.
    func namespaces(on node: NodeID) -> [Namespace] {
        host.groups.values.filter { $0.replica(on: node) != nil }
    }

    var localReport: ReplicaReport {
        var report: ReplicaReport = ReplicaReport()
        report.replicas = [rootHealth] + host.loops.all.map(health)
        report.failedLinks = root.core.node.links.filter(\.isFailing).map(\.id)
        report.isReady = isReady
        report.positions = host.loops.all.compactMap(\.statistics.position)
        report.activities = host.loops.all.flatMap(\.statistics.activities)
        return report
    }

    var rootHealth: ReplicaHealth { ReplicaHealth(of: root.core, in: .first) }

    private func health(of replica: OpenReplica) -> ReplicaHealth {
        var statistics: ReplicaStatistics = replica.statistics
        let isOld: Bool = !replica.status.isQuiescent && now - statistics.sampledAt > Self.maxSampleAge
        if isOld, statistics.health.state == .voting { statistics.health.state = .lagging }
        if environment.isStopping { statistics.health.state = .unavailable }
        return statistics.health
    }

    /// Returns what this node and these peers have reported since `start`, and queries the silent ones.
    func observe(_ peers: Set<NodeID>, since start: Instant, restoring name: String? = nil) -> [NodeID:
        NodeObservation]
    {
        let path: String = name.map { Self.restorePath + $0 } ?? Self.path
        var nodes: [NodeID: NodeObservation] = [:]
        for peer in peers where peer != memberList.localID {
            if let result = results[peer], result.sentAt >= start, result.path.hasPrefix(path) {
                nodes[peer] = result.observation
            } else {
                nodes[peer] = .silent
                query(peer, at: path)
            }
        }
        var local: ReplicaReport = localReport
        if let name, !nodes.values.contains(.silent) {
            nodes[memberList.localID] = .silent
            guard let details = ownDetails(of: name, since: start) else { return nodes }
            local.details = details
        }
        nodes[memberList.localID] = .report(local)
        return nodes
    }

    /// Makes the replicas of a namespace back up their last writes now.
    func flushBackups(of name: String) {
        let peers: Set<NodeID> = Set(residences(of: name).flatMap(\.replicas).map(\.node))
        for peer in peers.sorted() where peer != memberList.localID {
            query(peer, at: Self.flushPath + name)
        }
        flushOwnBackups(of: name)
    }

    /// Returns the entries of a namespace's shards, with those that they get when their moves have ended.
    private func residences(of name: String) -> [Namespace] {
        let shards: [Namespace] = root.core.keyspace.shards(of: name)
        return shards + shards.compactMap(host.destination)
    }

    private func openReplicas(of name: String) -> [OpenReplica] {
        var seen: Set<GroupID> = []
        return residences(of: name).filter { seen.insert($0.group).inserted }.compactMap {
            host.loops[$0.group]
        }
    }

    private func flushOwnBackups(of name: String) {
        root.replica.backups.confirmNow()
        for entry in residences(of: name) {
            guard let open = host.loops[entry.group] else { continue }
            host.loops.run(on: open) { [shard = entry.address] replica -> Void in
                replica.wake(shard)?.backups.confirmNow()
            }
        }
    }

    private func ownDetails(of name: String, since start: Instant) -> [ReplicaDetails]? {
        localDetails = localDetails.filter { now - $0.value.askedAt < Self.detailsRetention }
        if localDetails[name].map({ $0.askedAt < start }) ?? true {
            localDetails[name] = (now, nil)
            prepareRestore(of: name) { [self, askedAt = now] in
                if localDetails[name]?.askedAt == askedAt { localDetails[name]?.details = $0 }
            }
        }
        return localDetails[name]?.details
    }

    private func prepareRestore(of name: String, completion: @escaping ([ReplicaDetails]) -> Void) {
        let replicas: [OpenReplica] = openReplicas(of: name)
        flushOwnBackups(of: name)
        if replicas.isEmpty { completion([]) }
        var results: [ReplicaDetails?] = []
        for open in replicas {
            host.loops.run(on: open) { replica in
                ReplicaDetails {
                    $0.group = replica.directory.group
                    $0.history = replica.core.keyspace.backupHistory
                    guard replica.namespace.isCarrier || replica.namespace.residence.destination != nil else {
                        return
                    }
                    $0.shards = ShardPosition.all(
                        in: replica.core.groupStore, followedBy: replica.core.node.replica.unappliedEntries)
                }
            } completion: { details in
                results.append(details)
                if results.count == replicas.count { completion(results.compactMap { $0 }) }
            }
        }
    }

    /// Sends a query, unless one is in flight.
    func query(_ peer: NodeID, at path: String) {
        if let query = inFlight[peer] {
            guard now - query.sentAt >= Self.timeout else { return }
            record(.down, of: peer, number: query.number)
        }
        nextNumber += 1
        inFlight[peer] = (nextNumber, now, path)
        let body: [UInt8] = validator.queryBody(from: memberList.localID, to: peer)
        guard let member = memberList.member(peer), !root.isPartitioned(from: peer),
            peerChannel.post(
                .send(
                    peer: peer, batch: nextNumber, url: member.url + path + validator.historyQuery,
                    body: body))
        else { return record(.down, of: peer, number: nextNumber) }
    }

    func isOlder(_ peer: NodeID) -> Bool { validator.isOlder(peer) }

    /// Handles a transport report if it belongs to a query, and returns whether it did.
    func handleReport(_ event: PeerReport) -> Bool {
        switch event {
        case .responded(let peer, let number, let status, let body) where Self.queryNumbers.contains(number):
            excludedPeers.remove(peer)
            if validator.isHistoryRejected(status, body, by: peer) { excludedPeers.insert(peer) }
            if status == ProblemCode.misdirectedHost.status { root.relocate(peer) }
            let report: ReplicaReport? = status == 200 ? try? ReplicaReport(decoding: body) : nil
            record(report.map { .report($0) } ?? .down, of: peer, number: number)
        case .failed(let peer, let number, let reason, _) where Self.queryNumbers.contains(number):
            if reason.contains(Self.certificateError) { excludedPeers.insert(peer) }
            root.relocate(peer)
            record(.down, of: peer, number: number)
        default: return false
        }
        return true
    }

    private func record(_ observation: NodeObservation, of peer: NodeID, number: UInt64) {
        guard let query = inFlight[peer], query.number == number else { return }
        inFlight[peer] = nil
        if results.count >= memberList.members.count {
            results = results.filter { memberList.member($0.key) != nil }
        }
        results[peer] = (observation, query.sentAt, query.path)
    }

    func route(_ request: Request, on handle: RequestHandle) -> Bool {
        guard request.method == .post, request.path.starts(with: Self.path.utf8) else { return false }
        respond(to: request, on: handle)
        return true
    }

    private func respond(to request: Request, on handle: RequestHandle) {
        guard let peer = validator.sender(in: request), !root.isPartitioned(from: peer) else {
            return responder.rejectPeer(
                handle, .misdirectedHost, "the request is for another node")
        }
        guard !validator.rejectsHistory(of: request, from: peer, on: handle) else { return }
        var report: ReplicaReport = localReport
        report.callerGroups = namespaces(on: peer).map(\.group)
        if request.path.elementsEqual(Self.startupPath.utf8), memberList.member(peer) != nil {
            // The peer waits for a request from this node, and for the heartbeats of quiescent groups.
            peerSender.greet(peer)
            for group in report.callerGroups where host.loops[group]?.status.isQuiescent == true {
                host.loops[group]?.loop.send(.recordActivity(group))
            }
        }
        func send(_ details: [ReplicaDetails]) {
            report.details = details
            transport.respond(
                to: handle,
                Response(status: 200, contentType: "application/octet-stream", body: report.encode()))
        }
        func namespace(after prefix: String) -> String? {
            guard request.path.starts(with: prefix.utf8) else { return nil }
            return String(decoding: request.path.dropFirst(prefix.utf8.count), as: UTF8.self)
        }
        if let name = namespace(after: Self.flushPath) { flushOwnBackups(of: name) }
        guard let name = namespace(after: Self.restorePath) else { return send([]) }
        prepareRestore(of: name, completion: send)
    }
}

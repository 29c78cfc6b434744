import API
import Backups
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store
import Transport

/// On the root group's leader, asks the nodes for the counters of their shards; on the others, responds.
/// Rates change all the time, and as log entries they would cost every member a sync.
final class ShardLoadSurvey: EnvironmentAccess, PeerDelegate {
    private static let path: String = "/peer/loads"
    private static let numbers: Range<UInt64> = (3 << 55)..<(1 << 57)
    private static let interval: Instant.TimeAmount = .seconds(4)
    /// After this time, a round ends without the missing responses.
    private static let timeout: Instant.TimeAmount = .seconds(1)

    private struct Round {
        let startedAt: Instant
        var awaited: [UInt64: NodeID] = [:]
        var reports: [NodeID: [ShardCounters]] = [:]
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let peerChannel: any PeerChannel
    private let responder: Responder
    private let validator: PeerValidator
    private var lastNumber: UInt64 = ShardLoadSurvey.numbers.lowerBound
    private var round: Round?
    private var nextRound: Instant = .zero
    private var meter: ShardLoadMeter = ShardLoadMeter()
    private(set) var loads: [ShardID: ShardLoad] = [:]
    unowned var next: (any PeerDelegate)?

    init(
        root: RootReplica, host: NamespaceHost, peerChannel: any PeerChannel, responder: Responder,
        validator: PeerValidator
    ) {
        environment = root.environment
        self.root = root
        self.host = host
        self.peerChannel = peerChannel
        self.responder = responder
        self.validator = validator
    }

    func stop() {
        round = nil
        nextRound = .zero
        meter = ShardLoadMeter()
        loads = [:]
    }

    /// Begins or ends a round, and returns whether the loads have changed.
    func advance(for shards: [Namespace], except silent: some Sequence<NodeID>) -> Bool {
        guard !shards.isEmpty else {
            stop()
            return false
        }
        guard let finished = round else {
            if nextRound <= now { query(Set(shards.flatMap(\.replicas).map(\.node)).subtracting(silent)) }
            return false
        }
        guard finished.awaited.isEmpty || now - finished.startedAt >= Self.timeout else { return false }
        round = nil
        meter.record(finished.reports, of: shards, at: finished.startedAt)
        return exchange(&loads, with: meter.loads) != loads
    }

    private func query(_ nodes: Set<NodeID>) {
        var started: Round = Round(startedAt: now)
        started.reports[memberList.localID] = localCounters
        for node in nodes.sorted() where node != memberList.localID && !root.isPartitioned(from: node) {
            guard let member = memberList.member(node) else { continue }
            lastNumber += 1
            let request: PeerCommand = .send(
                peer: node, batch: lastNumber, url: member.url + Self.path + validator.historyQuery,
                body: validator.queryBody(from: memberList.localID, to: node))
            if peerChannel.post(request) { started.awaited[lastNumber] = node }
        }
        round = started
        nextRound = now + Self.interval
    }

    private var localCounters: [ShardCounters] {
        host.loops.all.filter { $0.namespace.isCarrier || $0.namespace.sharding.count > 1 }.flatMap {
            replica in
            let statistics: ReplicaStatistics = replica.statistics
            let needsCore: Bool =
                statistics.isLoopSaturated && host.loops.hasSpareLoop(for: replica.namespace.baseName)
            return statistics.shards.map { shard in
                var counters: ShardCounters = ShardCounters()
                counters.shard = shard.id
                counters.group = replica.directory.group
                counters.bytes = shard.memoryBytes
                counters.calls = UInt64(truncatingIfNeeded: shard.callCount)
                counters.entries = shard.appliedIndex.rawValue
                counters.needsCore = needsCore
                return counters
            }
        }
    }

    func handleReport(_ event: PeerReport) -> Bool {
        switch event {
        case .responded(_, let number, let status, let body) where Self.numbers.contains(number):
            guard let node = round?.awaited.removeValue(forKey: number), status == 200 else { break }
            var reader: ByteReader = ByteReader(body)
            round?.reports[node] = try? [ShardCounters](reading: &reader)
        case .failed(_, let number, _, _) where Self.numbers.contains(number): round?.awaited[number] = nil
        default: return next?.handleReport(event) == true
        }
        return true
    }

    func route(_ request: Request, on handle: RequestHandle) -> Bool {
        guard request.method == .post, request.path.elementsEqual(Self.path.utf8) else {
            return next?.route(request, on: handle) == true
        }
        guard let peer = validator.sender(in: request), !root.isPartitioned(from: peer) else {
            responder.rejectPeer(handle, .misdirectedHost, "the request is for another node")
            return true
        }
        guard !validator.rejectsHistory(of: request, from: peer, on: handle) else { return true }
        var writer: ByteWriter = ByteWriter()
        localCounters.encode(into: &writer)
        responder.transport.respond(
            to: handle, Response(status: 200, contentType: "application/octet-stream", body: writer.take()))
        return true
    }
}

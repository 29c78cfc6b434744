import API
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store
import Transport

/// Has other groups apply a replica's commands: the steps of a move, and releases that follow their shard.
final class ShardCourier: EnvironmentAccess, PeerDelegate {
    private static let path: String = "/peer/shards"
    private static let numbers: Range<UInt64> = (1 << 57)..<(1 << 58)
    private static let timeout: Instant.TimeAmount = .seconds(8)
    private static let retryInterval: Instant.TimeAmount = .milliseconds(100)
    /// Beyond these limits, a lease's expiry releases what it holds.
    private static let releasePatience: Instant.TimeAmount = .seconds(30)
    private static let maxReleases: Int = 16_384
    private static let maxInFlight: Int = 256

    private struct Release {
        let command: CoordinationCommand
        let shard: ShardID
        let namespace: String
        let deadline: Instant
        var attempts: Int = 0
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let selector: ReplicaSelector
    private let peerChannel: any PeerChannel
    private let responder: Responder
    private let gate: ConnectionGate
    private var lastNumber: UInt64 = ShardCourier.numbers.lowerBound
    private var inFlight: [UInt64: (deadline: Instant, completion: (Outcome?) -> Void)] = [:]
    private var releases: [Release] = []
    private var nextCheck: Instant = .zero
    unowned var next: (any PeerDelegate)?

    init(
        root: RootReplica, selector: ReplicaSelector, peerChannel: any PeerChannel, responder: Responder,
        gate: ConnectionGate
    ) {
        environment = root.environment
        self.root = root
        host = selector.host
        self.selector = selector
        self.peerChannel = peerChannel
        self.responder = responder
        self.gate = gate
    }

    var deadline: Instant { inFlight.isEmpty && releases.isEmpty ? .never : nextCheck }

    func advance() {
        guard deadline <= now else { return }
        nextCheck = now + Self.retryInterval
        for number in inFlight.filter({ $0.value.deadline <= now }).keys.sorted() { finish(number, nil) }
        for release in exchange(&releases, with: []) where now < release.deadline { send(release) }
    }

    // MARK: Sending

    /// The result is nil if it is unknown.
    func deliver(_ change: ChangeShard, to group: GroupID, completion: @escaping (ShardChange?) -> Void) {
        guard let entry = host.groups[group] else { return completion(nil) }
        send(.act(AnyAction(change)), to: .carrier, in: entry) { completion($0?.output()) }
    }

    func release(_ command: CoordinationCommand, in shard: ShardID, of namespace: String) {
        guard releases.count < Self.maxReleases else { return }
        send(
            Release(
                command: command, shard: shard, namespace: namespace, deadline: now + Self.releasePatience))
    }

    private func send(_ release: Release) {
        var retry: Release = release
        retry.attempts += 1
        guard let entry = host.shardNames[release.shard].flatMap({ host.catalogue[$0] }) else {
            // A release has no effect in the children that lack its lease or its request.
            for child in root.core.keyspace.successors(of: release.shard, in: release.namespace)
            where releases.count < Self.maxReleases {
                releases.append(
                    Release(
                        command: release.command, shard: child.shardID, namespace: release.namespace,
                        deadline: release.deadline))
            }
            return
        }
        // The move may not have ended, or a further one may have begun.
        let target: Namespace =
            release.attempts.isMultiple(of: 2) ? host.destination(of: entry) ?? entry : entry
        guard target.isCarried, inFlight.count < Self.maxInFlight else { return releases.append(retry) }
        send(release.command, to: release.shard, in: target) { [self] in
            if $0 == nil { releases.append(retry) }
        }
    }

    private func send(
        _ command: CoordinationCommand, to address: ShardID, in entry: Namespace,
        completion: @escaping (Outcome?) -> Void
    ) {
        if let replica = host.loops[entry.group], replica.status.acceptsClients, !replica.status.isLeftBehind
        {
            return host.loops.submit(command, to: address, in: replica, completion: completion)
        }
        guard
            let node = selector.candidates(of: entry, preferring: .leader).first(where: {
                $0 != memberList.localID
            }),
            let member = memberList.member(node)
        else { return completion(nil) }
        lastNumber += 1
        inFlight[lastNumber] = (
            now + Self.timeout,
            { [selector] outcome in
                if outcome == nil { selector.avoid(node, for: entry.group) }
                completion(outcome)
            }
        )
        var body: ByteWriter = ByteWriter()
        for number in [memberList.cluster.rawValue, node.rawValue, entry.group.rawValue, address.rawValue] {
            body.varint(number)
        }
        command.encode(into: &body)
        let request: PeerCommand = .send(
            peer: node, batch: lastNumber, url: member.url + Self.path, body: body.take())
        if !peerChannel.post(request) { finish(lastNumber, nil) }
    }

    private func finish(_ number: UInt64, _ outcome: Outcome?) {
        inFlight.removeValue(forKey: number)?.completion(outcome)
    }

    func handleReport(_ event: PeerReport) -> Bool {
        switch event {
        case .responded(_, let number, let status, let body) where Self.numbers.contains(number):
            var reader: ByteReader = ByteReader(body)
            finish(number, status == 200 ? try? Outcome(reading: &reader) : nil)
        case .failed(_, let number, _, _) where Self.numbers.contains(number): finish(number, nil)
        default: return next?.handleReport(event) == true
        }
        return true
    }

    // MARK: Receiving

    func route(_ request: Request, on handle: RequestHandle) -> Bool {
        guard request.method == .post, request.path.elementsEqual(Self.path.utf8) else {
            return next?.route(request, on: handle) == true
        }
        // Like a relayed request, the command must come from a node.
        guard gate.admitsRelay(request, from: responder.transport.connectionInfo(of: handle)) else {
            responder.rejectUnprovenPeer(on: handle)
            return true
        }
        do {
            try receive(request.body, on: handle)
        } catch { responder.rejectPeer(handle, .badRequest, "the body is not a command for a shard") }
        return true
    }

    private func receive(_ body: [UInt8], on handle: RequestHandle) throws(ByteReaderError) {
        var reader: ByteReader = ByteReader(body)
        guard ClusterID(try reader.varint()) == memberList.cluster,
            NodeID(try reader.varint()) == memberList.localID
        else { return responder.rejectPeer(handle, .misdirectedHost, "the request is for another node") }
        let group: GroupID = GroupID(try reader.varint())
        let address: ShardID = ShardID(try reader.varint())
        let command: CoordinationCommand = try CoordinationCommand(reading: &reader)
        try reader.expectEnd()
        guard let replica = host.loops[group], replica.namespace.isCarrier else {
            return responder.rejectPeer(handle, .namespaceUnavailable, "it has no replica")
        }
        host.loops.submit(command, to: address, in: replica) { [responder] outcome in
            guard let outcome else {
                return responder.rejectPeer(handle, .namespaceUnavailable, "the command has no outcome")
            }
            var writer: ByteWriter = ByteWriter()
            outcome.encode(into: &writer)
            responder.transport.respond(
                to: handle,
                Response(status: 200, contentType: "application/octet-stream", body: writer.take()))
        }
    }
}

import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store
import Transport

/// Relays plain requests for the keys of carried shards in frames of commands, and renders their results.
///
/// It makes only the first attempt. Whatever that leaves open goes to a ``RelayCall``.
final class CommandRelay: EnvironmentAccess {
    /// The reads, or the writes, for one group.
    private final class Lane {
        var waiting: [RelayedCommand] = []
        var waitingBytes: Int = 0
        /// The version of the permissions under which the waiting commands were admitted.
        var accessVersion: UInt64 = 0
        var frames: [FrameCall] = []
        var sentAt: Instant = .zero
        /// Whether it has had a command since the last review.
        var isUsed: Bool = false
        /// Renders responses in the name of the node that has got the last frame.
        var renderer: (node: NodeID, api: HTTPAPI)?

        var isIdle: Bool { waiting.isEmpty && frames.allSatisfy(\.hasEnded) }
    }

    private struct LaneKey: Hashable { let group: GroupID, isWrite: Bool }

    private static let maxFrameBytes: Int = 64 << 10
    private static let checkInterval: Instant.TimeAmount = .milliseconds(50)
    private static let maxLargeKeys: Int = 4_096

    let environment: NodeEnvironment
    private let client: RelayClient
    private var lanes: [LaneKey: Lane] = [:]
    /// While the CPU is the limit, a packet costs several commands. They then wait for the response to the
    /// lane's frames, but no longer than this allows.
    private var pacer: BatchPacer = BatchPacer()
    private var nextCheck: Instant = .never
    private var nextFrame: Instant = .never
    /// The hashes of keys whose values were too large, so that their reads need only one attempt.
    private var largeKeys: Set<UInt64> = []
    var addRouteHeaders: (inout Response, Namespace) -> Void = { _, _ in }
    /// Takes over a request whose client still waits. Without an attempt, no replica was available.
    var onUnfinished: (RelayedCommand, RelayCall.FirstAttempt?) -> Void = { _, _ in }

    init(client: RelayClient) {
        environment = client.environment
        self.client = client
    }

    var isIdle: Bool { lanes.values.allSatisfy(\.isIdle) }

    // MARK: Requests

    /// Returns false if the request, which the root replica has just admitted, needs the HTTP relay.
    func add(_ request: Request, to target: ShardTarget, on handle: RequestHandle) -> Bool {
        guard let shard = target.address, request.deferredLimit == nil,
            let ticket = client.responder.inFlight.last(on: handle),
            // The audit log names the secret and the recovery token, which a principal does not.
            ticket.caller == nil || ticket.principal?.token == ticket.caller?.principal.token,
            let command = client.responder.api.keyCommand(of: request),
            command.isWrite || largeKeys.isEmpty || !largeKeys.contains(fnv1a(command.key))
        else { return false }
        var write: RelayMessage.Write?
        if command.isWrite {
            guard let id = client.requestID(for: request, on: handle) else { return false }
            write = RelayMessage.Write(id: id, stamp: client.stamp(for: shard))
        }
        let sender: CommandFrame.Sender = CommandFrame.Sender(
            client: client.transport.connectionInfo(of: handle), principal: ticket.caller?.text ?? "")
        let item: CommandFrame.Item = CommandFrame.Item(command, in: shard, from: sender, as: write)
        append(RelayedCommand(request, on: handle, to: target, as: item, at: now))
        return true
    }

    private func append(_ command: RelayedCommand) {
        let lane: Lane = lane(LaneKey(group: command.target.group, isWrite: command.item.write != nil))
        let version: UInt64 = client.root.accessVersion
        if lane.accessVersion != version { send(lane) }
        lane.accessVersion = version
        lane.waiting.append(command)
        lane.waitingBytes += command.item.encodedBytes
        lane.isUsed = true
        nextFrame = .zero
        if lane.waiting.count == CommandFrame.maxItems || lane.waitingBytes >= Self.maxFrameBytes {
            send(lane)
        }
    }

    private func lane(_ key: LaneKey) -> Lane {
        if let lane = lanes[key] { return lane }
        let lane: Lane = Lane()
        lanes[key] = lane
        nextCheck = min(nextCheck, now + Self.checkInterval)
        return lane
    }

    private func send(_ lane: Lane) {
        var commands: [RelayedCommand] = lane.waiting.takeBatch()
        lane.waitingBytes = 0
        commands.removeAll { !client.transport.isWaiting($0.handle) }
        guard let target = commands.last?.target else { return }
        let localID: NodeID = memberList.localID
        let candidates: [NodeID] = client.selector.candidates(of: target.entry, preferring: .spread)
        guard let node = candidates.first(where: { $0 != localID }) else {
            for command in commands { onUnfinished(command, nil) }
            return
        }
        let api: HTTPAPI = lane.renderer.flatMap { $0.node == node ? $0.api : nil } ?? makeAPI(of: node)
        lane.renderer = (node, api)
        let header: CommandFrame.Header = CommandFrame.Header(
            cluster: memberList.cluster, recipient: node, group: target.group,
            accessVersion: lane.accessVersion)
        lane.frames.removeAll(where: \.hasEnded)
        lane.frames.append(
            FrameCall(commands, header: header, through: client) { [unowned self] in
                finish($0, $1, from: node, api: api)
            })
        lane.sentAt = now
    }

    private func makeAPI(of node: NodeID) -> HTTPAPI {
        var settings: HTTPAPI.Settings = client.responder.api.settings
        settings.nodeName = name(of: node)
        return HTTPAPI(settings: settings)
    }

    // MARK: Results

    private func finish(
        _ command: RelayedCommand, _ report: FrameCall.Report, from node: NodeID, api: HTTPAPI
    ) {
        let end: RelayCall.FirstAttempt.End
        switch report {
        case .result(.succeeded(let result)):
            var response: Response = api.render(result, of: command.item.command, id: command.item.write?.id)
            addShardHeaders(to: &response, of: command.target)
            return respond(to: command, response)
        case .result(.responded(var response)):
            addShardHeaders(to: &response, of: command.target)
            guard response.status >= 500 else {
                if let id = command.item.write?.id { response.identifyError(by: id) }
                return respond(to: command, response)
            }
            end = .responded(response)
        case .result(.tooLarge):
            if largeKeys.count >= Self.maxLargeKeys { largeKeys = [] }
            largeKeys.insert(fnv1a(command.item.command.key))
            end = .declined
        case .result(.declined): end = .declined
        case .result(.uncertain): end = .failed("it does not know the outcome", mayHaveExecuted: true)
        case .lost(let reason): end = reason
        }
        guard client.transport.isWaiting(command.handle) else { return }
        onUnfinished(
            command,
            RelayCall.FirstAttempt(
                node: node, startedAt: command.startedAt, write: command.item.write, end: end))
    }

    private func addShardHeaders(to response: inout Response, of target: ShardTarget) {
        response.prefixLinks(with: target.pathPrefix)
        if target.entry.sharding.count > 1 { response.addField("Parley-Shard", target.entry.name) }
    }

    private func respond(to command: RelayedCommand, _ response: consuming Response) {
        addRouteHeaders(&response, command.target.entry)
        client.transport.respond(to: command.handle, response)
    }

    // MARK: Event loop

    var deadline: Instant { min(nextCheck, nextFrame) }

    func finishTurn() {
        if nextCheck <= now { check() }
        guard nextFrame != .never else { return }
        nextFrame = .never
        for lane in lanes.values where !lane.waiting.isEmpty {
            let due: Instant = lane.sentAt + pacer.interval
            if due <= now || lane.frames.allSatisfy(\.hasEnded) {
                send(lane)
            } else {
                nextFrame = min(nextFrame, due)
            }
        }
    }

    private func check() {
        for frame in lanes.values.flatMap(\.frames) { frame.checkTimeout() }
        if pacer.isDue(at: now) {
            lanes = lanes.filter { $0.value.isUsed || !$0.value.isIdle }
            pacer.review(
                groups: lanes.values.count(where: \.isUsed), at: now,
                statistics: SchedulerStatistics.currentThread)
            for lane in lanes.values { lane.isUsed = false }
        }
        nextCheck = lanes.isEmpty ? .never : now + Self.checkInterval
        if lanes.isEmpty { pacer = BatchPacer() }
    }
}

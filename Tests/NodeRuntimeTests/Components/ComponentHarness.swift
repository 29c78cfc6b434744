import API
import Admission
import Consensus
import HTTP
import Platform
import Primitives
import Replication
import Reservations
import Storage
import Store
import Testing
import Transport
import WAL

@testable import NodeRuntime
@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

/// Records what would be sent to clients. Each request has a connection of its own.
final class FakeTransport: ClientTransport, ConnectionAccounting {
    private(set) var responses: [RequestHandle: Response] = [:]
    private var waiting: Set<RequestHandle> = []
    private var streaming: Set<RequestHandle> = []
    private var holders: [RequestHandle: Ticket] = [:]
    private var count: UInt32 = 0

    func open() -> RequestHandle {
        count += 1
        waiting.insert(handle(count))
        return handle(count)
    }

    func text(of handle: RequestHandle) -> String {
        String(decoding: responses[handle]?.body ?? [], as: UTF8.self)
    }

    func origin(of _: RequestHandle) -> RelayOrigin? { nil }

    func fits(_: Int, on _: RequestHandle) -> Bool { true }

    func send(_ command: consuming ConnectionCommand, to handle: RequestHandle) -> Bool {
        guard isWaiting(handle) else { return false }
        let endsResponse = command.endsResponse
        switch command {
        case .respond(let response): responses[handle] = response
        case .beginStream(let head, _, _):
            responses[handle] = head
            return streaming.insert(handle).inserted
        case .write(let bytes, _), .endStream(let bytes):
            guard isStreaming(handle) else { return false }
            responses[handle]?.body += bytes
        default: break
        }
        if endsResponse {
            waiting.remove(handle)
            holders.removeValue(forKey: handle)?.closeAccount()
        }
        return true
    }

    func isWaiting(_ handle: RequestHandle) -> Bool { waiting.contains(handle) }
    func isStreaming(_ handle: RequestHandle) -> Bool { isWaiting(handle) && streaming.contains(handle) }
    func connectionInfo(of handle: RequestHandle) -> ConnectionInfo { ConnectionInfo(address: "127.0.0.1") }

    let buffers = BufferBudget()
    private var output = Reservation()
    var bufferedOutput = 0 {
        didSet { output.hold(bufferedOutput, in: buffers.responses) }
    }
    let counters = HTTPServer.Counters()
    let openConnections = 0
    let maxConnections = 1
    func connection(of _: RequestHandle) -> ConnectionID? { nil }
    func outputCount(of handle: RequestHandle) -> Int { 0 }
    private(set) var hasDroppedReaders = false
    func dropReaders(stalledFor duration: Instant.TimeAmount) { hasDroppedReaders = true }
    func prioritize(_: ConnectionID) {}
    func silence(of handle: RequestHandle) -> Instant.TimeAmount { .zero }
    func hasClientEnded(_ handle: RequestHandle) -> Bool { false }

    func assignConnection(of _: RequestHandle, to _: Int) -> Bool { false }
    func closeAccount(of ticket: Ticket, after handle: RequestHandle) { holders[handle] = ticket }
}

/// Records what would be sent to peers.
final class FakePeerChannel: PeerChannel {
    private(set) var requests: [(peer: NodeID, batch: UInt64, url: String)] = []

    func post(_ command: PeerCommand) -> Bool {
        if case .send(let peer, let batch, let url, _) = command { requests.append((peer, batch, url)) }
        return true
    }
}

/// Creates the data directory of a new member.
func createReplica(_ configuration: NodeConfiguration, _ memberList: MemberList) throws -> Restored<PosixDisk>
{
    let settings = RestoreSettings(
        dataDirectory: configuration.dataDirectory, nodeName: configuration.name, cluster: memberList.cluster,
        voters: memberList.members.map(\.id), options: Raft.Options(id: memberList.localID))
    return try restore(settings, disk: PosixDisk(), seed: 1, now: Clock.now())
}

/// The base that one component under test runs on: a replica whose disk is instantaneous, the shared
/// base, fake transports, and a clock that moves only when the test moves it.
final class ComponentHarness {
    let directory: TemporaryDirectory
    let environment: NodeEnvironment
    let core: ReplicaCore
    let gate: ConnectionGate
    let main: MainLoopServices
    let datagrams: DatagramTransport
    let base: BaseComponents
    let passwords: PasswordVerifier
    /// The requests that ``route(_:fields:)`` has passed to their handlers.
    private(set) var dispatched: Set<RequestHandle> = []
    private lazy var router: RequestRouter = RequestRouter(
        core: base.core, tracer: base.tracer, responder: base.responder, peers: { _, _ in },
        dispatch: { [unowned self] in dispatched.insert($2) },
        guards: RequestRouter.Guards(
            gate: gate, admission: base.admission, rateLimits: base.rateLimits, refusals: base.refusals))
    let transport = FakeTransport()
    let peers = FakePeerChannel()
    private let events: Mailbox<NodeLogEvent>
    /// What the replica has reported to its clients.
    private(set) var effects: [ReplicaEffect] = []

    /// With one member, the node is the leader when this returns. With more, it has no leader.
    init(members: Int = 1, configure: (inout NodeConfiguration) throws -> Void = { _ in }) throws {
        directory = try TemporaryDirectory()
        var configuration = NodeConfiguration(
            name: "n1", listen: "127.0.0.1:0", dataDirectory: directory.path + "/data",
            members: (1...members).map { ("n\($0)", "http://127.0.0.1:\(21_900 + $0)") })
        configuration.memoryLimit = 1 << 30
        // Filling a segment of the default size would take most of a test's time.
        configuration.logLimits = WAL.Limits(segmentBytes: 1 << 20, spareSliceBytes: 1 << 20)
        try configure(&configuration)
        let events = try Mailbox<NodeLogEvent>(capacity: 256)
        self.events = events
        let memberList = try MemberList(configuration)
        var restored = try createReplica(configuration, memberList)
        gate = ConnectionGate(configuration, try PeerKeyring(name: "n1", keys: []))
        main = MainLoopServices(
            configuration, memberList: memberList, socket: try UDPSocket(on: "127.0.0.1:0"),
            hasAuditFile: false)
        let shared = try SharedServices(
            configuration, main: main, clock: LoopClock(), transport: transport, gate: gate, auditFile: nil)
        environment = NodeEnvironment(
            configuration: configuration, memberList: memberList, policy: .root, ledger: shared.ledger
        ) {
            _ = events.post($0)
        }
        let eligibility = VoteEligibility(
            localID: memberList.localID, peers: memberList.peers.map(\.id), voterState: restored.voterState,
            newDisk: restored.newDisk, at: environment.now)
        core = ReplicaCore(
            environment: environment, replica: restored.takeReplica(), eligibility: eligibility, seed: 1)
        datagrams = main.datagrams
        var resources = ReplicaResources(
            queues: try ReplicaQueues(), peerChannel: peers, directory: restored.directory)
        resources.outbox = main.outbox
        base = BaseComponents(core: core, shared: shared, resources: resources)
        passwords = PasswordVerifier(
            core: base.core, passwords: main.passwords, admission: base.admission, responder: base.responder)
        base.admissionHost.authority = passwords
        guard members == 1 else { return }
        advance(by: .seconds(2))
        core.step(.timeout)
        settle()
        try #require(core.isLeader)
        base.submitter.submitInternal(.agree(.newest))
        settle()
    }

    func advance(by duration: Instant.TimeAmount) { environment.now = environment.now + duration }

    /// Ends the replica's turns until it has nothing left to persist.
    func settle() {
        var batch: [NodeEffect] = []
        repeat {
            batch = []
            core.node.endTurn(at: environment.now, wall: environment.wall, into: &batch)
            for effect in batch {
                if case .client(let effect) = effect { effects.append(effect) }
                guard case .log(.persist(let persist)) = effect else { continue }
                core.step(.log(.persisted(sequence: persist.sequence, thenSend: persist.thenSend)))
            }
        } while !batch.isEmpty
    }

    func commit(_ operation: Store.Operation, as user: String = "") {
        var write = Write(
            token: 0, requestID: core.nextRequestID(), operation: operation,
            deadline: environment.now + .seconds(5), trace: nil, idempotencyKey: nil)
        write.principal = user
        core.step(.write(write))
        settle()
    }

    /// Plans a request and opens a handle for it, as the request router does.
    func request(
        _ method: HTTP.Method, _ target: String, fields: [(name: String, value: String)] = [],
        body: String = ""
    ) throws -> ((request: Request, plan: Plan, route: RouteIndex), RequestHandle) {
        let request = Request(
            method: method, target: target, fields: [("Host", "n1")] + fields, body: Array(body.utf8))
        let (plan, route) = base.responder.api.planAndRoute(for: request, defersBody: false)
        let handle = transport.open()
        base.inFlight.begin(
            InFlightRequest(
                audited: .of(request, plan, on: route), connectionInfo: transport.connectionInfo(of: handle),
                startedAt: environment.now), on: handle)
        return ((request: request, plan: plan, route: try #require(route)), handle)
    }

    /// Takes a GET through the request router and admission.
    func route(_ target: String, fields: [(name: String, value: String)] = []) -> RequestHandle {
        base.shared.scheduler.beginTurn(at: environment.now)
        let handle: RequestHandle = transport.open()
        router.route(Request(method: .get, target: target, fields: [("Host", "n1")] + fields), on: handle)
        return handle
    }

    /// Reports success to everything that waits for a read index.
    func confirmReads() {
        for case .continuation(let resume) in core.pending.removeAll() { resume(nil) }
    }

    func status(of handle: RequestHandle) -> Int? { transport.responses[handle]?.status }

    /// The warnings since the last call.
    func takeWarnings() -> [String] {
        var batch: [NodeLogEvent] = []
        events.drain(into: &batch)
        return batch.compactMap { if case .warning(let text) = $0 { text } else { nil } }
    }

}

/// Thrown when a request has another plan than the test expects.
struct UnexpectedPlan: Error {}

extension Mailbox {
    func takeAll() -> [Element] {
        var batch: [Element] = []
        drain(into: &batch)
        return batch
    }
}

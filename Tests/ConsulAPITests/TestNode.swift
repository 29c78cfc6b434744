import Admission
import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import ConsulAPI

/// One request and its response.
final class Exchange: ConsulChannel {
    weak var call: ConsulCall?
    private(set) var response: Response?
    var rendersElsewhere = false
    private(set) var render: (() -> Response)?

    func beginLongPoll() {}

    func finish(_: ConsulCall, bytes _: Int, render: @escaping @Sendable () -> Response) {
        self.render = render
        response = render()
    }

    func finish(_: ConsulCall, _ response: Response?) { self.response = response }

    var status: Int? { response?.status }
    var text: String { String(decoding: response?.body ?? [], as: UTF8.self) }
    var json: JSONValue { (try? JSONValue(parsing: text)) ?? .null }
    var index: UInt64 { response?.fieldText("X-Consul-Index").flatMap { UInt64($0) } ?? 0 }

    /// Returns the text at this path in each element of the response.
    func column(_ path: String...) -> [String]? {
        json.elements?.map { path.reduce($0) { $0[$1] ?? .null }.string ?? "-" }
    }
}

/// A server on a store that applies each write at once.
final class TestNode: ConsulBackend {
    var keyspace: Keyspace
    var now = Instant.zero
    let scheduler = TestScheduler()
    let members = [ConsulMember(name: "n1", host: "::1", port: 7071)]
    var clusterNodes: [ConsulMember] = []
    let formerNodeNames = FormerNodeNames()
    var warnings: [String] = []
    var readFailure: ConsulError?
    var leaderContact = (isKnown: true, age: Int64(0))
    /// Whether slow jobs wait for ``finishJobs()``.
    var holdsJobs = false
    var hasIOThread = false
    var jobCount: Int { scheduler.executor.jobCount }
    private(set) lazy var server = ConsulServer(
        backend: self,
        admission: AdmissionControl(
            host: self, policy: TransportPolicy(), limiter: RateLimiter(), scheduler: scheduler.calls),
        datacenter: "dc1")

    var hostNames: [String: String] = [:]
    var isResolving = false

    func hostName(of address: String) -> (name: String?, isPending: Bool) {
        (hostNames[address], isResolving)
    }

    init(level: FormatLevel = .newest) { keyspace = Keyspace(level: level) }

    @discardableResult func apply(_ operation: Store.Operation) -> Outcome {
        let command = Command(requestID: .none, time: WallTime(milliseconds: 1), operation: operation)
        return keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
    }

    @discardableResult
    func send(_ method: HTTP.Method, _ path: String, _ body: String = "", from address: String = "192.0.2.1")
        -> Exchange
    {
        let exchange = Exchange()
        exchange.rendersElsewhere = hasIOThread
        let request = Request(method: method, target: "/v1/" + path, body: Array(body.utf8))
        let call = ConsulCall(
            request, ConsulRequest(request, datacenter: "dc1", parsesBody: hasIOThread),
            from: ClientInfo(address: address), on: exchange, to: self)
        exchange.call = call
        server.begin(call)
        server.deliver()
        if !holdsJobs { finishJobs() }
        return exchange
    }

    func get(_ path: String) -> Exchange { send(.get, path) }
    @discardableResult func put(_ path: String, _ body: String = "") -> Exchange { send(.put, path, body) }
    func session(_ body: String = "") throws -> String {
        try #require(put("session/create", body).json["ID"]?.string)
    }

    func finishJobs() { scheduler.finishJobs() }

    /// Fires the timers that have this duration.
    func fireTimers(of milliseconds: Int64) {
        var due: [UInt64] = []
        keyspace.coordination.forEachTimer { number, duration, _ in
            if duration == milliseconds { due.append(number) }
        }
        apply(.coordinate(.timers(.fire(term: Term(1), due))))
    }

    func propose(
        _ action: any Action, by _: ResolvedPrincipal?, then: @escaping (Result<Outcome, ConsulError>) -> Void
    ) {
        then(.success(apply(.act(action))))
    }

    func isContainer(_ address: String) -> Bool { address.hasPrefix("172.17.") }
    func warn(_ text: String) { warnings.append(text) }
    func row(_ key: [UInt8]) -> Row? { try? keyspace.row(key).get() }
    func readIndex(then: @escaping (ConsulError?) -> Void) { then(readFailure) }
}

/// A replica that is up to date, and whose clients have no passwords.
extension TestNode: AdmissionHost {
    var wall: WallTime { WallTime(milliseconds: 1) }
    var authTime: WallTime { wall }
    var access: AccessSummary { AccessSummary(keyspace.access) }
    var accessState: Access { keyspace.access }
    var outage: Refusal? { nil }
    var hasBeenCurrent: Bool { true }
    var hasFailed: Bool { false }
    var startupState: AuthReadiness.NodeState {
        .init(appliedIndex: .zero, hasLeader: true, hasLostData: false, now: now)
    }

    func readIndex(within _: Instant.TimeAmount, then: @escaping ((any Error)?) -> Void) { then(nil) }
    func refreshAccess(within _: Instant.TimeAmount, then: @escaping ((any Error)?) -> Void) { then(nil) }
    var rootAccess: Access? { nil }
    func recordUse(ofToken _: String) {}
    func isRecoveryToken(_: Redacted) -> Bool { false }
    func isVerified(_: Redacted, of _: String) -> Bool { false }
    func verify(_: Redacted, of _: String, for _: WaitingClient, then: @escaping (PasswordVerdict) -> Void) {
        then(.wrong)
    }
}

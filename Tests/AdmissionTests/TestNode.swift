import Primitives
import Security

@testable import Admission
@testable import Store

final class TestCall: Ticket, CallDescription {
    var ticket: Ticket { self }
    var credentials: Credentials = .token(id: "t", secret: TestNode.secret)
    var identityRule: IdentityRule = .whileAuthIsEnabled
    var exposure: Exposure = .data
    var size: Int = 0
    var declaredClass: CallClass = .ordinary
    var operation: Operation?
    var permissions: [RequiredPermission] = []
    var isDiagnostic: Bool = false
    var relayedNamespace: String?
    var relayRequirement: Requirement?
    var mayWrite = false
    var hasRenewalRoute = false
    var socketWait: Instant.TimeAmount = .zero
    var occupiesConnection = false
    /// `served`, or the name of the refusal.
    var outcome: String = "waiting"
}

/// A replica that requires TLS and authentication, and its frontend. The user ann has the token `t`.
final class TestNode: AdmissionHost, Frontend {
    static let secret: Redacted = Redacted([1, 2, 3])

    var keyspace: Keyspace = Keyspace()
    var now: Instant = .zero
    var wall: WallTime = WallTime(milliseconds: 1)
    var outage: Refusal?
    var rootAccess: Access?
    var usedTokens: [String] = []
    var hasBeenCurrent: Bool = true
    var currentObstacle: Obstacle?
    let hasFailed: Bool = false
    let traits: FrontendTraits = FrontendTraits()
    let scheduler = TestScheduler()
    private var reads: [((any Error)?) -> Void] = []
    private var isPasswordVerified: Bool = false
    private(set) lazy var admission: AdmissionControl = AdmissionControl(
        host: self, policy: TransportPolicy(requiresEncryption: true, isConfined: true),
        limiter: RateLimiter(),
        scheduler: scheduler.calls)

    init() {
        var token: AccessToken = AccessToken()
        token.id = "t"
        token.user = "ann"
        token.digest = Redacted(Crypto.digest(Self.secret.bytes))
        token.expiresAt = WallTime(milliseconds: 1_001)
        keyspace.access.tokens["t"] = token
        keyspace.access.isEnabled = true
        setRoles([])
    }

    func setRoles(_ roles: [String]) {
        var user: AccessUser = AccessUser()
        user.name = "ann"
        user.roles = roles
        keyspace.access.users["ann"] = user
        keyspace.access.version += 1
    }

    func allowOneRequest() {
        keyspace.access.limits[RateLimits.defaultUser, default: RateLimits()].requests = 1
    }

    func send(
        isEncrypted: Bool = true, isScarce: Bool = false, isRemote: Bool = false,
        _ configure: (TestCall) -> Void = { _ in }
    ) -> TestCall {
        let call: TestCall = TestCall(
            client: ClientInfo(
                address: "192.0.2.1", isEncrypted: isEncrypted, isScarce: isScarce, isRemote: isRemote))
        configure(call)
        admission.admit(call, from: self)
        return call
    }

    func finishReads(_ failure: (any Error)? = nil) { while let read = reads.popLast() { read(failure) } }

    var authTime: WallTime { wall }
    var access: AccessSummary { AccessSummary(keyspace.access) }
    var accessState: Access { keyspace.access }
    var startupState: AuthReadiness.NodeState {
        .init(appliedIndex: .zero, hasLeader: false, hasLostData: false, now: now)
    }

    func readIndex(within _: Instant.TimeAmount, then: @escaping ((any Error)?) -> Void) {
        reads.append(then)
    }
    func refreshAccess(within _: Instant.TimeAmount, then: @escaping ((any Error)?) -> Void) {
        reads.append(then)
    }
    func recordUse(ofToken id: String) { usedTokens.append(id) }
    func isRecoveryToken(_: Redacted) -> Bool { false }
    func isVerified(_: Redacted, of _: String) -> Bool { isPasswordVerified }

    func verify(
        _ password: Redacted, of _: String, for _: WaitingClient, then: @escaping (PasswordVerdict) -> Void
    ) {
        isPasswordVerified = password.bytes == Self.secret.bytes
        then(isPasswordVerified ? .correct : .wrong)
    }

    func obstacle(to _: TestCall) -> Obstacle? { currentObstacle }
    func isOpen(_: TestCall) -> Bool { true }
    func assignConnection(of _: TestCall, to _: Int) -> Bool { false }
    func serve(_ call: TestCall) { call.outcome = "served" }
    func refuse(_ call: TestCall, _ refusal: Refusal) {
        call.outcome = String("\(refusal)".prefix { $0 != "(" })
    }
}

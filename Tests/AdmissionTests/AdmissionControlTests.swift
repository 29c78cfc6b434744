import Primitives
import Testing

@testable import Admission
@testable import Store

@Suite struct AdmissionControlTests {
    private struct NoLeader: Error {}

    private let node: TestNode = TestNode()
    private let write: [RequiredPermission] = [RequiredPermission(.write, .kv)]

    @Test func `the checks apply in order`() {
        func outcome(isEncrypted: Bool = true, hasToken: Bool = false) -> String {
            let call: TestCall = node.send(isEncrypted: isEncrypted) {
                $0.permissions = write
                if !hasToken { $0.credentials = .none }
            }
            node.finishReads(NoLeader())
            return call.outcome
        }
        node.outage = .shuttingDown
        node.currentObstacle = .permanent(.unavailable(""))
        node.hasBeenCurrent = false
        #expect(outcome(isEncrypted: false) == "transport")
        #expect(outcome() == "shuttingDown")
        node.outage = nil
        #expect(outcome() == "unavailable")
        node.currentObstacle = nil
        #expect(outcome() == "notCaughtUp")
        node.hasBeenCurrent = true
        #expect(outcome() == "unauthenticated")
        #expect(outcome(hasToken: true) == "unconfirmedDenial")
        node.setRoles([AccessRole.administrator])
        node.allowOneRequest()
        #expect(outcome(hasToken: true) == "served")
        #expect(outcome(hasToken: true) == "limited")
    }

    @Test(arguments: [false, true])
    func `a denial is final only after catching up, and is always audited`(catchesUp: Bool) {
        let calls = [
            node.send { $0.credentials = .token(id: "new", secret: TestNode.secret) },
            node.send { $0.credentials = .password(user: "ann", Redacted([9])) },
            node.send { $0.permissions = write },
            node.send(),
        ]
        node.admission.authorize(calls[3], write) { if let refusal = $0 { node.refuse(calls[3], refusal) } }
        node.finishReads(catchesUp ? nil : NoLeader())
        let final = ["unauthenticated", "unauthenticated", "denied", "denied"]
        #expect(calls.map(\.outcome) == final.map { catchesUp ? $0 : "unconfirmedDenial" })
        var records = 0
        for call in calls { call.conclude(isDenied: catchesUp, count: {}, audit: { records += 1 }) }
        #expect(records == calls.count)
    }

    @Test func `a password check that began before the shutdown is completed`() {
        let call = node.send { $0.credentials = .password(user: "ann", TestNode.secret) }
        node.outage = .shuttingDown
        node.finishReads()
        #expect(call.outcome == "served")
    }

    @Test func `while authentication is off, a token selects no other limits`() {
        node.keyspace.access.isEnabled = false
        node.allowOneRequest()
        #expect(node.send { $0.credentials = .none }.outcome == "served")
        #expect(node.send { $0.identityRule = .onceUsersExist }.outcome == "limited")
    }

    @Test func `a full write window delays only ordinary writes, which are then authorized again`() {
        let window = node.admission.scheduler.writes
        window.update(.init(count: 10_000, bytes: 1), maxBytes: .max, isEnforced: true)
        let write = node.send { $0.mayWrite = true }
        let read = node.send()
        let renewal = node.send {
            $0.mayWrite = true
            $0.declaredClass = .renewal
        }
        node.scheduler.turn()
        #expect([write, read, renewal].map(\.outcome) == ["waiting", "served", "served"])
        node.keyspace.access.tokens["t"] = nil
        node.setRoles([])
        window.update(.init(count: 0, bytes: 0), maxBytes: .max, isEnforced: true)
        node.scheduler.turn()
        node.finishReads()
        #expect(write.outcome == "denied")
    }

    @Test func `a node that is out of service answers only diagnostics`() {
        node.outage = .outOfService("")
        #expect(node.send().outcome == "outOfService")
        #expect(node.send { $0.isDiagnostic = true }.outcome == "served")
    }

    @Test func `a permission that arrives while the node catches up is honoured`() {
        let call: TestCall = node.send { $0.permissions = write }
        #expect(call.isSuspended)
        node.setRoles([AccessRole.administrator])
        node.finishReads()
        #expect(call.outcome == "served")
    }

    @Test(arguments: [true, false]) func `a password is verified`(isCorrect: Bool) {
        let call: TestCall = node.send {
            $0.credentials = .password(user: "ann", isCorrect ? TestNode.secret : Redacted([]))
        }
        node.finishReads()
        #expect(call.outcome == (isCorrect ? "served" : "unauthenticated"))
        #expect(call.principal?.user == "ann" && (call.caller != nil) == isCorrect)
    }

    @Test func `the wait for a replica is limited in time and number`() {
        node.currentObstacle = .temporary(.unavailable(""))
        let first: TestCall = node.send()
        node.now = .zero + .seconds(1)
        let others: [TestCall] = (1..<AdmissionControl.maxSuspended).map { _ in node.send() }
        #expect(node.send().outcome == "tooManyWaiting")
        node.now = node.admission.deadline
        node.admission.retryDelayed()
        #expect(first.outcome == "unavailable")
        node.currentObstacle = nil
        node.admission.retryDelayed()
        #expect(others.allSatisfy { $0.outcome == "served" })
    }

    @Test func `a call counts once, and is exempt by class or operation unless it is large or denied`() {
        node.allowOneRequest()
        let first: TestCall = node.send()
        node.admission.admit(first, from: node)
        #expect(first.outcome == "served")
        let classes: [CallClass] = [.probe, .renewal, .administration, .ordinary, .watch, .waiter]
        #expect(
            classes.filter { kind in node.send { $0.declaredClass = kind }.outcome == "served" } == [
                .probe, .renewal, .administration,
            ])
        let variants: [(TestCall) -> Void] = [
            { _ in }, { $0.size = LeaseTraffic.maxBytes + 1 }, { $0.permissions = write },
        ]
        let calls: [TestCall] = variants.map { vary in
            node.send {
                $0.operation = .act(RevokeLease(id: "a"))
                vary($0)
            }
        }
        node.finishReads()
        #expect(calls.map(\.outcome) == ["served", "limited", "limited"])
    }

    @Test(arguments: [true, false]) func `a relay leaves a possible renewal to a replica that can judge it`(
        defers: Bool
    ) {
        node.allowOneRequest()
        _ = node.send()
        let call: TestCall = node.send {
            $0.metering = .relaying(defersRenewals: defers)
            $0.mayWrite = true
            $0.hasRenewalRoute = true
        }
        #expect(call.outcome == (defers ? "served" : "limited"))
        #expect(call.deferredLimit.flatMap { LimitExceeded("\($0)") }?.limit == (defers ? .requests : nil))
    }

    @Test func `a node that is about to enable authentication does not report it as off`() {
        node.keyspace.access.isEnabled = false
        #expect(node.admission.isAuthEnabled == false)
        node.admission.requiresAuthentication = { true }
        #expect(node.admission.isAuthEnabled == nil)
    }

    @Test func `another machine is refused once the node learns that authentication is off`() {
        let open: TestCall = node.send(isRemote: true)
        let waiting: TestCall = node.send(isRemote: true) { $0.credentials = .none }
        #expect(open.outcome == "served" && waiting.outcome == "waiting")
        node.keyspace.access.isEnabled = false
        node.finishReads()
        #expect(waiting.outcome == "transport" && node.send(isRemote: true).outcome == "transport")
        #expect(node.admission.reauthorize(open) != nil && node.send().outcome == "served")
    }

    @Test func `an open call ends with its permission or its token`() {
        node.setRoles([AccessRole.administrator])
        let writer: TestCall = node.send { $0.permissions = write }
        let other: TestCall = node.send()
        node.setRoles([])
        #expect(node.admission.reauthorize(writer) != nil && node.admission.reauthorize(other) == nil)
        #expect(node.admission.authenticator.nextExpiry == .zero + .seconds(1))
        node.wall = WallTime(milliseconds: 1_001)
        #expect(node.admission.reauthorize(other) != nil)
    }
}

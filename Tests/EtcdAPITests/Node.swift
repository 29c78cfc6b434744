import Admission
import Primitives

@testable import EtcdAPI
@testable import Store

/// A store of one node that commits at once, without users.
final class Node: EtcdReplica, EtcdAuthority {
    var isCurrent = true
    var keyspace = Keyspace()
    let scheduler = TestScheduler()
    let now: Instant = .zero
    let status = ReplicaStatus()
    let isNamespace = false
    var header: ResponseHeader { ResponseHeader(revision: keyspace.revision) }

    @discardableResult func apply(_ operation: Operation) -> Outcome {
        let command = Command(requestID: .none, time: WallTime(milliseconds: 1), operation: operation)
        return keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
    }

    func warn(_: String) {}

    func limit(_ configure: (inout RateLimits) -> Void) {
        var limits: RateLimits = RateLimits()
        limits.user = RateLimits.defaultUser
        configure(&limits)
        keyspace.set(limits)
    }

    func put(_ key: String, bytes: Int = 1) {
        apply(
            .put(
                key: Array(key.utf8), value: .init(repeating: 1, count: bytes), guard: nil,
                returnPrevious: false))
    }

    func withKeyspace(_ body: (Keyspace) -> Void) { body(keyspace) }

    func propose(
        _ operation: Operation, by _: ResolvedPrincipal?, then: @escaping (Result<Outcome, EtcdError>) -> Void
    ) {
        then(.success(apply(operation)))
    }

    func readIndex(then: @escaping (EtcdError?) -> Void) { then(nil) }
    func millisecondsLeft(onTimer _: UInt64) -> Int64? { nil }
    func transferLeadership(to _: NodeID, then: @escaping (EtcdError?) -> Void) { then(.noLeader) }
    func logIn(_: String, _: Redacted, for _: EtcdCall, then: @escaping (Result<String, EtcdError>) -> Void) {
        then(.failure(.authNotEnabled))
    }
    func hash(_ password: Redacted, for _: EtcdCall, then: @escaping (Result<Redacted, EtcdError>) -> Void) {
        then(.success(password))
    }
}

/// A replica that is up to date, and whose clients have no passwords.
extension Node: AdmissionHost {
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

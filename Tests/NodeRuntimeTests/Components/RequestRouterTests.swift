import API
import Admission
import HTTP
import Platform
import Primitives
import Replication
import Security
import Store
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct RequestRouterTests {
    private let harness: ComponentHarness

    init() throws {
        harness = try ComponentHarness()
        let token = NewToken {
            ($0.id, $0.digest) = (Self.tokenID, Redacted(Crypto.digest(Array(Self.secret.utf8))))
        }
        harness.commit(.act(BootstrapAccess { ($0.user, $0.token) = ("root", token) }))
        harness.commit(.act(SetAccessEnabled { $0.isEnabled = true }), as: "root")
        _ = harness.route("/kv/a")
        harness.confirmReads()
    }

    private static let tokenID = "0123456789abcdef"
    private static let secret = String(repeating: "a", count: 48)

    private func request(secret: String) -> RequestHandle {
        harness.route(
            "/kv/a",
            fields: [("Authorization", "Bearer " + TokenFormat.text(id: Self.tokenID, secret: secret))])
    }

    @Test func `a valid token identifies the caller of that request only`() {
        let handle: RequestHandle = request(secret: Self.secret)
        #expect(harness.dispatched == [handle])
        #expect(harness.base.permissions.user(on: handle) == "root")
        let next = RequestHandle(slot: handle.slot, generation: handle.generation + 1)
        #expect(harness.base.permissions.user(on: next) == nil)
        #expect(!harness.base.permissions.allows(RequiredPermission(.read, .kv), on: next))
    }

    @Test func `a request without credentials is rejected at once`() {
        #expect(harness.status(of: harness.route("/kv/a")) == 401 && harness.dispatched.isEmpty)
    }

    @Test func `an unknown token is rejected only after a read index`() {
        let handle: RequestHandle = request(secret: String(repeating: "b", count: 48))
        #expect(harness.status(of: handle) == nil && harness.core.pending.count == 1)
        harness.confirmReads()
        #expect(harness.status(of: handle) == 401 && harness.dispatched.isEmpty)
    }

    @Test func `the password of an unknown user is hashed before it is rejected`() {
        // The credentials are nobody:secret.
        let handle: RequestHandle = harness.route(
            "/kv/a", fields: [("Authorization", "Basic bm9ib2R5OnNlY3JldA==")])
        harness.confirmReads()
        #expect(harness.base.admission.scheduler.pendingCount == 1 && harness.status(of: handle) == nil)
        harness.base.shared.workers.passwords.finish()
    }
}

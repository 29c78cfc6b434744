import API
import Cryptography
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import Testing

@testable import NodeRuntime

@Suite struct AuthenticatorTests {
    private let harness: ComponentHarness
    private let passwordQueue: Mailbox<PasswordJob?>
    private let authenticator: Authenticator

    init() throws {
        harness = try ComponentHarness()
        passwordQueue = try Mailbox(capacity: 4)
        let services = harness.services
        authenticator = Authenticator(
            environment: harness.environment, core: harness.core, transport: harness.transport,
            inFlight: services.inFlight,
            doctor: services.doctor, callers: services.callers, passwordQueue: passwordQueue,
            machineToken: nil, quorum: services.quorum,
            responder: services.responder, permissions: services.permissions, rateLimits: services.rateLimits)
        let token = NewToken {
            ($0.id, $0.digest) = (Self.tokenID, Redacted(Crypto.digest(Array(Self.secret.utf8))))
        }
        harness.commit(.act(BootstrapAccess { ($0.user, $0.token) = ("root", token) }))
        harness.commit(.act(SetAccessEnabled { $0.isEnabled = true }), as: "root")
    }

    private static let tokenID = "0123456789abcdef"
    private static let secret = String(repeating: "a", count: 48)

    private func request(secret: String) throws -> (PendingAuthorization, RequestHandle) {
        try harness.request(
            .get, "/kv/a",
            fields: [("Authorization", "Bearer " + TokenFormat.text(id: Self.tokenID, secret: secret))])
    }

    @Test func `a valid token identifies the caller of that request only`() throws {
        let (request, handle) = try request(secret: Self.secret)
        #expect(authenticator.authorize(request, on: handle))
        #expect(harness.services.permissions.user(on: handle) == "root")
        let next = RequestHandle(slot: handle.slot, generation: handle.generation + 1)
        #expect(harness.services.permissions.user(on: next) == nil)
        #expect(!harness.services.permissions.allows(RequiredPermission(.read, .kv), on: next))
    }

    @Test func `a request without credentials is rejected at once`() throws {
        let (request, handle) = try harness.request(.get, "/kv/a")
        #expect(!authenticator.authorize(request, on: handle))
        #expect(harness.status(of: handle) == 401)
    }

    @Test func `an unknown token is rejected only after a read index`() throws {
        var wasAuthorized = false
        authenticator.onAuthorized = { _, _ in wasAuthorized = true }
        let (request, handle) = try request(secret: String(repeating: "b", count: 48))
        let pending = harness.core.pending.count
        #expect(!authenticator.authorize(request, on: handle))
        #expect(harness.status(of: handle) == nil && harness.core.pending.count == pending + 1)
        authenticator.retry(request, on: handle)
        #expect(harness.status(of: handle) == 401 && !wasAuthorized)
    }

    @Test func `the password of an unknown user is hashed before it is rejected`() throws {
        // The credentials are nobody:secret.
        let (request, handle) = try harness.request(
            .get, "/kv/a", fields: [("Authorization", "Basic bm9ib2R5OnNlY3JldA==")])
        #expect(!authenticator.authorize(request, on: handle, isFresh: true))
        #expect(passwordQueue.takeAll().count == 1 && harness.status(of: handle) == nil)
    }
}

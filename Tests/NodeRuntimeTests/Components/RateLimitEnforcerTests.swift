import API
import HTTP
import Primitives
import Store
import Testing

@testable import NodeRuntime

@Suite struct RateLimitEnforcerTests {
    private let harness: ComponentHarness
    private let limits: RateLimitEnforcer

    init() throws {
        harness = try ComponentHarness()
        limits = RateLimitEnforcer(
            environment: harness.environment, core: harness.core, transport: harness.transport,
            callers: Callers(),
            accounting: harness.transport, responder: harness.services.responder)
        let token = NewToken { ($0.id, $0.digest) = ("t0", Redacted([1])) }
        harness.commit(.act(BootstrapAccess { ($0.user, $0.token) = ("root", token) }))
    }

    private func setLimits(_ configure: (inout RateLimits) -> Void) {
        var action = PutRateLimits()
        action.limits.user = RateLimits.defaultUser
        configure(&action.limits)
        harness.commit(.act(action), as: "root")
    }

    private func send() throws -> (isAdmitted: Bool, handle: RequestHandle) {
        let (request, handle) = try harness.request(.get, "/kv/a")
        return (limits.admit(request.request, on: request.route, handle), handle)
    }

    @Test func `requests beyond the rate get 429 until the bucket refills`() throws {
        #expect(try (0..<5).allSatisfy { _ in try send().isAdmitted })
        setLimits { $0.requests = 2 }
        let results = try (0..<3).map { _ in try send() }
        #expect(results.map(\.isAdmitted) == [true, true, false])
        #expect(results.map { harness.status(of: $0.handle) } == [nil, nil, 429])
        harness.advance(by: .seconds(1))
        #expect(try send().isAdmitted)
    }

    @Test func `a watch counts against the limit until its request ends`() throws {
        setLimits { $0.watches = 1 }
        let (first, second, third) = (try send().handle, try send().handle, try send().handle)
        #expect(limits.mayBegin(.watch, on: first, RequestTraits()))
        #expect(!limits.mayBegin(.watch, on: second, RequestTraits()))
        #expect(harness.status(of: second) == 429)
        harness.transport.close(first)
        #expect(limits.mayBegin(.watch, on: third, RequestTraits()))
    }
}

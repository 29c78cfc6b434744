import API
import Admission
import HTTP
import Primitives
import Store
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct RequestAccountsTests {
    private let harness: ComponentHarness
    private let limits: RequestAccounts

    init() throws {
        harness = try ComponentHarness()
        limits = harness.base.rateLimits
        let token = NewToken { ($0.id, $0.digest) = ("t0", Redacted([1])) }
        harness.commit(.act(BootstrapAccess { ($0.user, $0.token) = ("root", token) }))
    }

    private func setLimits(_ configure: (inout RateLimits) -> Void) {
        var action = PutRateLimits()
        action.limits.user = RateLimits.defaultUser
        configure(&action.limits)
        harness.commit(.act(action), as: "root")
    }

    private func send() -> (isAdmitted: Bool, handle: RequestHandle) {
        let handle: RequestHandle = harness.route("/kv/a")
        harness.confirmReads()
        return (harness.dispatched.contains(handle), handle)
    }

    @Test func `requests beyond the rate get 429 until the bucket refills`() {
        #expect((0..<5).allSatisfy { _ in send().isAdmitted })
        setLimits { $0.requests = 2 }
        let results = (0..<3).map { _ in send() }
        #expect(results.map(\.isAdmitted) == [true, true, false])
        #expect(results.map { harness.status(of: $0.handle) } == [nil, nil, 429])
        harness.advance(by: .seconds(1))
        #expect(send().isAdmitted)
    }

    @Test func `a watch counts against the limit until its request ends`() {
        setLimits { $0.watches = 1 }
        let (first, second, third) = (send().handle, send().handle, send().handle)
        #expect(limits.mayBegin(.watch, on: first, RequestTraits()))
        #expect(!limits.mayBegin(.watch, on: second, RequestTraits()))
        #expect(harness.status(of: second) == 429)
        harness.transport.close(first)
        #expect(limits.mayBegin(.watch, on: third, RequestTraits()))
    }
}

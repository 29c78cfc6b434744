import Primitives
import Testing

@testable import Admission
@testable import Store

@Suite struct RootAccessTests {
    private struct Timeout: Error {}

    private let node = TestNode()

    /// Turns ann's token into a login that only the root replica has.
    init() {
        var root = node.keyspace.access
        root.tokens["t"]?.isLogin = true
        root.tokens["t"]?.expiresAt = WallTime(milliseconds: 3_600_000)
        node.rootAccess = root
        node.keyspace.access.tokens["t"] = nil
    }

    @Test func `an open call records its token's use in each period`() {
        let call = node.send()
        #expect(call.outcome == "served" && node.usedTokens == ["t"])
        #expect(node.admission.authenticator.nextExpiry == .zero + .milliseconds(599_999))
        node.wall = WallTime(milliseconds: 600_000)
        #expect(node.admission.reauthorize(call) == nil && node.usedTokens == ["t", "t"])
        node.wall = WallTime(milliseconds: 3_600_000)
        #expect(node.admission.reauthorize(call) != nil)
    }

    @Test(arguments: [false, true], [false, true])
    func `an unknown token is invalid only if the root replica has caught up`(catchesUp: Bool, isRoot: Bool) {
        if isRoot { node.rootAccess = nil }
        node.rootAccess?.tokens["t"] = nil
        let call = node.send()
        node.finishReads(catchesUp ? nil : Timeout())
        #expect(call.outcome == (catchesUp ? "unauthenticated" : "unconfirmedDenial"))
    }
}

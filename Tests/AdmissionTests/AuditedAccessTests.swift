import Primitives
import Testing

@testable import Admission
@testable import Store

@Suite struct AuditedAccessTests {
    @Test func `an issuer's record has its aliases and the digests of its keys, but not its secret`() {
        var put = PutIssuer()
        put.issuer.aliases = ["https://alias"]
        put.issuer.keys = "{}"
        put.issuer.keyDigests = [[0x0a, 0xff]]
        put.issuer.clientSecret = Redacted(Array("hidden".utf8))
        var found: [String: [String]] = [:]
        for field in AuditedAccess.fields(of: put) {
            if case .text(let name, let text) = field { found[name] = [text] }
            if case .list(let name, let texts) = field { found[name] = texts }
        }
        #expect(found["aliases"] == ["https://alias"] && found["keys"] == ["0aff"])
        #expect(found["client_secret"] == ["set"] && !found.values.joined().contains("hidden"))
    }
}

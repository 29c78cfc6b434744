import Primitives
import Security
import Store
import Testing

@testable import Admission

private func unsigned(_ claims: String, header: String = #"{"alg":"RS256"}"#) -> [UInt8] {
    var text: [UInt8] = []
    for part in [header, claims] {
        Base64.encode(Array(part.utf8), into: &text)
        text.append(UInt8(ascii: "."))
    }
    let standard: String = String(decoding: text, as: UTF8.self)
    return Array(standard.replacing("=", with: "").replacing("+", with: "-").replacing("/", with: "_").utf8)
}

/// Returns the reason for a refusal, or "accepted".
private func verdict(_ token: [UInt8], keys: String = Vectors.keys) -> String {
    var settings: IdentitySettings = IdentitySettings()
    settings.issuers["i"] = Issuer {
        $0.name = "i"
        $0.url = "i"
        $0.audience = "a"
        $0.keys = keys
    }
    settings.bindings["b"] = ClaimBinding {
        $0.issuer = "i"
        $0.user = "app"
    }
    do throws(IdentityError) {
        _ = try IdentityVerifier(Redacted(token), for: .exchange(binding: nil))
            .login(in: settings, at: WallTime(milliseconds: 1_000_000))
        return "accepted"
    } catch { return error.reason }
}

private func mutated(_ text: some StringProtocol, _ random: inout SeededRandom) -> String {
    var bytes: [UInt8] = Array(text.utf8)
    for _ in 0...random.next(below: 3) where !bytes.isEmpty {
        let start: Int = Int(random.next(below: UInt64(bytes.count)))
        let end: Int = min(bytes.count, start + Int(random.next(below: 40)))
        switch random.next(below: 4) {
        case 0: bytes.removeSubrange(start..<end)
        case 1: bytes.insert(contentsOf: Array(bytes[start..<end]), at: start)
        case 2: bytes[start] = UInt8(truncatingIfNeeded: random.next())
        default: bytes[start] = bytes[max(0, end - 1)]
        }
    }
    return String(decoding: bytes, as: UTF8.self)
}

@Suite struct VerificationTests {
    @Test func `every algorithm verifies, but not with a weak or restricted key`() {
        #expect(Vectors.tokens.count == SignatureAlgorithm.allCases.count)
        for token in Vectors.tokens { #expect(verdict(Array(token.utf8)) == "accepted", "\(token)") }
        #expect(verdict(Array(Vectors.weakToken.utf8)).contains("signature"))
        let token: [UInt8] = Array(Vectors.tokens[0].utf8)
        #expect(verdict(token, keys: Vectors.pem.replacing("\n", with: "\r\n")) == "accepted")
        for member in [#""use":"enc""#, #""alg":"RS256""#, #""key_ops":["encrypt"]"#] {
            let keys: String = Vectors.keys.replacing(#""kty""#, with: member + #","kty""#)
            #expect(verdict(token, keys: keys).contains("signature"))
        }
    }

    @Test(arguments: [
        (#"{"alg":"none"}"#, "algorithm"), (#"{"alg":"HS256"}"#, "algorithm"), ("[]", "malformed"),
        (#"{"alg":"RS256","alg":"none"}"#, "malformed"), (#"{"alg":"RS256","crit":["b64"]}"#, "crit"),
        (#"{"alg":"RS256","typ":"logout+jwt"}"#, "typ"),
    ])
    func `a wrong header is named`(_ header: String, _ cause: String) {
        #expect(verdict(unsigned("{}", header: header)).contains(cause))
    }

    @Test(arguments: [
        (#""exp":2000"#, "(aud)"), (#""aud":["ab"]"#, "(aud)"), (#""aud":"a","exp":"2000""#, "(exp)"),
        (#""aud":"a","exp":1000"#, "expired"), (#""aud":"a","exp":1e300,"nbf":1061"#, "(nbf)"),
        (#""aud":["b","a"],"exp":2000,"nbf":1060"#, "signature"),
    ])
    func `a wrong claim is named`(_ claims: String, _ cause: String) {
        #expect(verdict(unsigned(#"{"iss":"i",\#(claims)}"#)).contains(cause))
    }

    @Test func `deep nesting and private keys are refused`() {
        #expect(verdict(unsigned(String(repeating: "[", count: 12_000))).contains("malformed"))
        let secrets: [String] = [
            Vectors.pem + "\n" + Vectors.pem.replacing("PUBLIC", with: "PRIVATE"),
            Vectors.keys.replacing(#""e":"#, with: #""d":"AQAB","e":"#),
        ]
        for text in secrets { #expect((try? KeySet(validating: text)) == nil) }
    }

    @Test(arguments: [
        "http://a.test", "http://127.0.0.1@a.test", "http://127.0.0.1:1@a.test", "http://127.0.0.1.a.test",
        "https://", "https://[", "https://a.test/\n", "file:///a", "javascript:1",
    ])
    func `an unsafe URL is refused`(_ text: String) { #expect(IssuerURL(text) == nil) }

    @Test(arguments: 1...4) func `fuzzed tokens are refused`(_ seed: Int) {
        var random: SeededRandom = SeededRandom(seed: UInt64(seed))
        let claims: String = #"{"iss":"i","aud":["a",1],"sub":"s\u00e9","exp":2e3,"nbf":-1,"k":{"a":[true]}}"#
        for round in 0..<150 {
            let token: Substring = Vectors.tokens[round % Vectors.tokens.count]
            let text: String = mutated(token, &random)
            #expect((verdict(Array(text.utf8)) == "accepted") == (text == token), "\(text)")
            #expect(verdict(unsigned(mutated(claims, &random))) != "accepted")
        }
    }

    @Test(arguments: 1...4) func `fuzzed key sets verify no foreign token`(_ seed: Int) throws {
        var random: SeededRandom = SeededRandom(seed: UInt64(seed))
        let token: WebToken = try WebToken(Array(Vectors.weakToken.utf8))
        var parsed: Int = 0
        for round in 0..<150 {
            let text: String = mutated(round.isMultiple(of: 2) ? Vectors.keys : Vectors.pem, &random)
            guard let keys = try? KeySet(validating: text) else { continue }
            parsed += 1
            #expect(!keys.verifies(token))
        }
        #expect(parsed > 10)
    }
}

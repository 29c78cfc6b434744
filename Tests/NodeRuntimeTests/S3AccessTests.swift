import Primitives
import Synchronization
import Testing

@testable import Storage

/// These tests only evaluate variables and caches. None sends a request.
@Suite struct S3AccessTests {
    private final class Issuer: Sendable {
        let state: Mutex<(second: Int64, fetches: Int, isDown: Bool)> = Mutex((0, 0, false))

        func makeRole(lifetime: Int64) -> S3Role {
            S3Role { [self] () throws(BackupError) in
                let (second, fetches, isDown): (Int64, Int, Bool) = state.withLock {
                    $0.fetches += 1
                    return $0
                }
                if isDown { throw BackupError("down") }
                return S3Role.Grant(
                    credentials: S3Credentials(key: "\(fetches)", secret: "", token: nil),
                    expiry: WallTime(milliseconds: (second + lifetime) * 1_000))
            }
        }

        func key(of role: S3Role, at second: Int64, isDown: Bool = false) -> String? {
            state.withLock { ($0.second, $0.isDown) = (second, isDown) }
            return try? role.credentials { WallTime(milliseconds: second * 1_000) }.key
        }
    }

    private func proxy(_ url: String, except hosts: String? = nil) -> String? {
        var variables: [String: String] = ["HTTPS_PROXY": "secure", "http_proxy": "plain"]
        variables["NO_PROXY"] = hosts
        return S3Proxy(for: url) { variables[$0] }?.url
    }

    @Test func `the scheme chooses the proxy, and loopback has none`() {
        #expect(proxy("https://s3.invalid/b") == "secure" && proxy("http://s3.invalid/b") == "plain")
        for host in ["localhost", "b.LOCALHOST", "127.0.0.2:9000", "[::1]", "[::ffff:127.0.0.1]"] {
            #expect(proxy("http://\(host)/b") == nil)
        }
    }

    @Test func `NO_PROXY names domains, networks and ports`() {
        for hosts in ["*", "a, *", "s3.invalid", ".invalid", "a, *.INVALID", "s3.invalid:443"] {
            #expect(proxy("https://b.s3.invalid/", except: hosts) == nil, "\(hosts)")
        }
        for hosts in ["3.invalid", "s3.invalid:80", ".", "192.0.2.0/24"] {
            #expect(proxy("https://b.s3.invalid/", except: hosts) != nil, "\(hosts)")
        }
        #expect(proxy("http://192.0.2.1:9000/b", except: "192.0.2.0/24") == nil)
        #expect(proxy("http://192.0.2.1:9000/b", except: "192.0.2.1:9000") == nil)
        #expect(proxy("http://192.0.2.1:9000/b", except: "2.1") != nil)
    }

    @Test func `a role needs its variables, and a container's endpoint has no proxy`() throws {
        var variables: [String: String] = ["AWS_ROLE_ARN": "role", "HTTPS_PROXY": "proxy"]
        func endpoint() throws -> S3RoleEndpoint? { try S3RoleEndpoint(region: "r-1") { variables[$0] } }
        #expect(try endpoint() == nil)
        variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = "http://agent.invalid/"
        #expect(throws: BackupError.self) { try endpoint() }
        variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = "https://agent.invalid/"
        let container: S3RoleEndpoint = try #require(try endpoint())
        #expect(container.proxy { variables[$0] } == nil)
        variables["AWS_WEB_IDENTITY_TOKEN_FILE"] = "file"
        #expect(
            try endpoint()
                == .webIdentity(
                    url: "https://sts.r-1.amazonaws.com", role: "role", session: "parley", tokenFile: "file"))
    }

    @Test func `credentials are renewed early, and outlast a failing issuer until they expire`() {
        let issuer: Issuer = Issuer()
        let role: S3Role = issuer.makeRole(lifetime: 3_600)
        #expect(issuer.key(of: role, at: 0) == "1" && issuer.key(of: role, at: 2_999) == "1")
        #expect(issuer.key(of: role, at: 3_000) == "2")
        #expect(issuer.key(of: role, at: 6_000, isDown: true) == "2")
        #expect(issuer.key(of: role, at: 6_001) == "2")
        #expect(issuer.key(of: role, at: 6_600, isDown: true) == nil)
        #expect(issuer.key(of: role, at: 6_600) == "5")
        role.discard(S3Credentials(key: "2", secret: "", token: nil))
        #expect(issuer.key(of: role, at: 6_601) == "5")
        role.discard(S3Credentials(key: "5", secret: "", token: nil))
        #expect(issuer.key(of: role, at: 6_601) == "6")
    }

    @Test func `a clock that is ahead does not renew credentials for each request`() {
        let issuer: Issuer = Issuer()
        let role: S3Role = issuer.makeRole(lifetime: -60)
        #expect(issuer.key(of: role, at: 100) == "1" && issuer.key(of: role, at: 105) == "1")
    }
}

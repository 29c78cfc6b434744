import CLISupport
import Glibc
import Platform
import Primitives
import Testing

@testable import ParleyClient

@Suite(.timeLimit(.minutes(1))) struct `Tokens` {
    @Test func `the token is sent with every request, including after a redirect`() throws {
        let home = try FakeEndpoint(.response(200, body: "{}"))
        let node = try FakeEndpoint(
            .response(200, body: "{}"), .response(307, fields: ["Location: \(home.url)/state"]))
        let endpoint = try #require(Endpoint(node.url)?.with(token: "parley-a-b"))
        #expect(!"\(endpoint)".contains("parley-a-b"))
        var client = ClusterClient(endpoints: [endpoint], timeout: .seconds(5), transport: CurlTransport())
        _ = try client.sendChecked(ParleyRequest("GET", "/kv/a"))
        _ = try client.sendChecked(ParleyRequest("GET", "/state"))
        for request in node.requests + home.requests {
            #expect(request.contains("Authorization: Bearer parley-a-b\r\n"))
        }
        #expect(node.requests.count == 2 && home.requests.count == 1)
        let stranger = try FakeEndpoint(.response(200, body: "{}"))
        client = ClusterClient(
            endpoints: [try #require(Endpoint(stranger.url))], timeout: .seconds(5),
            transport: CurlTransport())
        _ = try client.sendChecked(ParleyRequest("GET", "/kv/a"))
        #expect(stranger.requests.allSatisfy { !$0.contains("Authorization") })
    }

    @Test func `the token is read from a file or the environment, and an explicit file wins`() throws {
        let file = "/tmp/parley-token-\(getpid())"
        defer { unlink(file) }
        try PrivateFile.write("parley-c-d\n", to: file)
        var status = stat()
        #expect(stat(file, &status) == 0 && status.st_mode & 0o777 == 0o600)
        func token(_ variables: [String: String], _ file: String? = nil) throws -> String? {
            try Environment { variables[$0] }.endpoints("a:1", tokenFile: file)[0].token
        }
        #expect(try token([:]) == nil)
        #expect(try token(["PARLEY_AUTH_TOKEN": "parley-a-b"]) == "parley-a-b")
        #expect(try token(["PARLEY_TOKEN_FILE": file]) == "parley-c-d")
        #expect(try token(["PARLEY_AUTH_TOKEN": "parley-a-b"], file) == "parley-c-d")
        #expect(throws: CommandFailure.self) { try token([:], file + ".none") }
        #expect(throws: CommandFailure.self) { try token(["PARLEY_AUTH_TOKEN": "a b"]) }
    }
}

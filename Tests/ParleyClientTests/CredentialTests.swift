import CLISupport
import Glibc
import Platform
import Primitives
import Synchronization
import Testing

@testable import ParleyClient

private func environment(_ variables: [String: String]) -> Environment { Environment { variables[$0] } }

private func token(_ variables: [String: String]) throws -> String? {
    try environment(variables).endpoints("a:1")[0].token
}

/// Returns the environment that a command gets from a parent with these variables.
private func child(
    of variables: [String: String], fencingToken: UInt64? = nil, tokenFile: String? = nil
) throws -> [String: String] {
    let parent = environment(variables)
    let endpoints = try parent.endpoints("a:1,b:2", tokenFile: tokenFile)
    let lines = ChildEnvironment([], fencingToken: fencingToken, endpoints: endpoints, parent: parent)
        .lines(inheriting: variables.map { "\($0)=\($1)" })
    let pairs = lines.map { $0.split(separator: "=", maxSplits: 1).map(String.init) }
    return Dictionary(uniqueKeysWithValues: pairs.map { ($0[0], $0[1]) })
}

@Suite(.timeLimit(.minutes(1))) struct `CLI credentials` {
    @Test(
        arguments: [
            [:], ["PARLEY_TOKEN_FILE": "file"],
            ["PARLEY_AUTH_TOKEN": "parent", "PARLEY_AUTH_INHERITED": "1"],
        ] as [[String: String]])
    func `PARLEY_TOKEN is an error that names its successor`(others: [String: String]) {
        let failure = #expect(throws: CommandFailure.self) {
            try token(others.merging(["PARLEY_TOKEN": "old"]) { $1 })
        }
        #expect(failure?.message == "PARLEY_TOKEN is no longer read: set PARLEY_AUTH_TOKEN instead")
    }

    @Test func `PARLEY_TOKEN is ignored beside its successor, and does not reach a child`() throws {
        #expect(try token(["PARLEY_TOKEN": "51", "PARLEY_FENCING_TOKEN": "51"]) == nil)
        let both: [String: String] = ["PARLEY_TOKEN": "old", "PARLEY_AUTH_TOKEN": "new"]
        #expect(try token(both) == "new")
        for fence in [nil, UInt64(51)] {
            #expect(try child(of: both, fencingToken: fence)["PARLEY_TOKEN"] == nil)
        }
    }

    @Test(arguments: [nil, UInt64(51)])
    func `a child process inherits the credential and can override it`(_ fence: UInt64?) throws {
        let variables = try child(of: ["PARLEY_AUTH_TOKEN": "parent"], fencingToken: fence)
        #expect(try token(variables) == "parent")
        #expect(variables["PARLEY_ENDPOINTS"] == "http://a:1,http://b:2")
        #expect(variables["PARLEY_FENCING_TOKEN"] == fence.map { "\($0)" })
        let overridden = variables.merging(["PARLEY_AUTH_TOKEN": "other"]) { $1 }
        #expect(try token(overridden) == "other")
        #expect(try token(try child(of: overridden)) == "other")
        #expect(try token(try child(of: overridden, fencingToken: 52)) == "other")
    }

    @Test func `a token file is reread on change, and passed to child processes by path`() throws {
        let file = "/tmp/parley-rotated-\(getpid())"
        defer { unlink(file) }
        try PrivateFile.write("\u{feff}first \r\n", to: file)
        let endpoint = try environment([:]).endpoints("a:1", tokenFile: file)[0]
        #expect(endpoint.token == "first")
        try PrivateFile.write("", to: file)
        #expect(endpoint.token == "first")
        try PrivateFile.write("second\n", to: file)
        #expect(endpoint.token == "second")
        let exported = ["PARLEY_AUTH_TOKEN": "own", "PARLEY_ENDPOINTS": "c:3"]
        let retained = try child(of: exported, fencingToken: 1, tokenFile: file)
        #expect(try token(retained) == "own" && retained["PARLEY_ENDPOINTS"] == "c:3")
        let variables = try child(of: [:], fencingToken: 1, tokenFile: file)
        #expect(variables["PARLEY_TOKEN_FILE"] == file && variables["PARLEY_AUTH_TOKEN"] == nil)
        unlink(file)
        #expect(endpoint.token == "second")
    }
}

@Suite(.timeLimit(.minutes(1))) struct `Retries after a rejection` {
    private static let limited = FakeReply.response(
        429, fields: ["Retry-After: 1"], body: #"{"code":"rate_limited"}"#)

    private func client(
        _ node: FakeEndpoint, timeout: Instant.TimeAmount = .seconds(20), source: TokenSource? = nil
    ) throws -> ClusterClient<CurlTransport> {
        let endpoint = try #require(Endpoint(node.url))
        return ClusterClient(
            endpoints: [source.map(endpoint.with(tokenSource:)) ?? endpoint], timeout: timeout,
            transport: CurlTransport())
    }

    @Test(arguments: [limited, .response(503, fields: ["Retry-After: 1"], body: #"{"code":"overloaded"}"#)])
    func `a write waits for Retry-After`(_ rejection: FakeReply) throws {
        let node = try FakeEndpoint(rejection, .response(200))
        var client = try client(node)
        let start = ContinuousClock.now
        #expect(try client.perform(ParleyRequest("PUT", "/kv/a", query: [("wait", "900ms")])).status == 200)
        #expect(ContinuousClock.now - start >= .seconds(1))
        #expect(node.lines.count == 2 && node.lines[1].contains("wait=1ms"))
    }

    @Test func `a Retry-After beyond the timeout fails, and suppresses only that request`() throws {
        let node = try FakeEndpoint(
            .response(429, fields: ["Retry-After: 50"], body: #"{"code":"rate_limited"}"#), .response(200))
        var client = try client(node)
        for _ in 0..<3 { #expect(try client.perform(ParleyRequest("GET", "/kv/a")).status == 429) }
        #expect(node.requests.count == 1)
        #expect(try client.perform(ParleyRequest("POST", "/leases/l-1/renew")).status == 200)
    }

    @Test func `the client does not wait for a held lock's Retry-After`() throws {
        let node = try FakeEndpoint(
            .response(409, fields: ["Retry-After: 1", "Parley-Node: a"]), .response(200))
        var client = try client(node)
        #expect(try client.perform(ParleyRequest("POST", "/locks/a/acquire")).status == 409)
    }

    @Test func `a 401 is retried once the token is replaced`() throws {
        let node = try FakeEndpoint(
            .response(200), .response(401, fields: ["Parley-Node: a"]), .response(200))
        // The new token appears a few reads after the rejection.
        let reads = Atomic(0)
        let source = TokenSource(token: "old") {
            node.requests.count >= 2 && reads.add(1, ordering: .relaxed).newValue > 3 ? "new" : nil
        }
        var client = try client(node, source: source)
        for _ in 0..<2 { #expect(try client.perform(ParleyRequest("PUT", "/kv/a")).status == 200) }
        #expect(node.requests.map { $0.contains("Bearer new") } == [false, false, true])
    }

    @Test(arguments: [true, false]) func `a 401 is not retried if the token is not replaced`(
        _ hasWorked: Bool
    ) throws {
        let node = try FakeEndpoint(.response(401, fields: ["Parley-Node: a"]))
        // A token that never worked is not waited for, however long the grace period is.
        let source = TokenSource(
            token: "old", file: nil, gracePeriod: hasWorked ? .milliseconds(100) : .seconds(600)
        ) { nil }
        if hasWorked { source.markAccepted() }
        var client = try client(node, source: source)
        #expect(try client.perform(ParleyRequest("GET", "/kv/a")).status == 401)
        #expect(node.requests.count == 1)
    }
}

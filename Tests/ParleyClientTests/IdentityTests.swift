import CLISupport
import Glibc
import Platform
import Primitives
import Testing

@testable import ParleyClient

@Suite struct `Refresh schedule` {
    private let start: ContinuousClock.Instant = .now
    private let refusal: ClientError = .refused(Problem(status: 401, code: "", detail: "", body: []))

    private func loggedIn() -> RefreshSchedule {
        var schedule: RefreshSchedule = RefreshSchedule(at: start)
        schedule.succeeded(with: "a", ttl: .seconds(3_600), at: start)
        return schedule
    }

    @Test func `refreshes are spread around two thirds of the lifetime`() {
        let delays: Set<Duration> = Set((0..<20).map { _ in loggedIn().dueAt - start })
        let expected: ClosedRange<Duration> = Duration.seconds(2_159)...Duration.seconds(2_521)
        #expect(delays.count > 1)
        for delay in delays { #expect(expected.contains(delay)) }
    }

    @Test func `a refusal is retried with backoff, and is final only after the token has expired`() throws {
        var schedule: RefreshSchedule = loggedIn()
        var attempts: Int = 0
        while case let now = schedule.dueAt, now < start + .seconds(3_605) {
            schedule.failed(with: refusal, at: now)
            attempts += 1
            let isValid: Bool = now < start + .seconds(3_600)
            #expect(try schedule.isReady(at: now) == isValid)
        }
        #expect(attempts > 36 && attempts < 150)
        let end: ContinuousClock.Instant = schedule.dueAt
        schedule.failed(with: refusal, at: end)
        #expect(throws: ClientError.self) { try schedule.isReady(at: end) }
        #expect(try !schedule.isReady(at: schedule.dueAt))
    }

    @Test func `only a rejection of the current token causes a login`() {
        var schedule: RefreshSchedule = loggedIn()
        let now: ContinuousClock.Instant = start + .seconds(1)
        schedule.reject("earlier", at: now)
        #expect(schedule.dueAt > now)
        schedule.reject("a", at: now)
        #expect(schedule.dueAt <= now)
    }
}

@Suite(.timeLimit(.minutes(1))) final class `Identity files` {
    private let path: String = "/tmp/parley-identity-\(UInt64.random(in: 0 ... .max))"

    deinit { unlink(path) }

    private func login(_ token: String) -> FakeReply {
        .response(201, body: #"{"token":"\#(token)","ttl_ms":3600000}"#)
    }

    @Test(arguments: ["", "parley-a-b", "a.b.c\na.b.c", "Bearer a.b.c"])
    func `anything but one JWT is refused`(_ text: String) throws {
        try PrivateFile.write(text, to: path)
        #expect(throws: AsyncParley.UsageError.self) { try IdentityFile(self.path, binding: nil) }
    }

    @Test func `a file holds up to 16 KiB`() throws {
        let jwt: String = "a.b." + String(repeating: "c", count: 16_380)
        try PrivateFile.write(jwt, to: path)
        let file: IdentityFile = try IdentityFile(path, binding: nil)
        try PrivateFile.write(jwt + "c", to: path)
        #expect(throws: AsyncParley.UsageError.self) { try file.loginRequest() }
    }

    @Test func `a 401 causes a login with the file's new JWT`() throws {
        let node: FakeEndpoint = try FakeEndpoint(login("old"), .response(401), login("new"), .response(200))
        defer { node.stop() }
        try PrivateFile.write("\u{feff}a.b.c\r\n", to: path)
        let variables: [String: String] = ["PARLEY_IDENTITY_FILE": path, "PARLEY_BINDING": "ci"]
        let endpoints: [Endpoint] = try Environment { variables[$0] }.endpoints(node.url + "/ns/team")
        try PrivateFile.write("d.e.f", to: path)
        var client = ClusterClient(endpoints: endpoints, timeout: .seconds(20), transport: CurlTransport())
        #expect(try client.perform(ParleyRequest("GET", "/kv/a")).status == 200)
        let requests: [String] = node.requests
        try #require(requests.count == 4)
        #expect(requests[0].hasPrefix("POST /auth/jwt?"))
        #expect(requests[0].hasSuffix(#"{"jwt":"a.b.c","binding":"ci"}"#))
        #expect(requests[2].contains("d.e.f") && !requests[2].contains("Authorization"))
        #expect(requests[3].contains("Bearer new"))
        let child: [String] = ChildEnvironment([], endpoints: endpoints, parent: Environment { _ in nil })
            .lines(inheriting: [])
        #expect(child.contains("PARLEY_IDENTITY_FILE=\(path)") && !child.contains("PARLEY_AUTH_TOKEN=new"))
    }

    @Test func `a token takes precedence, also in a child`() throws {
        let variables: [String: String] = ["PARLEY_IDENTITY_FILE": path, "PARLEY_AUTH_TOKEN": "own"]
        let parent: Environment = Environment { variables[$0] }
        let inherited: String = "PARLEY_IDENTITY_FILE=\(path)"
        let child: [String] = ChildEnvironment([], endpoints: try parent.endpoints("a:1"), parent: parent)
            .lines(inheriting: [inherited])
        #expect(child.contains("PARLEY_AUTH_TOKEN=own") && !child.contains(inherited))
    }
}

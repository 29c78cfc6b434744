import ParleyClient
import Primitives
import Testing

@testable import Commands

@Suite struct LockWaitTests {
    private let day: Instant.TimeAmount = .seconds(86_400)

    @Test func `a command without a wait queues again each day, with a new idempotency key`() {
        var wait = LockWait(limit: nil, at: .zero)
        var keys: Set<String> = [wait.key]
        for days in 1...3 {
            let endings: [Instant] = [.zero + day * days, .zero + day * days + .seconds(1)]
            let restarts: [Bool] = endings.map { wait.restart(at: $0) }
            #expect(restarts == [true, false])
            keys.insert(wait.key)
        }
        #expect(keys.count == 4 && wait.duration == day)
    }

    @Test func `the library queues again when the server ends a wait of a day`() async throws {
        let node = try FakeEndpoint(
            .response(200, body: #"{"id":"1"}"#), .response(409, body: #"{"code":"lock_held"}"#),
            .response(200, body: "{}"), .response(200, body: #"{"id":"2"}"#),
            .response(200, body: #"{"token":7}"#))
        defer { node.stop() }
        let client = try AsyncParley(.init(endpoints: [node.url]))
        let token = try await client.withLock("deploy", ttl: .seconds(3600)) { $0.token }
        #expect(token == 7)
        for lease in 1...2 {
            #expect(node.lines.count { $0.contains("/acquire?lease=\(lease)&wait=86400000ms") } == 1)
        }
    }

    @Test func `a wait of a day ends`() {
        var wait = LockWait(limit: day, at: .zero)
        let restarts: Bool = wait.restart(at: .zero + day)
        #expect(!restarts)
    }
}

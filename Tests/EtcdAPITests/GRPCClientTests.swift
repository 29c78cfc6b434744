import Admission
import Primitives
import Testing

@testable import EtcdAPI
@testable import Store

private final class Channel: CallChannel {
    var unsentBytes = 0
    var messages: [[UInt8]] = []
    var error: EtcdError?

    func send(_ message: [UInt8]) { messages.append(message) }
    func finish(_ error: EtcdError?) { self.error = error }
}

/// What etcd's gRPC clients expect of streams and limits.
@Suite struct GRPCClientTests {
    private let node = Node()
    private let server: EtcdServer
    private let channel = Channel()

    init() {
        let admission = AdmissionControl(
            host: node, policy: TransportPolicy(), limiter: RateLimiter(), scheduler: node.scheduler.calls)
        let limits = EtcdLimits(
            transactionOperations: 1_100, requestBytes: 2 << 20, progressInterval: .seconds(5))
        server = EtcdServer(replica: node, authority: node, admission: admission, limits: limits)
    }

    private func call(_ method: EtcdMethod, _ fields: (inout MessageWriter) -> Void) -> EtcdCall {
        let call = EtcdCall(method, .protobuf, from: ClientInfo(address: "192.0.2.1"), on: channel)
        call.receive(MessageWriter.encode(.protobuf, fields))
        return call
    }

    private func createWatch(_ writer: inout MessageWriter) {
        writer.message(1, "create_request") { $0.bool(4, "progress_notify", true) }
    }

    @Test func `a watch with an invalid token is cancelled on a stream that stays open`() throws {
        node.keyspace.recordAccessChange(isEnabled: true)
        let watch = call(.watch, createWatch)
        server.refuse(watch, .unauthenticated(.unknownToken))
        watch.halfClose()
        let response = try MessageReader(try #require(channel.messages.first), .protobuf)
        #expect(try response.bool(3, "created"))
        #expect(try response.bool(4, "canceled"))
        let reason = try response.string(6, "cancel_reason")
        #expect(reason == "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token")
        #expect(watch.isOpen && server.watcherCount == 0)

        node.keyspace.recordAccessChange(isEnabled: false)
        watch.receive(MessageWriter.encode(.protobuf, createWatch))
        #expect(channel.error?.code == .unavailable)
    }

    @Test func `the oldest unauthenticated stream makes room`() {
        node.keyspace.recordAccessChange(isEnabled: true)
        let calls = (0...UnauthenticatedWatches.maxStreams).map { _ in call(.watch, createWatch) }
        for call in calls { server.refuse(call, .unauthenticated(.noCredentials)) }
        #expect(calls.lastIndex { $0.isFinished } == 0)
        server.stop()
        #expect(calls.allSatisfy { $0.isFinished })
    }

    @Test func `a temporary refusal does not make a client give up its watch`() {
        let limit = LimitExceeded(limit: .requests, maximum: 1)
        for refusal in [Refusal.notCaughtUp(nil), .tooManyWaiting, .limited(limit)] {
            server.refuse(call(.watch, createWatch), refusal)
            #expect(channel.error?.code == .unavailable && channel.error != .noLeader)
        }
        let strict = call(.watch, createWatch)
        strict.requiresLeader = true
        server.refuse(strict, .notCaughtUp(nil))
        #expect(channel.error == .noLeader)
    }

    @Test(arguments: [("", 1), ("other", 3)] as [(String, UInt8)])
    func `a health watch outlasts the leader, and reports the shutdown`(service: String, status: UInt8) {
        server.begin(call(.healthWatch) { $0.string(1, "service", service) })
        server.endLongCalls { _ in .unhealthy }
        server.stop()
        #expect(channel.messages == [[8, status], [8, 2]])
    }

    @Test func `progress is notified at the configured interval`() {
        server.begin(call(.watch, createWatch))
        for second in 0...11 { server.tick(at: Instant.zero + .seconds(second)) }
        #expect(channel.messages.count == 3)
        #expect(server.deadline == Instant.zero + .seconds(15))
    }

    @Test(arguments: [(1_100, true), (1_101, false)])
    func `a transaction is limited by the option`(count: Int, fits: Bool) {
        let keys = (0..<count).map { Array("\($0)".utf8) }
        server.begin(
            call(.txn) { writer in
                writer.messages(1, "compare", keys) { $0.bytes(3, "key", $1) }
                writer.messages(2, "success", keys) { writer, key in
                    writer.message(2, "request_put") { $0.bytes(1, "key", key) }
                }
            })
        #expect(node.keyspace.countKeys(in: .all, upTo: count) == (fits ? count : 0))
        #expect(channel.error?.code == (fits ? nil : .invalidArgument))
    }

    @Test(arguments: [(2_000_000, true), (2_100_000, false)])
    func `a put is limited by the option`(bytes: Int, fits: Bool) {
        server.begin(
            call(.put) { writer in
                writer.bytes(1, "key", [1])
                writer.bytes(2, "value", [UInt8](repeating: 1, count: bytes))
            })
        #expect(channel.error == (fits ? nil : .requestTooLarge))
    }
}

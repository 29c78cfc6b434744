import ParleyClient
import Platform
import Primitives
import Synchronization

/// Keeps one node busy with sorted lists.
final class ListFlood: Sendable {
    static let connections: Int = 200
    private static let keyCount: Int = 4_000
    private static let prefix: String = "parley-drill/flood/"
    private static let timeout: Instant.TimeAmount = .seconds(2)
    private static let backoff: Instant.TimeAmount = .milliseconds(100)

    static var setup: ParleyRequest {
        let lines: [String] = (0..<keyCount).map {
            #"{"key":"\#(prefix)\#($0)","value":"\#(keyCount - $0)"}"#
        }
        return ParleyRequest(
            "POST", "/kv", headers: [("Content-Type", "application/x-ndjson")],
            body: Array(lines.joined(separator: "\n").utf8))
    }

    static var cleanup: ParleyRequest { ParleyRequest("DELETE", "/kv", query: [("prefix", prefix)]) }

    private let endpoint: Endpoint
    private let record: CheckRecord
    private let end: Instant
    private let counts: Mutex<(served: Int, failed: Int)> = Mutex((0, 0))

    init(endpoint: Endpoint, record: CheckRecord, end: Instant) {
        self.endpoint = endpoint
        self.record = record
        self.end = end
    }

    var summary: String {
        counts.withLock { "the flood ends: \($0.served) lists were served, and \($0.failed) failed" }
    }

    /// Returns when all connections have ended.
    func run(connections: Int = ListFlood.connections) throws(SystemError) {
        guard connections > 0 else { return }
        let thread: OwnedThread = try startThread(named: "flood", owning: self) { $0.send() }
        try run(connections: connections - 1)
        thread.join()
    }

    private func send() {
        let transport: CurlTransport = CurlTransport()
        let request: ParleyRequest = ParleyRequest(
            "GET", "/kv", query: [("prefix", Self.prefix), ("sort", "value"), ("limit", "1000")])
        while Clock.now() < end, !record.isEnding {
            let attempt = transport.perform(
                request, at: endpoint, timeout: Self.timeout, connectTimeout: Self.timeout)
            if case .answered(let response) = attempt, response.status == 200 {
                counts.withLock { $0.served += 1 }
            } else {
                counts.withLock { $0.failed += 1 }
                CurrentThread.sleep(for: Self.backoff)
            }
        }
    }
}

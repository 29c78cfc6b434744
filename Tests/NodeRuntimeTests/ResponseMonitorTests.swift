import HTTP
import JSON
import Testing

@testable import NodeRuntime

@Suite struct ResponseMonitorTests {
    private func isUnconfirmed(_ monitor: ResponseMonitor, reporting sent: UInt64?) -> Bool {
        var monitor = monitor
        for _ in 0..<ResponseMonitor.maxUnconfirmedTicks {
            if let sent { monitor.confirm(sent: sent) }
            monitor.tick(needsConfirmation: true)
        }
        return monitor.isUnconfirmed
    }

    @Test func `a call is alive only while everything that its node has sent arrives`() {
        var (monitor, body) = (ResponseMonitor(), [UInt8](repeating: 1, count: 10))
        #expect(!isUnconfirmed(monitor, reporting: 0) && isUnconfirmed(monitor, reporting: 1))
        monitor.recordHead(isTerminated: false)
        monitor.record(&body)
        #expect(!isUnconfirmed(monitor, reporting: nil), "the client has not read it yet")
        monitor.acknowledge(10)
        let reports: [UInt64?] = [11, 12, nil]
        #expect(reports.map { isUnconfirmed(monitor, reporting: $0) } == [false, true, true])
    }

    @Test func `only a body's last byte is its terminator`() {
        var monitor = ResponseMonitor()
        monitor.recordHead(isTerminated: true)
        var output: [UInt8] = []
        let isComplete = ([[1], [2, 0], [3], [0], [0], []] as [[UInt8]]).map { part in
            var part = part
            monitor.record(&part)
            output += part
            return monitor.isComplete
        }
        #expect(output == [1, 2, 0, 3, 0] && isComplete == [false, true, false, true, true, true])
    }

    @Test(arguments: [403, 404, 408, 413, 421, 429, 502, 503, 504])
    func `a status alone is no refusal`(status: Int) throws {
        let no = try JSONValue(parsing: Array(#"{"applied":"no"}"#.utf8))
        let unknown = try JSONValue(parsing: Array(#"{"applied":"unknown"}"#.utf8))
        var response = Response(status: status)
        #expect(!response.isRefusal(withBody: nil) && response.isRefusal(withBody: no))
        response.setField("Parley-Node", "n1" as String)
        #expect(!response.isRefusal(withBody: unknown))
        #expect(response.accountsForEarlierAttempts == (status == 504))
    }
}

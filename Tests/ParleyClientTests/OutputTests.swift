import CLISupport
import Glibc
import JSON
import Platform
import Primitives
import Testing

@testable import Commands
@testable import ParleyClient

@Suite(.timeLimit(.minutes(1))) struct OutputTests {
    @Test func `all output is written to a slow reader of a non-blocking pipe`() throws {
        var ends: [Int32] = [0, 0]
        #expect(pipe(&ends) == 0)
        let (reading, writing) = (ends[0], ends[1])
        _ = fcntl(writing, F_SETFL, O_NONBLOCK)
        let bytes = (0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
        let writer = try startThread(named: "writer", owning: bytes) { bytes in
            try? Terminal.writeAll(bytes, to: writing)
            close(writing)
        }
        usleep(50_000)
        #expect(try Terminal.readAll(reading, limit: 2_000_000) == bytes)
        writer.join()
        close(reading)
    }

    @Test func `an output file gets its final name only when it is complete`() throws {
        let directory = "/tmp/parley-output-\(getpid())"
        try Files.createDirectory(directory)
        defer { rmdir(directory) }
        do {
            let output = try OutputFile(directory + "/left")
            try output.write([1, 2])
            #expect(try Files.list(directory) == ["left.part"])
        }
        #expect(try Files.list(directory).isEmpty)
        var output = try OutputFile(directory + "/whole")
        try output.write([1, 2])
        try output.finish()
        #expect(try Files.list(directory) == ["whole"])
        try Files.remove(directory + "/whole")
        let full = try OutputFile("/dev/full")
        #expect(throws: SystemError.self) { try full.write([1]) }
    }

    @Test func `a table cell stays on one line and formats durations readably`() throws {
        let item = try JSONValue(
            parsing: #"{"a":{"b":"x\ny"},"left_ms":3599000,"body_b64":"/w==","on":true,"no":[],"l":[1,"b"]}"#)
        let table = Table(noun: "thing", columns: [], booleanLabels: ("held", "free"))
        let cells = ["a.b", "left_ms", "body", "on", "no", "l", "missing", "on.deeper"].map {
            table.cell(item, $0)
        }
        #expect(cells == ["x\\ny", "59m59s", "\\xff", "held", "-", "1,b", "-", "-"])
        #expect(
            [0.25, 999, 59_999, 90_000_000].map(formatDuration) == ["0.3 ms", "999.0 ms", "59s", "1d1h"])
    }
}

@Suite(.timeLimit(.minutes(1))) struct ImportReportTests {
    private func store(_ reply: FakeReply, count: Int) throws -> ImportReport {
        let node = try FakeEndpoint(reply)
        defer { node.stop() }
        let endpoints = try Endpoint.list(node.url).get()
        var client = ClusterClient(endpoints: endpoints, timeout: .seconds(2), transport: CurlTransport())
        return try client.bulkImport(lines: [10], count: count, idempotencyKey: "k")
    }

    @Test func `an import reports the lines that failed`() throws {
        let body = """
            {"line":1,"revision":7}
            {"line":2,"error":"bad_json","detail":"no value"}
            {"lines":2,"applied":1,"failed":1,"revision":7}

            """
        let report = try store(.response(200, body: body), count: 2)
        #expect(report.applied == 1)
        #expect(report.failures.map(\.line) == [2] && report.failures.map(\.reason) == ["no value"])
    }

    @Test func `an import reports its failures even if no line was applied`() throws {
        let body = #"{"code":"invalid","errors":[{"field":"line 1","message":"bad"}]}"#
        let report = try store(.response(422, body: body), count: 2)
        #expect(report.applied == 0)
        #expect(report.failures.map(\.reason) == ["bad", "it can't be imported"])
    }
}

import HTTP
import Testing

@Suite struct HeadTests {
    @Test(arguments: HeadCases.lengths) func `Content-Length headers are parsed and validated`(row: Case) {
        row.check()
    }
    @Test(arguments: HeadCases.codings) func `Transfer-Encoding headers are parsed and validated`(row: Case) {
        row.check()
    }
    @Test(arguments: HeadCases.lines) func `header lines are parsed and validated`(row: Case) { row.check() }
    @Test(arguments: HeadCases.hosts) func `hosts`(row: Case) { row.check() }
    @Test(arguments: HeadCases.requestLines)
    func `request lines and connection options are parsed and validated`(row: Case) {
        row.check()
    }

    @Test func `headers are looked up case-insensitively, with whitespace trimmed from values`() {
        let text =
            """
            GET http://over:1/ HTTP/1.1\r\nHost: h\r\nIf-MATCH: \t\"42\" \r\nX-A: 1\r\nx-a: 2\r\nX-B: \
            \u{e9}\r\n\r\n
            """
        var connection = Connection(at: Exchange.context)
        connection.received(Array(text.utf8), at: Exchange.context)
        let request = connection.nextRequest()
        #expect(request?.fieldText("if-match") == "\"42\"")
        #expect(request?.fields(named: "x-a").map { String(decoding: $0, as: UTF8.self) } == ["1", "2"])
        #expect(request?.fieldText("x-b") == "\u{e9}")
        #expect(request?.field("x-c") == nil)
        #expect(request.map { String(decoding: $0.authority, as: UTF8.self) } == "over:1")
        #expect(request?.declaresBody == false)
    }

    @Test func `a request can be constructed without a connection`() {
        let request = Request(
            method: .put, target: "/kv/a?prev", fields: [("Host", "n1:7070"), ("If-Match", "*")], body: [1])
        #expect(Exchange.describe(request) == "put /kv/a?prev \u{1}")
        #expect(request.fieldText("if-match") == "*" && request.declaresBody)
        #expect(String(decoding: request.authority, as: UTF8.self) == "n1:7070")
    }
}

import Primitives
import Testing

@testable import Bench

@Suite struct BenchReportTests {
    private func cell(_ operations: Int...) -> Report.Cell {
        .measured(operations.map { Sample(operations: $0, elapsed: .seconds(2)) })
    }

    @Test func `a cell shows the median of its rounds, or why it has none`() {
        #expect(cell(9000, 10, 4000).text(.rate) == "2,000/s")
        #expect(cell(100, 300).text(.rate) == "100/s")
        #expect(cell(100).text(.cpu) == "n/a")
        #expect(Report.Cell.failed("status 503").text(.rate) == "failed")
    }

    @Test func `figures have at most three significant digits`() {
        #expect([0.914, 4.24, 9.96, 15_649].map(formatFigure) == ["0.91", "4.2", "10", "15,600"])
    }

    @Test func `a server's text cannot become markup`() {
        #expect(escapeMarkup("<a>|\n[b]") == "&#60;a&#62;&#124; &#91;b&#93;")
    }

    @Test func `a chunked body is kept up to the limit`() {
        var parser = ResponseParser()
        parser.bodyLimit = 3
        let head = "HTTP/1.1 200 OK\r\nServer: s\r\nTransfer-Encoding: chunked\r\n\r\n"
        for byte in (head + "2\r\nab\r\n2\r\ncd\r\n").utf8 { #expect(parser.feed([byte]) == .incomplete) }
        #expect(parser.body == Array("abc".utf8))
        #expect(parser.header("server") == "s")
    }
}

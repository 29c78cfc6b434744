import JSON
import Testing

@testable import ParleyClient

@Suite struct WatchCursorTests {
    private let endpoint = Endpoint("127.0.0.1:1")!

    private func json(_ text: String) throws -> JSONValue { try JSONValue(parsing: Array(text.utf8)) }

    @Test func `a cursor moves only past complete revisions`() throws {
        var cursor = WatchCursor(at: .now)
        #expect(cursor.query.isEmpty)
        cursor.connected(atRevision: 4)
        cursor.connected(atRevision: 9)
        cursor.advance(past: try json(#"{"revision":5,"events":[],"more":true}"#))
        cursor.advance(past: try json(#"{"bookmark":5,"position":"p"}"#), holdsChanges: true)
        #expect(cursor.position == .revision(5))
        let isComplete = cursor.advance(past: try json(#"{"revision":5,"events":[]}"#), holdsChanges: true)
        #expect(isComplete && cursor.query.first?.value == "6")
    }

    @Test func `lines are joined across chunks, and an error line throws`() throws {
        var decoder = LineDecoder()
        var body: [UInt8] = []
        var lines: [String] = []
        func feed(_ chunk: String) throws {
            body += chunk.utf8
            while let line = try decoder.next(in: &body, from: endpoint) {
                lines.append(String(decoding: line.bytes, as: UTF8.self))
            }
        }
        for chunk in ["[1]\n\n[", "2", "]\n[3]\n"] { try feed(chunk) }
        #expect(lines == ["[1]", "[2]", "[3]"] && body.isEmpty)
        let error = #expect(throws: ClientError.self) {
            try feed(#"{"error":{"status":18446744073709551615,"code":"c"}}"# + "\n")
        }
        #expect(error?.rejectionCode == "c")
    }
}

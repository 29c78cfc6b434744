import API
import HTTP
import Primitives
import Store
import Testing

@Suite struct KeyCommandTests {
    private func relayed(_ command: KeyCommand) throws -> KeyCommand {
        var writer = ByteWriter()
        command.encode(into: &writer)
        var reader = ByteReader(writer.take())
        defer { #expect(reader.isAtEnd) }
        return try KeyCommand(reading: &reader)
    }

    private func relayed(_ result: KeyResult) throws -> KeyResult {
        var writer = ByteWriter()
        result.encode(into: &writer)
        var reader = ByteReader(writer.take())
        defer { #expect(reader.isAtEnd) }
        return try KeyResult(reading: &reader)
    }

    private func parts(of response: Response) -> [String] {
        ["\(response.status)", String(decoding: response.fieldLines, as: UTF8.self), response.text]
    }

    @Test func `a relayed write gets the response of a local one`() throws {
        let writes: [(HTTP.Method, String, [String: String], String?)] = [
            (.put, "/kv/a%20b", ["Content-Type": "text/plain"], "1"),
            (.put, "/kv/a%20b?timeout=2s", ["Idempotency-Key": "k"], "2"),
            (.put, "/kv/a%20b?timeout=2s", ["Idempotency-Key": "k"], "2"),
            (.put, "/kv/a%20b", ["If-Match": "\"77\""], "3"), (.put, "/kv/a%20b?if_absent=true", [:], "4"),
            (.delete, "/kv/a%20b", [:], nil), (.delete, "/kv/a%20b?must_exist=true", [:], nil),
        ]
        var (local, remote) = (Fixture(), Fixture())
        var statuses: [Int] = []
        for (method, target, fields, body) in writes {
            let sent = try #require(api.keyCommand(of: request(method, target, fields, body: body)))
            let command = try relayed(sent)
            let outcome = remote.apply(command.operation, idempotencyKey: command.idempotencyKey)
            let response =
                try KeyResult(outcome, leader: nil).map {
                    api.render(try relayed($0), of: sent, id: remote.context.requestID)
                } ?? api.render(outcome, of: command, context: remote.context)
            #expect(command == sent)
            #expect(parts(of: response) == parts(of: try local.answer(method, target, fields, body: body)))
            statuses.append(response.status)
        }
        #expect(statuses == [201, 200, 200, 412, 412, 200, 404])
    }

    @Test(arguments: ["/kv/a", "/kv/a?meta=true"])
    func `a relayed read gets the response of a local one`(target: String) throws {
        var store = Fixture()
        _ = try store.answer(.put, "/kv/a", ["Content-Type": "text/plain"], body: "1")
        store.put("b", "2")
        var context = store.context
        context.consistency = .linearizable
        let plan = try read(target)
        guard case .response(let local) = api.render(read: plan, keyspace: store.keyspace, context: context)
        else { throw Unexpected(.read(plan)) }

        let command = try #require(api.keyCommand(of: request(.get, target)))
        let row = try #require(try store.keyspace.row(command.key, at: nil).get())
        let result = try relayed(KeyResult(row, at: store.keyspace.revision))
        #expect(parts(of: api.render(result, of: command, id: nil)) == parts(of: local))
    }

    @Test func `a request with any other option is no command`() {
        let requests: [HTTP.Request] = [
            request(.head, "/kv/a"), request(.get, "/kv/a?rev=1"), request(.get, "/kv/a?consistency=stale"),
            request(.get, "/kv/a", ["If-None-Match": "\"1\""]), request(.get, "/kv/a?explain=true"),
            request(.put, "/kv/a?ttl=5s", body: "1"), request(.put, "/kv/a?prev=true", body: "1"),
            request(.put, "/kv/a", ["Prefer": "return=minimal"], body: "1"), request(.put, "/kv/a"),
            request(.put, "/kv/a", body: String(repeating: "v", count: KeyCommand.maxValueBytes + 1)),
            request(.post, "/kv/a?op=incr"),
        ]
        #expect(requests.compactMap { api.keyCommand(of: $0) } == [])
    }
}

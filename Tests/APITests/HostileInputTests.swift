// Malicious requests. Whatever the response is, none of them may crash the process.

import API
import HTTP
import JSON
import Primitives
import Store
import Testing

@Suite struct `Hostile requests` {
    private static let pieces = [
        "/kv/a", "/kv", "/kv/", "/members/", "/inbox/", "?", "&", "=", "%", "%00", "%ff", "%2f", "cursor=",
        "limit=",
        "AQAAAA", "rev=", "18446744073709551615", "9999999999999999999999", "-", "wait=", "after=", "\"",
        "W/\"", ",",
        "*", "prefix=", "start=", "end=", "delimiter=", "history", "sort=value", "é", "\u{1}", " ",
        "timeout=", "ms",
        "consistency=stale", "max_lag=", "op=incr", "by=",
    ]

    @Test func `random malformed requests never crash the process`() {
        var random = SeededRandom(seed: 7)
        func word() -> String { Self.pieces[Int(random.next(below: UInt64(Self.pieces.count)))] }
        func text(_ maximum: UInt64) -> String {
            (0...random.next(below: maximum)).map { _ in word() }.joined()
        }
        var fixture = Fixture()
        for number in 0..<20 { fixture.put("a\(number)", "v") }
        for _ in 0..<20_000 {
            let method = HTTP.Method.allCases[Int(random.next(below: 9))]
            let target =
                ["/kv/a?", "/kv?", "/", "/raft/log?", "/messages/"][Int(random.next(below: 5))] + text(6)
            let fields = [
                "If-Match": text(4), "If-None-Match": text(4), "Prefer": text(3), "Accept": text(2),
            ]
            let plan = api.plan(
                for: request(method, target, random.next(below: 4) == 0 ? fields : [:], body: text(4)))
            switch plan {
            case .write(let plan): _ = fixture.apply(plan.operation(at: fixture.keyspace.revision))
            case .read(let plan):
                if case .response(let response) = api.render(
                    read: plan, keyspace: fixture.keyspace, context: fixture.context)
                {
                    #expect(response.status < 500)
                }
            case .response(let response): #expect(response.status != 500)
            case .importLines, .local, .transfer, .message, .messages, .messageRecord, .broadcast, .events,
                .transitions, .audit, .fault, .secret, .join, .restore, .deferred:
                break
            }
        }
    }

    @Test func `cursors with forged revisions and positions are handled safely`() throws {
        // A cursor is a version, a fingerprint, a revision and a position. Forge all but the fingerprint.
        var fixture = Fixture()
        for number in 0..<20 { fixture.put("a\(number)", "v") }
        let page = try #require(try fixture.get("/kv?limit=1"))
        let token = try #require(page.json["next"]?.string)
        let bytes = try #require(Base64.decode(token.utf8, .urlSafe))
        for revision in [UInt64(0), 1, 22, .max] {
            for index: [UInt8] in [[0, 0], [0, 1, 255], [1, 5], [2, 9], [3], [0, 200, 1]] {
                var writer = ByteWriter(continuing: Array(bytes[..<9]))
                writer.varint(revision)
                writer.raw(index)
                let target = "/kv?cursor=" + Base64.text(writer.bytes, .urlSafe)
                if immediate(.get, target)?.status == 400 { continue }
                let status = try #require(try fixture.get(target)).status
                #expect([200, 400, 410].contains(status))
            }
        }
    }
}

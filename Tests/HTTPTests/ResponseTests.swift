import HTTP
import Primitives
import Testing

@Suite struct ResponseTests {
    static func response(_ request: String = LifecycleTests.get, _ body: (inout TestConnection) -> Void) -> (
        String, TestConnection
    ) {
        var played = TestConnection()
        played.receive(request)
        #expect(played.connection.nextRequest() != nil)
        body(&played)
        return (played.sent(), played)
    }

    static func request(_ method: String, version: String = "1.1", lines: String = "") -> String {
        "\(method) /a HTTP/\(version)\r\nHost: h\r\n\(lines)\r\n"
    }

    static let start = "HTTP/1.1 200 OK\r\nServer: parley/test\r\nDate: Thu, 01 Jan 1970 00:00:00 GMT\r\n"

    @Test func `fields that are added together keep their order, and can be replaced`() {
        let (text, _) = Self.response { played in
            var response = Response(status: 200)
            response.addFields {
                $0.add("Cache-Control", "no-store")
                $0.add("Parley-Revision", 1)
                $0.add("ETag", 0, isQuoted: true)
            }
            response.setField("Parley-Revision", 2)
            played.connection.respond(response, at: played.context)
        }
        let fields = "Cache-Control: no-store\r\nETag: \"0\"\r\nParley-Revision: 2\r\n"
        #expect(text == Self.start + fields + "Content-Length: 0\r\n\r\n")
    }

    @Test func `a head has space for the longest status line and framing`() {
        let request = Self.request("GET", version: "1.0", lines: "Connection: keep-alive\r\n")
        let (text, _) = Self.response(request) { played in
            played.connection.beginStream(Response(status: 431), length: .max, at: played.context)
        }
        #expect(text.hasSuffix("Content-Length: \(Int.max)\r\nConnection: keep-alive\r\n\r\n"))
    }

    @Test func `a response has a status line, Server, Date, its headers and Content-Length`() {
        let (text, _) = Self.response { played in
            var response = Response(status: 200, contentType: "text/plain", body: Array("ok\n".utf8))
            response.setField("ETag", "\"42\"")
            response.setField("Parley-Revision", UInt64.max)
            played.connection.respond(response, at: played.context)
        }
        #expect(
            text == Self.start + "Content-Type: text/plain\r\nETag: \"42\"\r\n"
                + "Parley-Revision: 18446744073709551615\r\nContent-Length: 3\r\n\r\nok\n")
    }

    @Test func `the Date header follows the wall clock`() {
        var context = Exchange.context
        context.advance(to: Instant(nanoseconds: 1), wallTime: WallTime(milliseconds: 1_000))
        var connection = Connection(at: context)
        connection.received(Array(LifecycleTests.get.utf8), at: context)
        _ = connection.nextRequest()
        connection.respond(Response(status: 200), at: context)
        #expect(
            String(decoding: connection.output, as: UTF8.self).contains(
                "Date: Thu, 01 Jan 1970 00:00:01 GMT\r\n"))
    }

    @Test func `H68: HEAD, 204 and 304 have no body and leave the connection usable`() {
        let (head, first) = Self.response(Self.request("HEAD")) { $0.respond(200, "hello") }
        #expect(head == Self.start + "Content-Length: 5\r\n\r\n")
        for status in [204, 304] {
            let (text, played) = Self.response { $0.respond(status, "hello") }
            #expect(!text.contains("Content-Length") && text.hasSuffix("GMT\r\n\r\n"))
            #expect(!played.connection.wantsShutdown)
        }
        var again = first
        again.receive(LifecycleTests.get)
        #expect(again.connection.nextRequest() != nil)
    }

    @Test func `a response can close the connection, and HTTP/1.0 gets a Connection header`() {
        let (closing, played) = Self.response { played in
            var response = Response(status: 200)
            response.closes = true
            played.connection.respond(response, at: played.context)
        }
        #expect(
            closing.hasSuffix("Content-Length: 0\r\nConnection: close\r\n\r\n")
                && played.connection.wantsShutdown)
        let (old, _) = Self.response(Self.request("GET", version: "1.0")) { $0.respond() }
        #expect(old.contains("HTTP/1.1 200 OK") && old.contains("\r\nConnection: close\r\n"))
        let keeping = Self.request("GET", version: "1.0", lines: "Connection: Keep-Alive\r\n")
        let (retained, open) = Self.response(keeping) { $0.respond() }
        #expect(retained.contains("\r\nConnection: keep-alive\r\n") && !open.connection.wantsShutdown)
    }

    @Test func `a status with no reason phrase still produces a valid status line`() {
        let (text, _) = Self.response { $0.respond(299) }
        #expect(text.hasPrefix("HTTP/1.1 299 \r\nServer"))
    }

    @Test func `H80: control characters in a header value are escaped`() {
        var response = Response(status: 200)
        response.setField("Location", "/kv/a\r\nSet-Cookie: x=1\0\u{7f}\t\u{e9}")
        #expect(response.fieldText("location") == "/kv/a%0D%0ASet-Cookie: x=1%00%7F\t\u{e9}")
        let (text, _) = Self.response { $0.connection.respond(response, at: $0.context) }
        #expect(!text.contains("\r\nSet-Cookie"))
    }

    @Test func `setField replaces a header, and addField appends one`() {
        var response = Response(status: 200, contentType: "text/plain", body: [])
        response.setField("content-type", "application/json")
        response.addField("Link", "<a>")
        response.addField("Link", "<b>")
        response.setField("ETag", 1)
        response.setField("ETag", 2)
        let (text, _) = Self.response { $0.connection.respond(response, at: $0.context) }
        #expect(
            text.contains(
                "GMT\r\ncontent-type: application/json\r\nLink: <a>\r\nLink: <b>\r\nETag: 2\r\nContent-Length"
            ))
    }

    @Test func `a protocol error is a problem response that reports nothing was applied`() {
        let exchange = Exchange("GET / HTTP/1.1\r\n\r\n")
        #expect(
            exchange.output
                == "HTTP/1.1 400 Bad Request\r\nServer: parley/test\r\nDate: Thu, 01 Jan 1970 00:00:00 "
                + "GMT\r\nContent-Type: application/problem+json\r\nCache-Control: "
                + "no-store\r\nX-Content-Type-Options: nosniff\r\nContent-Length: 155\r\nConnection: "
                + "close\r\n\r\n"
                + #"{"type":"/problems/bad_request","code":"bad_request","title":"Bad request","status":400,"#
                + #""detail":"the Host header is missing","applied":"no","retry":"no"}"# + "\n")
    }

    // MARK: Streams

    @Test func `a stream is chunked, and the connection stays open afterwards`() {
        let (text, played) = Self.response { played in
            played.connection.beginStream(Response(status: 200, body: Array("a\n".utf8)), at: played.context)
            #expect(played.connection.isStreaming)
            #expect(
                played.connection.writeStream(
                    Array(String(repeating: "b", count: 26).utf8), at: played.context) == true)
            #expect(played.connection.writeStream([], at: played.context) == true)
            played.connection.endStream(Array("c".utf8), at: played.context)
        }
        #expect(
            text == Self.start + "Transfer-Encoding: chunked\r\n\r\n2\r\na\n\r\n1a\r\n"
                + String(repeating: "b", count: 26) + "\r\n1\r\nc\r\n0\r\n\r\n")
        #expect(!played.connection.wantsShutdown && !played.connection.isStreaming)
    }

    @Test func `a stream to an HTTP/1.0 client ends by closing the connection`() {
        let request = Self.request("GET", version: "1.0", lines: "Connection: keep-alive\r\n")
        let (text, played) = Self.response(request) { played in
            played.connection.beginStream(Response(status: 200), at: played.context)
            _ = played.connection.writeStream(Array("abc".utf8), at: played.context)
            played.connection.endStream(at: played.context)
        }
        #expect(text == Self.start + "Connection: close\r\n\r\nabc")
        #expect(played.connection.wantsShutdown)
    }

    @Test func `a fixed-length stream sends Content-Length and closes if it ends short`() {
        for (count, closes) in [(5, false), (3, true)] {
            let (text, played) = Self.response { played in
                played.connection.beginStream(Response(status: 206), length: 5, at: played.context)
                _ = played.connection.writeStream(Array("hello".utf8.prefix(count)), at: played.context)
                played.connection.endStream(at: played.context)
            }
            #expect(
                text.hasPrefix("HTTP/1.1 206 Partial Content\r\n")
                    && text.contains("\r\nContent-Length: 5\r\n\r\nhel"))
            #expect(played.connection.wantsShutdown == closes)
        }
    }

    @Test func `a streamed response to HEAD has headers only`() {
        let (text, played) = Self.response(Self.request("HEAD")) { played in
            played.connection.beginStream(Response(status: 200), at: played.context)
            #expect(played.connection.writeStream(Array("abc".utf8), at: played.context) == true)
            played.connection.endStream(at: played.context)
        }
        #expect(text == Self.start + "Transfer-Encoding: chunked\r\n\r\n" && !played.connection.wantsShutdown)
    }

    @Test func `a full stream rejects writes but still accepts its final chunk`() {
        let (text, _) = Self.response { played in
            played.connection.beginStream(Response(status: 200), at: played.context)
            let piece = [UInt8](repeating: 120, count: 64 * 1024)
            var taken = 0
            while played.connection.writeStream(piece, at: played.context) { taken += 1 }
            #expect(taken == 3)
            played.connection.endStream(Array("{\"error\":{}}\n".utf8), at: played.context)
        }
        #expect(text.hasSuffix("{\"error\":{}}\n\r\n0\r\n\r\n"))
    }

    @Test func `a write larger than the buffer is accepted when the buffer is empty`() {
        var played = TestConnection()
        played.receive(LifecycleTests.get)
        _ = played.connection.nextRequest()
        played.connection.beginStream(Response(status: 200), at: played.context)
        _ = played.sent()
        #expect(
            played.connection.writeStream([UInt8](repeating: 0, count: 1 << 20), at: played.context) == true)
        #expect(played.connection.writeStream([1], at: played.context) == false)
    }

    @Test func `a stream's pending output stays within the buffer limit`() {
        var played = TestConnection()
        played.receive(LifecycleTests.get)
        _ = played.connection.nextRequest()
        played.connection.beginStream(Response(status: 200), at: played.context)
        for _ in 0..<200 {
            while played.connection.writeStream([UInt8](repeating: 0, count: 30_000), at: played.context) {}
            #expect(played.connection.outputCount <= 257 * 1024)
            played.connection.wrote(100_000, at: played.context)
        }
    }
}

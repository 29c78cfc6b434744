import HTTP
import Primitives
import Testing

/// A connection whose clock the test controls.
struct TestConnection {
    var context = TickContext(now: .zero, wallTime: WallTime(milliseconds: 0), server: "parley/test")
    var connection: Connection

    init(limits: Limits = Limits(), admission: Connection.Admission? = nil) {
        connection = Connection(limits: limits, at: context, admission: admission)
    }

    mutating func receive(_ text: String) { connection.received(Array(text.utf8), at: context) }

    mutating func respond(_ status: Int = 200, _ body: String = "ok\n") {
        connection.respond(Response(status: status, body: Array(body.utf8)), at: context)
    }

    /// Checks the expected deadline, advances to it and fires the timeout.
    mutating func expire(after seconds: Int) {
        let due = context.now + .seconds(seconds)
        #expect(connection.deadline == due)
        context.advance(to: Instant(nanoseconds: due.nanoseconds - 1), wallTime: WallTime(milliseconds: 0))
        let before = connection.shouldClose
        connection.expire(at: context)
        #expect(connection.shouldClose == before)
        context.advance(to: due, wallTime: WallTime(milliseconds: 0))
        connection.expire(at: context)
    }

    mutating func wait(_ seconds: Int) { wait(milliseconds: seconds * 1000) }

    mutating func wait(milliseconds: Int) {
        context.advance(to: context.now + .milliseconds(milliseconds), wallTime: WallTime(milliseconds: 0))
    }

    /// Drains and returns the pending output.
    mutating func sent() -> String {
        let text = String(decoding: connection.output, as: UTF8.self)
        connection.wrote(connection.outputCount, at: context)
        return text
    }
}

@Suite struct LifecycleTests {
    static let get = "GET /a HTTP/1.1\r\nHost: h\r\n\r\n"
    static let put = "PUT /a HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n"

    // MARK: Expect

    @Test func `H55, H57: 100 Continue is sent immediately and only once`() {
        var played = TestConnection()
        played.receive(Self.put + "Expect: 100-Continue\r\n\r\n")
        #expect(played.sent() == "HTTP/1.1 100 Continue\r\n\r\n")
        played.receive("hello")
        #expect(played.connection.nextRequest()?.body == Array("hello".utf8))
        played.respond()
        #expect(played.sent().hasPrefix("HTTP/1.1 200 OK\r\n"))
        played.receive("PUT /a HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\nExpect: 100-continue\r\n\r\n")
        #expect(played.sent() == "")
        #expect(played.connection.nextRequest() != nil)
    }

    @Test func `H56: a rejected request gets its error instead of 100 Continue`() {
        var large = TestConnection()
        large.receive(
            "PUT /a HTTP/1.1\r\nHost: h\r\nContent-Length: 99999999\r\nExpect: 100-continue\r\n\r\n")
        let response = large.sent()
        #expect(
            response.hasPrefix("HTTP/1.1 413 Content Too Large\r\n") && !response.contains("100 Continue"))
        #expect(large.connection.wantsShutdown)
        var refused = TestConnection(admission: {
            $0.field("authorization") == nil ? Response(status: 401) : nil
        })
        refused.receive(Self.put + "Expect: 100-continue\r\n\r\n")
        #expect(refused.sent().hasPrefix("HTTP/1.1 401 Unauthorized\r\n"))
        #expect(refused.connection.wantsShutdown && refused.connection.nextRequest() == nil)
        var admitted = TestConnection(admission: {
            $0.field("authorization") == nil ? Response(status: 401) : nil
        })
        admitted.receive(Self.put + "Authorization: x\r\nExpect: 100-continue\r\n\r\nhello")
        #expect(admitted.sent() == "HTTP/1.1 100 Continue\r\n\r\n")
        #expect(admitted.connection.nextRequest() != nil)
    }

    // MARK: Close by the client

    @Test(arguments: [
        "", "GET /a HT", put + "\r\nhel",
        "PUT /a HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
        "\r\n",
    ])
    func `H8, H26: an incomplete request has no effect and gets no response`(text: String) {
        let exchange = Exchange(text, ending: true)
        #expect(exchange.requests == [] && exchange.output == "" && exchange.isEnded)
    }

    @Test func `H59: a half-closed client gets all its responses, including pipelined ones`() {
        var played = TestConnection()
        played.receive(Self.get + Self.get + "GET /half")
        #expect(played.connection.nextRequest() != nil)
        played.connection.receivedEnd(at: played.context)
        #expect(!played.connection.wantsRead && !played.connection.shouldClose)
        played.respond()
        #expect(played.connection.nextRequest() != nil)
        #expect(!played.connection.shouldClose)
        played.respond()
        #expect(!played.connection.shouldClose)
        #expect(played.sent().components(of: "HTTP/1.1 200").count == 2)
        #expect(played.connection.shouldClose && !played.connection.wantsShutdown)
    }

    @Test func `H60: a half-close ends an open-ended stream`() {
        var played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        played.connection.beginStream(Response(status: 200), at: played.context)
        played.connection.receivedEnd(at: played.context)
        #expect(played.connection.shouldClose && played.connection.peerHasEnded)
        #expect(played.connection.writeStream([1], at: played.context) == false)
        played.connection.endStream(at: played.context)
    }

    @Test(arguments: [true, false]) func `a half-closed client gets all of a long response`(hasLength: Bool) {
        var played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        played.connection.beginStream(
            Response(status: 200), length: hasLength ? 1 : nil, isFinite: !hasLength, at: played.context)
        played.connection.receivedEnd(at: played.context)
        #expect(played.connection.writeStream([42], at: played.context) == true)
        played.connection.endStream(at: played.context)
        #expect(played.connection.output.contains(42) && !played.connection.shouldClose)
        played.connection.wrote(played.connection.outputCount, at: played.context)
        #expect(played.connection.shouldClose)
    }

    // MARK: Pipelining

    @Test func `H61: a thousand pipelined requests are answered in order, one at a time`() {
        var played = TestConnection()
        var text = ""
        for number in 0..<1000 { text += "GET /\(number) HTTP/1.1\r\nHost: h\r\n\r\n" }
        played.receive(text)
        var paths: [String] = []
        while let request = played.connection.nextRequest() {
            #expect(played.connection.nextRequest() == nil)
            paths.append(String(decoding: request.path, as: UTF8.self))
            played.respond(200, paths.last ?? "")
        }
        #expect(paths == (0..<1000).map { "/\($0)" })
        let bodies = played.sent().components(of: "\r\n\r\n").map { $0.prefix { $0 != "H" } }
        #expect(bodies.map(String.init) == paths)
    }

    @Test func `input buffered behind an in-flight request is limited to 64 KiB`() {
        var played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        var received = 0
        while played.connection.wantsRead, received < 1 << 20 {
            played.receive(String(repeating: "x", count: 4096))
            received += 4096
        }
        #expect(received == 64 * 1024)
    }

    @Test func `the next request is held back while too much output is buffered`() {
        var played = TestConnection()
        played.receive(Self.get + Self.get)
        _ = played.connection.nextRequest()
        played.respond(200, String(repeating: "x", count: 300 * 1024))
        #expect(played.connection.nextRequest() == nil)
        played.connection.wrote(60 * 1024, at: played.context)
        #expect(played.connection.nextRequest() != nil)
    }

    // MARK: Deadlines

    @Test func `H64: a silent client is disconnected without a response`() {
        var played = TestConnection()
        played.expire(after: 10)
        #expect(played.connection.shouldClose && played.sent() == "")
    }

    @Test func `H63: incomplete headers get 408 ten seconds after the request began`() {
        var played = TestConnection()
        played.receive("GET /a HT")
        played.wait(9)
        played.receive("TP")
        played.expire(after: 1)
        #expect(played.sent().hasPrefix("HTTP/1.1 408 Request Timeout\r\n"))
        #expect(played.connection.wantsShutdown)
    }

    @Test func `the idle timeout is 75 seconds, and the header timeout is 10 seconds`() {
        var played = TestConnection()
        played.receive(Self.get)
        #expect(played.connection.nextRequest() != nil)
        #expect(played.connection.deadline == .never)
        played.wait(100)
        played.respond()
        _ = played.sent()
        played.wait(74)
        played.receive("GET")
        played.expire(after: 10)
        #expect(played.sent().hasPrefix("HTTP/1.1 408"))
        played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        played.respond()
        _ = played.sent()
        played.expire(after: 75)
        #expect(played.connection.shouldClose && played.sent() == "")
    }

    @Test func `H9: a stalled body gets 408 after 30 seconds`() {
        var played = TestConnection()
        played.receive(Self.put + "\r\nhel")
        played.expire(after: 30)
        #expect(played.sent().hasPrefix("HTTP/1.1 408"))
    }

    @Test func `a body that trickles in too slowly gets 408`() {
        var played = TestConnection()
        played.receive("PUT /a HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000\r\n\r\n")
        var seconds = 0
        while seconds < 1000, !played.connection.wantsShutdown {
            played.wait(10)
            seconds += 10
            played.receive("x")
            played.connection.expire(at: played.context)
            if seconds >= 40 { _ = played.sent() }
        }
        #expect(seconds == 40)
    }

    @Test func `H62: a client is dropped only when it stops reading for the write timeout`() {
        var played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        played.respond(200, String(repeating: "x", count: 1000))
        played.wait(9)
        played.connection.wrote(1, at: played.context)
        played.expire(after: 10)
        #expect(played.connection.shouldClose && played.connection.outputCount == 0)
    }

    @Test func `a client that reads a long response slowly is not treated as idle`() {
        var played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        played.respond(200, String(repeating: "x", count: 1000))
        for _ in 0..<100 {
            played.wait(5)
            played.connection.expire(at: played.context)
            played.connection.wrote(1, at: played.context)
        }
        #expect(!played.connection.shouldClose)
    }

    // MARK: Close by the server

    @Test func `H89: after a rejection, reading stops and the close lingers for 16 MiB or 1 second`() {
        for byTime in [true, false] {
            var played = TestConnection()
            played.receive("PUT /a HTTP/1.1\r\nHost: h\r\nContent-Length: 99999999\r\n\r\nxxxx")
            #expect(!played.connection.wantsRead && !played.connection.wantsShutdown)
            _ = played.sent()
            #expect(played.connection.wantsShutdown && !played.connection.shouldClose)
            played.connection.didShutdown(at: played.context)
            #expect(played.connection.wantsRead && !played.connection.wantsShutdown)
            for _ in 0..<16 { played.receive(String(repeating: "x", count: 1 << 20 - 1)) }
            played.receive(String(repeating: "x", count: 15))
            #expect(!played.connection.shouldClose)
            if byTime { played.expire(after: 1) } else { played.receive("x") }
            #expect(played.connection.shouldClose)
        }
    }

    @Test func `a lingering connection closes when the client does`() {
        var played = TestConnection()
        played.receive("GET /a HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
        _ = played.connection.nextRequest()
        played.respond()
        _ = played.sent()
        played.connection.didShutdown(at: played.context)
        played.connection.receivedEnd(at: played.context)
        #expect(played.connection.shouldClose)
    }

    @Test func `draining closes idle connections and lets in-flight requests finish`() {
        var idle = TestConnection()
        idle.wait(1)
        idle.connection.drain(at: idle.context)
        #expect(idle.connection.wantsShutdown)
        var busy = TestConnection()
        busy.receive(Self.get + Self.get)
        _ = busy.connection.nextRequest()
        busy.connection.drain(at: busy.context)
        #expect(!busy.connection.wantsShutdown)
        busy.respond()
        #expect(busy.connection.nextRequest() == nil)
        #expect(busy.sent().contains("\r\nConnection: close\r\n"))
        #expect(busy.connection.wantsShutdown)
    }

    @Test(arguments: [true, false])
    func `a draining connection still serves a request that was already in transit`(isFirst: Bool) {
        func begun() -> TestConnection {
            var played = TestConnection()
            if !isFirst {
                played.receive(Self.get)
                _ = played.connection.nextRequest()
                played.respond()
                _ = played.sent()
            }
            played.wait(milliseconds: 300)
            played.connection.drain(at: played.context)
            #expect(!played.connection.wantsShutdown)
            return played
        }
        var asking = begun()
        asking.receive(Self.get)
        #expect(asking.connection.nextRequest() != nil)
        asking.respond()
        #expect(asking.sent().contains("\r\nConnection: close\r\n"))
        #expect(asking.connection.wantsShutdown)
        var silent = begun()
        #expect(silent.connection.deadline == silent.context.now + .milliseconds(200))
        silent.wait(milliseconds: 200)
        silent.connection.expire(at: silent.context)
        #expect(silent.connection.wantsShutdown && !silent.connection.shouldClose)
    }

    @Test func `H65: an abandoned connection ignores further requests and responses`() {
        var played = TestConnection()
        played.receive(Self.get)
        _ = played.connection.nextRequest()
        played.connection.abandon()
        played.respond()
        played.receive(Self.get)
        #expect(
            played.connection.shouldClose && played.connection.outputCount == 0
                && !played.connection.wantsRead)
        #expect(played.connection.nextRequest() == nil && played.connection.deadline == .never)
    }
}

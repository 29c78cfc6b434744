import Curl
import Glibc
import Platform
import Primitives
import Testing

@Suite(.serialized, .timeLimit(.minutes(1))) struct ClientTests {
    private func text(_ response: CurlResponse) -> String { String(decoding: response.body, as: UTF8.self) }

    @Test func `methods, headers and bodies reach the server unchanged`() throws {
        let server = try EchoServer()
        var client = HTTPClient()
        for method in ["GET", "DELETE", "POST", "PUT", "PATCH", "GET"] {
            var call = CurlRequest(method, "\(server.url)/describe?q=\(method)")
            call.headers = [("X-Test", "a b"), ("X-Empty", "")]
            let response = try client.perform(call)
            #expect(response.status == 200)
            #expect(text(response) == "\(method) q=\(method) 1.1 expect=- content-type=- x-test=a b x-empty=")
        }
        var typed = CurlRequest("POST", "\(server.url)/describe", body: [1])
        #expect(text(try client.perform(typed)).contains(" content-type=- "))
        typed.headers = [("Content-Type", "text/plain")]
        #expect(text(try client.perform(typed)).contains(" content-type=text/plain "))
        let head = try client.perform(CurlRequest("HEAD", "\(server.url)/describe"))
        #expect(head.status == 200 && head.body.isEmpty)
        #expect(try client.perform(CurlRequest("GET", "\(server.url)/x")).body.isEmpty)
        for size in [0, 1, 5000, 1_500_000] {
            let body = [UInt8](repeating: 65, count: size)
            let call = CurlRequest("PUT", "\(server.url)/x", body: body)
            #expect(try client.perform(call).body == body)
        }
        #expect(server.accepted.now == 1, "one connection serves them all")
    }

    @Test func `response headers are looked up case-insensitively and keep their order`() throws {
        let server = try EchoServer()
        var client = HTTPClient()
        let response = try client.perform(CurlRequest("GET", "\(server.url)/describe"))
        #expect(response.field("x-one") == "first")
        #expect(response.headers.filter { $0.name == "X-One" }.map(\.value) == ["first", "second"])
        #expect(response.field("none") == nil)
    }

    @Test func `redirects are not followed`() throws {
        let server = try EchoServer()
        var client = HTTPClient()
        let call = CurlRequest("POST", "\(server.url)/moved", body: [1])
        let response = try client.perform(call)
        #expect(response.status == 307)
        #expect(response.field("location") == "/describe")
    }

    @Test func `the environment's proxy is ignored`() async {
        await #expect(processExitsWith: .success) {
            setenv("http_proxy", "http://127.0.0.1:1", 1)
            setenv("ALL_PROXY", "http://127.0.0.1:1", 1)
            let server = try EchoServer()
            var client = HTTPClient()
            guard try client.perform(CurlRequest("GET", "\(server.url)/x")).status == 200 else { exit(2) }
        }
    }

    @Test func `a response over the size limit is rejected`() throws {
        let server = try EchoServer()
        var client = HTTPClient()
        var call = CurlRequest("GET", "\(server.url)/big")
        call.responseLimit = 999_999
        let error = #expect(throws: CurlError.self) { _ = try client.perform(call) }
        #expect(error?.kind == .responseTooLarge)
        #expect(error?.reason == "the response is larger than 999999 bytes")
        call.responseLimit = 1_000_000
        #expect(try client.perform(call).body.count == 1_000_000)
    }

    @Test func `an error reports its kind and whether the request may have reached the server`() throws {
        let server = try EchoServer()
        var client = HTTPClient()
        var call = CurlRequest("GET", "\(server.url)/never")
        call.timeout = .milliseconds(50)
        let late = #expect(throws: CurlError.self) { _ = try client.perform(call) }
        #expect(late?.kind == .timedOut)
        #expect(late?.reached == true)
        server.stop()
        let refused = #expect(throws: CurlError.self) {
            _ = try client.perform(CurlRequest("GET", "\(server.url)/x"))
        }
        #expect(refused?.kind == .cannotConnect)
        #expect(refused?.reached == false)
        #expect(refused?.reason.contains("port \(server.port)") == true)
        let unknown = #expect(throws: CurlError.self) {
            _ = try client.perform(CurlRequest("GET", "http://no-such-host.invalid/"))
        }
        #expect(unknown?.kind == .cannotResolve)
    }

    @Test(arguments: [
        CurlRequest("GET", "file:///etc/passwd"), CurlRequest("GET", "ftp://127.0.0.1/"),
        CurlRequest("GET", ""),
        CurlRequest("GET", "http://127.0.0.1:1/" + String(repeating: "a", count: 70_000)),
        CurlRequest("G T", "http://127.0.0.1:1/"), CurlRequest("GET", "http://127.0.0.1:1/\r\nX: y"),
    ])
    func `an invalid HTTP request is rejected before it is sent`(call: CurlRequest) {
        var client = HTTPClient()
        let error = #expect(throws: CurlError.self) { _ = try client.perform(call) }
        #expect(error?.kind == .badRequest)
        #expect(error?.reached == false)
    }

    @Test(arguments: [("X", "a\r\nY: b"), ("X: y", "z"), ("", "z"), ("X\n", "z"), ("X;", "z")])
    func `a header cannot smuggle another`(name: String, value: String) {
        var client = HTTPClient()
        var call = CurlRequest("GET", "http://127.0.0.1:1/")
        call.headers = [(name, value)]
        let error = #expect(throws: CurlError.self) { _ = try client.perform(call) }
        #expect(error?.kind == .badRequest)
    }

    @Test func `a response body can be streamed and cancelled midway`() throws {
        let server = try EchoServer()
        var client = HTTPClient()
        var seen = ""
        let response = try client.perform(CurlRequest("GET", "\(server.url)/stream")) { status, piece in
            seen += "\(status):" + String(decoding: piece, as: UTF8.self)
            return true
        }
        #expect(response.status == 200 && response.body.isEmpty)
        #expect(seen.hasSuffix("piece 4\n") && seen.hasPrefix("200:piece 0\n"))
        let error = #expect(throws: CurlError.self) {
            _ = try client.perform(CurlRequest("GET", "\(server.url)/big")) { _, _ in false }
        }
        #expect(error?.kind == .cancelled)
        #expect(text(try client.perform(CurlRequest("GET", "\(server.url)/describe"))).hasPrefix("GET "))
    }

    @Test(arguments: [("PUT", false), ("POST", false), ("DELETE", false), ("GET", true)])
    func `a write that may have been applied is not resent on a new connection`(
        method: String, isRepeated: Bool
    ) throws {
        let peer = try ScriptedPeer { listener in
            // The first connection serves one request and closes after reading the second. Then the peer
            // waits for another connection.
            guard let first = nextConnection(listener) else { return }
            _ = readUntil("\r\n\r\n", first)
            sendText("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", first)
            _ = readUntil("\r\n\r\n", first)
            first.finishSending()
            _ = readUntil("never", first)
            guard let second = nextConnection(listener) else { return }
            let received = readUntil("\r\n\r\n", second)
            guard isRepeated else { return #expect(received == "|end") }
            sendText("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nagain", second)
        }
        var client = HTTPClient()
        #expect(try client.perform(CurlRequest("GET", "\(peer.url)/first")).status == 200)
        let call = CurlRequest(method, "\(peer.url)/second", body: method == "GET" ? nil : [])
        if isRepeated {
            #expect(text(try client.perform(call)) == "again")
        } else {
            let error = #expect(throws: CurlError.self) { _ = try client.perform(call) }
            #expect(error?.reason == "the connection closed without a response")
            #expect(error?.reached == true)
        }
        peer.join()
    }

    @Test func `a write whose server dies is reported as unanswered, not as unreachable`() throws {
        let listener = try TCPListener(on: "127.0.0.1:0")
        let url = "http://\(listener.address)"
        let peer = try startThread(named: "script", owning: listener) { listener in
            guard let socket = nextConnection(listener) else { return }
            // Close the listener first, so that libcurl's attempt to reconnect is refused.
            _ = consume listener
            _ = readUntil("\r\n\r\n", socket)
            sendText("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", socket)
            _ = readUntil("\r\n\r\n", socket)
        }
        var client = HTTPClient()
        #expect(try client.perform(CurlRequest("GET", "\(url)/first")).status == 200)
        let error = #expect(throws: CurlError.self) {
            _ = try client.perform(CurlRequest("DELETE", "\(url)/second"))
        }
        #expect(error?.reason == "the connection closed without a response")
        #expect(error?.kind == .failed)
        #expect(error?.reached == true)
        peer.join()
    }
}

package import CLISupport
import Curl
package import JSON
import Platform
package import Primitives
import Security

/// A connection to one node, for the requests that precede a login or a membership.
package struct NodeConnection {
    private static let maxResponseBytes: Int = 256 << 10

    package let url: String
    /// The node's CAs in PEM; empty unless they were fetched.
    package private(set) var authorities: [UInt8] = []
    private let files: ClientFiles

    /// Connects with the TLS settings of the process.
    package init(_ url: String) {
        self.url = url
        files = .ofProcess
    }

    /// Verifies that a node has a certificate from a pinned CA or from a successor, and fetches its CAs.
    package init(_ url: String, pinned: [String]) throws(CommandFailure) {
        guard url.hasPrefix("https://") else {
            throw .usage("\(url) can't be verified without TLS: use https")
        }
        self.url = url
        var unverified: HTTPClient = HTTPClient()
        unverified.acceptAnyServer()
        let offered: [UInt8] = try Self.authorities(at: url, query: "?history", &unverified)
        let anchors: [UInt8] = try withTLSErrors { () throws(TLSError) in
            try AuthorityChain.anchors(in: offered, pinned: pinned)
        }
        guard !anchors.isEmpty else {
            throw CommandFailure(
                .failure,
                "\(url) does not have the CA \(pinned.joined(separator: " or ")): it belongs to another "
                    + "cluster, or has another secret")
        }
        let outbound: OutboundTLS = try withTLSErrors { () throws(TLSError) in
            try OutboundTLS(trusting: anchors)
        }
        var files: ClientFiles = ClientFiles()
        files.hooks = TLSHooks(
            hasAuthorities: true, hasIdentity: false, configure: { outbound.configure($0) },
            recheck: { outbound.recheck($0) })
        self.files = files
        // Anyone can offer the pinned certificate beside others, so only a verified response counts.
        var client: HTTPClient = HTTPClient(files: files)
        authorities = try Self.authorities(at: url, query: "", &client)
    }

    /// Runs `attempt` for each URL until one succeeds, and starts over while a node is unavailable.
    package static func first<Result>(
        of urls: [String], within timeout: Instant.TimeAmount, onWait: (String) -> Void = { _ in },
        _ attempt: (String) throws(CommandFailure) -> Result
    ) throws(CommandFailure) -> Result {
        let deadline: Instant = Clock.now() + timeout
        var pause: Instant.TimeAmount = .milliseconds(100)
        var hasWaited: Bool = false
        while true {
            var failures: [CommandFailure] = []
            for url in urls {
                do throws(CommandFailure) { return try attempt(url) } catch { failures.append(error) }
            }
            if let lasting = failures.first(where: { $0.code != .unavailable }) { throw lasting }
            let reasons: String = failures.map(\.message).joined(separator: "; ")
            guard Clock.now() + pause < deadline else { throw CommandFailure(.unavailable, reasons) }
            if !exchange(&hasWaited, with: true) { onWait(reasons) }
            CurrentThread.sleep(for: pause)
            pause = min(pause * 2, .seconds(1))
        }
    }

    /// Posts JSON, and returns any response that comes from a node and is not a temporary error.
    package func post(_ path: String, _ body: [UInt8], token: String? = nil) throws(CommandFailure)
        -> (status: Int, json: JSONValue)
    {
        var request: CurlRequest = CurlRequest("POST", url + path, body: body)
        request.headers = [("Content-Type", "application/json")]
        if let token { request.headers.append(("Authorization", "Bearer \(token)")) }
        var client: HTTPClient = HTTPClient(files: files)
        let response: CurlResponse = try Self.send(request, to: url, &client)
        guard let json = try? JSONValue(parsing: response.body) else {
            throw CommandFailure(.failure, Self.describe(response, of: url))
        }
        return (response.status, json)
    }

    /// Describes an error response, which may come from anyone.
    package static func describe(_ status: Int, _ json: JSONValue?, of url: String) -> String {
        let detail: String? = json?["detail"]?.string.map { Terminal.printable(Array($0.utf8.prefix(500))) }
        return "\(url): \(detail ?? "status \(status)")"
    }

    private static func describe(_ response: CurlResponse, of url: String) -> String {
        describe(response.status, try? JSONValue(parsing: response.body), of: url)
    }

    private static func authorities(at url: String, query: String, _ client: inout HTTPClient)
        throws(CommandFailure) -> [UInt8]
    {
        let response: CurlResponse = try send(CurlRequest("GET", url + "/ca" + query), to: url, &client)
        guard response.status == 200 else { throw CommandFailure(.failure, describe(response, of: url)) }
        return response.body
    }

    private static func send(_ request: CurlRequest, to url: String, _ client: inout HTTPClient)
        throws(CommandFailure) -> CurlResponse
    {
        var request: CurlRequest = request
        (request.timeout, request.responseLimit) = (.seconds(12), maxResponseBytes)
        let response: CurlResponse
        do throws(CurlError) {
            response = try client.perform(request)
        } catch {
            throw CommandFailure(error.isCertificateProblem ? .failure : .unavailable, "\(url): \(error)")
        }
        guard response.status < 500, response.status != 429 else {
            throw CommandFailure(.unavailable, describe(response, of: url))
        }
        return response
    }
}

/// Runs `body` and converts its `TLSError` to a `CommandFailure`.
func withTLSErrors<Result>(_ code: ExitStatus = .failure, _ body: () throws(TLSError) -> Result)
    throws(CommandFailure) -> Result
{
    do throws(TLSError) { return try body() } catch { throw CommandFailure(code, error.description) }
}

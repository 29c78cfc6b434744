import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Text

/// A server to send requests to.
struct BenchTarget {
    let endpoint: Endpoint
    /// The socket address, as `host:port`.
    var address: String
    /// The value of the `Host` header, followed by the `Authorization` header if there is a token.
    var host: [UInt8] { identity.map { fixedHost + $0.token.utf8 } ?? fixedHost }
    /// Lacks the token if that changes during the run.
    private let fixedHost: [UInt8]
    private let identity: IdentityLogin?
    let token: String?
    /// The path of the namespace; empty for the default one.
    var basePath: [UInt8]
    /// The TLS settings; nil for plain HTTP.
    var tls: BenchTLSContext?
    /// The settings for gRPC; nil for HTTP/1.1.
    var grpc: GRPCSession.Settings?
    /// How many bytes of an HTTP/1.1 response body are kept.
    var bodyLimit = 0

    init(_ endpoint: Endpoint, _ environment: Environment = .process) throws(CommandFailure) {
        self.endpoint = endpoint
        let node = endpoint.with(namespace: nil).url
        basePath = Array(endpoint.url.utf8.dropFirst(node.utf8.count))
        guard let url = URLParts(node), url.path.isEmpty else {
            throw .usage("--endpoints and --etcd take URLs with no path but /ns/NAME, not \(endpoint)")
        }
        tls = url.isEncrypted ? try BenchTLSContext(environment) : nil
        token = endpoint.token
        identity = endpoint.identity
        let fixedToken: String? = endpoint.identity == nil ? endpoint.token : ""
        let credentials = fixedToken.map { "\r\nAuthorization: Bearer \($0)" } ?? ""
        fixedHost = Array((url.authority + credentials).utf8)
        address = url.address
    }
}

/// A connection and its in-flight request.
final class BenchConnection {
    let descriptor: Descriptor
    let target: BenchTarget
    private let tls: BenchTLSSession?
    private let grpc: GRPCSession?
    private let timeout: Instant.TimeAmount
    private var written = 0
    var parser = ResponseParser()
    var output: [UInt8] = []
    /// The time from which the request's latency is measured; nil if the connection is idle.
    var startedAt: Instant?
    var sent = Instant.zero
    var waitsToWrite = false

    init(to target: BenchTarget, timeout: Instant.TimeAmount) throws(CommandFailure) {
        let descriptor: Descriptor
        do throws(ListenError) {
            descriptor = try Descriptor.connected(to: target.address)
        } catch {
            let reason = if case .failed(_, let system) = error { system.reason } else { "\(error)" }
            throw CommandFailure(.unavailable, "\(target.address): \(reason)")
        }
        tls = try Self.handshake(with: target, on: descriptor.number, timeout: timeout)
        grpc = target.grpc.map { GRPCSession($0, authority: target.address, isEncrypted: target.tls != nil) }
        self.descriptor = descriptor
        self.target = target
        self.timeout = timeout
        parser.bodyLimit = target.bodyLimit
    }

    private static func handshake(
        with target: BenchTarget, on socket: Int32, timeout: Instant.TimeAmount
    ) throws(CommandFailure) -> BenchTLSSession? {
        guard let context = target.tls else { return nil }
        let host = SocketAddress.split(target.address)?.host ?? target.address
        do throws(CommandFailure) {
            return try BenchTLSSession(
                context, socket: socket, host: host, usesHTTP2: target.grpc != nil, timeout: timeout)
        } catch {
            throw CommandFailure(error.code, "\(target.address): \(error.message)")
        }
    }

    /// The response body received so far.
    var body: [UInt8] { grpc?.body ?? parser.body }

    func discardBody(first count: Int) {
        if let grpc { grpc.discardBody(first: count) } else { parser.body.removeFirst(count) }
    }

    /// Describes a response that has an error status.
    func describe(status: Int) -> String {
        "status \(status)" + ((try? JSONValue(parsing: body))?["detail"]?.string.map { ": \($0)" } ?? "")
    }

    /// Starts a gRPC call beside the current one.
    func enqueue(_ request: BenchRequest, completion: @escaping GRPCSession.Completion) {
        grpc?.start(request, completion: completion)
    }

    func enqueue(_ request: BenchRequest) {
        if let grpc { return grpc.start(request) }
        parser.reset()
        output += request.method.utf8
        output.append(32)
        output += target.basePath
        output += request.path.utf8
        output += " HTTP/1.1\r\nHost: ".utf8
        output += target.host
        if request.method != "GET" { output += "\r\nContent-Length: \(request.body.count)".utf8 }
        output += "\r\n\r\n".utf8
        output += request.body
    }

    /// Sends pending output. The result is `transferred` if nothing is left.
    func flush() -> IOResult {
        if output.isEmpty { grpc?.appendFrames(to: &output) }
        while written < output.count {
            let transfer = output.withUnsafeBytes { bytes in
                let rest = UnsafeRawBufferPointer(rebasing: bytes[written...])
                return tls?.send(rest) ?? descriptor.send(rest)
            }
            guard case .transferred(let count) = transfer else { return transfer }
            written += count
        }
        output.removeAll(keepingCapacity: true)
        defer { written = 0 }
        return .transferred(written)
    }

    /// Reads once from the socket. A closed connection counts as a malformed response.
    func receive(using buffer: inout [UInt8]) -> ResponseParser.Progress {
        switch buffer.withUnsafeMutableBytes({ tls?.receive(into: $0) ?? descriptor.receive(into: $0) }) {
        case .transferred(let count): grpc?.feed(buffer[..<count]) ?? parser.feed(buffer[..<count])
        case .blocked: .incomplete
        case .endOfStream, .broken: .malformed("the server closed the connection")
        }
    }

    /// Sends a request, and blocks until it has succeeded or until `isEnough` accepts the start of a stream.
    func call(
        _ request: BenchRequest, acceptsAnyStatus: Bool = false, until isEnough: () throws -> Bool = { false }
    ) throws {
        enqueue(request)
        var buffer = [UInt8](repeating: 0, count: 32 << 10)
        let deadline = Clock.now() + timeout
        while case let remaining = (deadline - Clock.now()).milliseconds, remaining > 0 {
            let events = if case .blocked = flush() { POLLIN | POLLOUT } else { POLLIN }
            if try isEnough() { return }
            var entry = pollfd(fd: descriptor.number, events: Int16(events), revents: 0)
            poll(&entry, 1, Int32(clamping: remaining))
            let progress: ResponseParser.Progress = receive(using: &buffer)
            if acceptsAnyStatus, case .complete = progress { return }
            if try isComplete(progress) { return }
        }
        throw failure("the request timed out")
    }

    /// Sends a probe, or the HTTP/2 preface, so that the server treats a new connection as in use.
    func keepAlive() throws {
        guard grpc == nil else {
            _ = flush()
            return
        }
        // etcd answers with 404, which serves as well.
        try call(BenchRequest(method: "GET", path: "/livez"), acceptsAnyStatus: true)
    }

    /// Returns whether the response has ended, and throws if it has failed.
    func isComplete(_ progress: ResponseParser.Progress) throws(CommandFailure) -> Bool {
        switch progress {
        case .incomplete: return false
        case .complete(200..<300, _): return true
        case .complete(let status, _): throw failure(describe(status: status))
        case .malformed(let reason): throw failure(reason)
        }
    }

    func failure(_ reason: String) -> CommandFailure {
        CommandFailure(.unavailable, "\(target.address): \(reason)")
    }
}

/// An HTTP/1.1 request or a gRPC call.
struct BenchRequest {
    var method = "POST"
    var path: String
    var body: [UInt8] = []
    /// Whether the client's half of a gRPC stream stays open.
    var staysOpen = false
}

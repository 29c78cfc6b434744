// Turns checks into HTTP, TCP and gRPC requests, and their responses into results.

import Curl
import Primitives
import Replication
import Store

extension Probe {
    init(_ check: CheckDefinition, id: UInt64) {
        let original: CheckTarget.Parts = CheckTarget.Parts(of: check)
        var target: CheckTarget.Parts = original
        if check.kind != .http { target.scheme = check.options.usesTLS ? "https://" : "http://" }
        // libcurl takes the name for TLS only from the URL.
        if target.scheme == "https://", !check.options.serverName.isEmpty {
            target.host = check.options.serverName
        }
        let path: String = check.kind == .grpc ? GRPCHealth.path : target.path
        self.init(
            id: id, url: target.scheme + target.host + target.port + path,
            timeoutMilliseconds: Int(check.timeout))
        skipsTLSVerification = check.skipsTLSVerification
        if check.kind == .http {
            method = check.method
            // libcurl drops a header that ends in a colon, and sends `Name;` as an empty one.
            headers = check.headers.map { $0.name + ($0.value.isEmpty ? ";" : ": " + $0.value) }
            body = Array(check.options.body.utf8)
            followsRedirects = check.options.followsRedirects
        } else if check.kind == .grpc {
            method = "POST"
            isGRPC = true
            body = GRPCHealth.request(service: String(target.path.dropFirst()))
        }
        guard target.host != original.host else { return }
        route = "\(target.host)::\(original.host):"
        if !hasHeader("host") { headers.append("Host: \(original.host)\(original.port)") }
    }
}

extension ProbeResult {
    init(_ result: Probe.Result) {
        switch result {
        case .connected: self.init(.passing, "connected")
        case .responded(let code):
            self.init(200..<300 ~= code ? .passing : code == 429 ? .warning : .critical, "HTTP \(code)")
        case .called(status: 0, let body):
            let isServing: Bool = GRPCHealth.isServing(body)
            self.init(isServing ? .passing : .critical, isServing ? "gRPC SERVING" : "gRPC NOT_SERVING")
        case .called(let status, _): self.init(.critical, "gRPC status \(status)")
        case .failed(let reason): self.init(.critical, reason)
        case .blocked: self = .blocked
        case .aborted: self = .aborted
        }
    }
}

/// The messages of the standard health service. Each has only one field.
private enum GRPCHealth {
    static let path: String = "/grpc.health.v1.Health/Check"
    /// A compression flag and a length precede each message.
    private static let prefixBytes: Int = 5
    private static let serviceTag: UInt8 = 0x0a
    private static let servingResponse: [UInt8] = [0x08, 1]

    static func request(service: String) -> [UInt8] {
        var field: ByteWriter = ByteWriter()
        field.byte(serviceTag)
        field.string(service)
        let message: [UInt8] = service.isEmpty ? [] : field.take()
        let length: [UInt8] = withUnsafeBytes(of: UInt32(message.count).bigEndian) { Array($0) }
        return [0] + length + message
    }

    static func isServing(_ body: [UInt8]) -> Bool {
        body.dropFirst(prefixBytes).starts(with: servingResponse)
    }
}

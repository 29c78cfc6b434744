import Curl
import Primitives

/// A long-lived connection that carries one batch at a time. The peer sees ordinary POST requests.
final class PeerStream {
    struct Destination: Equatable {
        /// The URL without its query, which changes with the node's status.
        private let resource: ArraySlice<UInt8>
        let address: String?

        init(url: String, address: String?) {
            (resource, self.address) = (Array(url.utf8).prefix { $0 != UInt8(ascii: "?") }, address)
        }
    }

    enum Outcome {
        case responded(status: Int, body: [UInt8], closesConnection: Bool)
        case broken, stalled
        /// The response is not framed like a node's, as may happen behind a proxy.
        case unsupported
    }

    let peer: NodeID
    let destination: Destination
    let connection: CurlStream
    let createdAt: Instant
    /// The batch that awaits its response.
    var batch: Peer.Batch?
    /// The request line and the `Host` header for the latest URL.
    private var preamble: (url: String, bytes: [UInt8]) = ("", [])
    private var output: [UInt8] = [], input: [UInt8] = []
    private var written: Int = 0
    private var sentAt: Instant = .zero
    private var stallDetector = StallDetector(at: .zero)

    /// Starts connecting.
    init(to peer: NodeID, url: String, via address: String?, in group: CurlStream.Group, at now: Instant) {
        (self.peer, destination, createdAt) = (peer, Destination(url: url, address: address), now)
        connection = CurlStream(url: url, via: address, in: group)
    }

    /// Returns nil for a URL that libcurl would have to interpret.
    static func preamble(for url: String) -> [UInt8]? {
        let parts: [Substring] = url.split(separator: "/", maxSplits: 2)
        guard parts.count == 3, parts[0] == "http:" || parts[0] == "https:",
            url.utf8.allSatisfy({ (33...126).contains($0) && !"@#%".utf8.contains($0) })
        else { return nil }
        return Array("POST /\(parts[2]) HTTP/1.1\r\nHost: \(parts[1])\r\n".utf8)
    }

    var socket: Int32? { if case .open(let socket) = connection.state { socket } else { nil } }
    var wantsWrite: Bool { written < output.count }

    /// Prepares the request, or returns false if the stream can't carry it. Noticing a closed connection now
    /// keeps it certain that the batch has not reached the peer.
    func begin(_ batch: Peer.Batch, headers: [UInt8], at now: Instant) -> Bool {
        guard connection.isIdle(), connection.acceptsServer() else { return false }
        if preamble.url != batch.url {
            guard let bytes = Self.preamble(for: batch.url) else { return false }
            preamble = (batch.url, bytes)
        }
        (self.batch, written, sentAt, stallDetector) = (batch, 0, now, StallDetector(at: now))
        output.removeAll(keepingCapacity: true)
        output += preamble.bytes
        output += headers
        output.append(atMost: 20 + ByteBuilder.maxDecimalCount) {
            $0.text("Content-Length: ")
            $0.decimal(UInt64(batch.body.count))
            $0.text("\r\n\r\n")
        }
        output += batch.body
        return true
    }

    /// Writes as much of the request as the socket takes. Returns false if the connection is broken.
    func write() -> Bool {
        while wantsWrite {
            let count: Int? = output[written...].withUnsafeBytes { connection.send($0) }
            guard let count, count > 0 else { return count == 0 }
            written += count
        }
        return true
    }

    /// Reads what has arrived. Returns nil while there is no complete response.
    func read(through buffer: UnsafeMutableRawBufferPointer, limit: Int) -> Outcome? {
        // TLS may hold further bytes that the poller does not report, so read until the stream blocks.
        while let count = connection.receive(into: buffer) {
            guard count > 0 else { return nil }
            guard batch != nil else { return .broken }
            input.append(contentsOf: UnsafeRawBufferPointer(rebasing: buffer[..<count]))
            let head: StreamResponseHead?
            do { head = try StreamResponseHead.parse(input) } catch { return .unsupported }
            guard let head else { continue }
            guard head.body.count <= limit, input.count <= head.body.upperBound else { return .unsupported }
            guard input.count == head.body.upperBound else { continue }
            let body: [UInt8] = Array(input[head.body])
            input.removeAll(keepingCapacity: input.count <= buffer.count)
            return .responded(
                status: head.status, body: body, closesConnection: head.closesConnection || wantsWrite)
        }
        return .broken
    }

    func isStalled(_ limits: PeerTransport.Limits, at now: Instant) -> Bool {
        guard batch != nil else { return false }
        let progress: Int64 = Int64(written + input.count) - connection.unacknowledgedBytes
        return stallDetector.isStalled(progress, for: limits.sendTimeout, at: now)
            || now - sentAt >= limits.sendLimit
    }
}

import Curl
import Primitives

/// Connects to a peer and requests the upgrade. Channels are opened rarely, so polling is enough.
final class ChannelHandshake {
    enum Outcome: Sendable {
        /// `input` has followed the response.
        case upgraded(CurlStream, input: [UInt8])
        case refused(status: Int, isFromProxy: Bool)
        case failed(reason: String)
    }

    private static let maxHeadBytes: Int = 16 << 10
    private static let minInterval: Instant.TimeAmount = .milliseconds(1)
    private static let maxInterval: Instant.TimeAmount = .milliseconds(50)

    let number: UInt64
    private(set) var deadline: Instant
    private let stream: CurlStream
    private let startedAt: Instant
    private var request: ArraySlice<UInt8>
    private var response: [UInt8] = []

    init(number: UInt64, stream: CurlStream, request: [UInt8], at now: Instant) {
        self.number = number
        self.stream = stream
        self.request = request[...]
        startedAt = now
        deadline = now
    }

    /// Returns nil while the handshake continues.
    func advance(_ limits: PeerLimits, at now: Instant) -> Outcome? {
        let elapsed: Instant.TimeAmount = now - startedAt
        deadline =
            now + min(max(Self.minInterval, .init(nanoseconds: elapsed.nanoseconds / 8)), Self.maxInterval)
        do {
            if try stream.connect(), let outcome = try exchangeHeads() { return outcome }
        } catch { return .failed(reason: "\(error)") }
        let timeout: Instant.TimeAmount =
            stream.hasReachedServer ? limits.handshakeTimeout : limits.connectTimeout
        return elapsed < timeout ? nil : .failed(reason: PeerCall.timeoutReason)
    }

    private func exchangeHeads() throws -> Outcome? {
        // If the write fails, the read reports the cause, such as a TLS alert.
        if !request.isEmpty, let count = request.withUnsafeBytes({ try? stream.send($0) }) {
            request = request.dropFirst(count)
        }
        var buffer: [UInt8] = Array(repeating: 0, count: Self.maxHeadBytes)
        let count: Int = try buffer.withUnsafeMutableBytes { try stream.receive(into: $0) }
        response += buffer[..<count]
        let separator: String.UTF8View = "\r\n\r\n".utf8
        let end: Int? = response.indices.first { response[$0...].starts(with: separator) }
        guard end != nil || response.count >= Self.maxHeadBytes else { return nil }
        guard let end, response.starts(with: "HTTP/1.".utf8),
            let status = Int(String(decoding: response.dropFirst("HTTP/1.1 ".count).prefix(3), as: UTF8.self))
        else { return .failed(reason: "its response is not HTTP") }
        if status == 101 { return .upgraded(stream, input: Array(response[(end + separator.count)...])) }
        let isFromProxy: Bool = CallReport.isFromProxy(status: status, lines: Array(response[..<end]))
        return .refused(status: status, isFromProxy: isFromProxy)
    }
}

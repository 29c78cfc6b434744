import Curl
import Primitives

/// One request to one node. Releasing it cancels the request. Reads throw `CurlError` if the node fails.
final class HTTPExchange {
    private static let bufferLimit = 256 << 20

    private let id = TransferThread.shared.makeID()
    private var isComplete = false
    private var lines: LineDecoder = LineDecoder()
    /// The response so far. Its status is 0 until the head has arrived.
    private(set) var response: ParleyResponse

    init(_ request: ParleyRequest, to endpoint: Endpoint, files: ClientFiles) throws {
        try Task.checkCancellation()
        let http: CurlRequest = CurlRequest(request, to: endpoint)
        if let reason = PollingMultiHandle.validationError(in: http) { throw AsyncParley.UsageError(reason) }
        response = ParleyResponse(status: 0, headers: [], body: [], endpoint: endpoint)
        TransferThread.shared.submit(.start(http, files), for: id)
    }

    deinit { TransferThread.shared.submit(.cancel, for: id) }

    /// Reads the rest of the response.
    func readAll(idleTimeout: Duration, until deadline: ContinuousClock.Instant) async throws
        -> ParleyResponse
    {
        while !isComplete { try await read(until: min(deadline, .now + idleTimeout)) }
        return response
    }

    /// Returns the next complete line; nil at the end of the response.
    func readLine(idleTimeout: Duration) async throws -> ChangeStream.Line? {
        let endpoint: Endpoint = response.endpoint
        while true {
            if let line = try lines.next(in: &response.body, from: endpoint) { return line }
            if isComplete { return nil }
            try await read(until: .now + idleTimeout)
        }
    }

    /// Waits for the next part of the response. The first part has the whole head.
    func read(until deadline: ContinuousClock.Instant) async throws {
        let (part, isLast) = try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation {
                TransferThread.shared.submit(.read($0, until: deadline), for: id)
            }
        } onCancel: { [id] in
            TransferThread.shared.submit(.cancel, for: id)
        }
        isComplete = isLast
        if let head = part.head {
            (response.status, response.headers) = (head.status, Self.fields(in: head.lines))
        }
        response.body += part.body
        guard response.body.count <= Self.bufferLimit else {
            throw ClientError.malformed("it is larger than \(Self.bufferLimit >> 20) MiB", response.endpoint)
        }
    }

    private static func fields(in head: [UInt8]) -> [(name: String, value: String)] {
        head.split(separator: UInt8(ascii: "\n")).compactMap { line in
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { return nil }
            let value = String(decoding: line[(colon + 1)...], as: UTF8.self).trimmingWhitespace()
            return (String(decoding: line[..<colon], as: UTF8.self).lowercased(), value)
        }
    }
}

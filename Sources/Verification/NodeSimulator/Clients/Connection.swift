import JSON
import Primitives

/// A client's HTTP/1.1 connection.
final class Connection: StreamEnd {
    private static let lineFeed: UInt8 = UInt8(ascii: "\n")

    let node: Machine
    private unowned let network: Network
    private let signal: Scheduler.Signal = Scheduler.Signal()
    private var input: [UInt8] = []
    /// The part of a chunked body that has been decoded but not returned.
    private var body: [UInt8] = []
    private var isBodyComplete: Bool = false

    init(from machine: Machine, to node: Machine, port: Int, in network: Network) {
        self.node = node
        self.network = network
        super.init(on: machine)
        if !network.connect(self, to: node, port: port) { close() }
    }

    override func receive(_ segment: [UInt8]) {
        input += segment
        if segment.isEmpty { close() }
        signal.notify()
    }

    override func close() {
        guard !isClosed else { return }
        super.close()
        network.send([], from: self)
        signal.notify()
    }

    /// Sends a request and reads the response, but leaves a chunked body to ``nextLine(until:)``.
    func begin(_ request: [UInt8], until deadline: Instant) async throws -> Response {
        if !isClosed { network.send(request, from: self) }
        var lines: [String] = []
        while lines.last != "" {
            guard try await wait(until: deadline, for: { firstLine != nil }), let line = firstLine else {
                return Response()
            }
            lines.append(line.text)
            input.removeFirst(line.bytes)
        }
        var response: Response = Response(status: Int(lines[0].split(separator: " ")[1]) ?? 0)
        for parts in lines.dropFirst().map({ $0.split(separator: ":", maxSplits: 1) }) where parts.count == 2
        {
            response.headers[parts[0].lowercased()] = String(parts[1].dropFirst())
        }
        isBodyComplete = response.headers["transfer-encoding"] == nil
        let length: Int = response.headers["content-length"].flatMap { Int($0) } ?? 0
        guard try await wait(until: deadline, for: { input.count >= length }) else { return Response() }
        response.body = Array(input[..<length])
        input.removeFirst(length)
        return response
    }

    func exchange(_ request: [UInt8], until deadline: Instant) async throws -> Response {
        var response: Response = try await begin(request, until: deadline)
        guard response.status != 0, try await waitForBody(until: deadline, for: { isBodyComplete }) else {
            close()
            return Response()
        }
        response.body += body
        body = []
        return response
    }

    /// Returns a stream's next line; nil at its end or at the deadline.
    func nextLine(until deadline: Instant) async throws -> JSONValue? {
        _ = try await waitForBody(until: deadline) { isBodyComplete || body.contains(Self.lineFeed) }
        guard let end = body.firstIndex(of: Self.lineFeed) else { return nil }
        defer { body.removeFirst(end + 1) }
        network.scheduler.trace("\(node.name) streams \(text(body[..<end]))")
        return (try? JSONValue(parsing: body[..<end])) ?? .null
    }

    private var firstLine: (text: String, bytes: Int)? {
        input.firstIndex(of: Self.lineFeed).map { (text(input[..<$0].dropLast()), $0 + 1) }
    }

    private func wait(until deadline: Instant, for condition: () -> Bool) async throws -> Bool {
        try await network.scheduler.wait(on: signal, until: deadline) { condition() || isClosed }
            && condition()
    }

    private func waitForBody(until deadline: Instant, for condition: () -> Bool) async throws -> Bool {
        try await wait(until: deadline) {
            while !isBodyComplete, let line = firstLine, let size = Int(line.text, radix: 16) {
                let end: Int = line.bytes + size + "\r\n".utf8.count
                guard input.count >= end else { break }
                body += input[line.bytes..<line.bytes + size]
                input.removeFirst(end)
                isBodyComplete = size == 0
            }
            return condition()
        }
    }
}

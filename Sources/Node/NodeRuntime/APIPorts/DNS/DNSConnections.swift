import ConsulAPI
import NodeSettings
import Platform
import Primitives

/// The TCP side of the DNS port (RFC 7766). A connection is not read while its response is outstanding, so it
/// buffers at most one message.
final class DNSConnections {
    /// The time in which a client must send a whole query and read its response.
    private static let timeout = Instant.TimeAmount.seconds(10)
    private static let prefixBytes = 2

    private final class Connection {
        let socket: Descriptor
        var deadline: Instant
        var input: [UInt8] = []
        var output: ArraySlice<UInt8> = []

        init(_ socket: consuming Descriptor, deadline: Instant) {
            self.socket = socket
            self.deadline = deadline
        }

        /// The number of bytes that complete the length prefix, or else the message.
        var missingBytes: Int {
            prefixBytes + (input.count < prefixBytes ? 0 : Int(input[0]) << 8 | Int(input[1])) - input.count
        }
    }

    private let listener: TCPListener
    private let listenerToken: UInt64
    private var lastToken: UInt64
    private var connections: [UInt64: Connection] = [:]
    /// When to call ``expire(at:on:)``.
    private(set) var deadline = Instant.never

    /// The connections get the poller tokens above `token`, and never reuse one.
    init(on address: String, token: UInt64, poller: borrowing Poller) throws {
        let listener = try TCPListener(on: address)
        try poller.add(listener.descriptor, token: token, for: .read)
        self.listener = listener
        (listenerToken, lastToken) = (token, token)
    }

    /// Returns a query if the event completes one.
    func handle(_ event: Poller.Ready, at now: Instant, on poller: borrowing Poller) -> DNSQuery? {
        if event.token == listenerToken { accept(at: now, on: poller) }
        guard let connection = connections[event.token] else { return nil }
        if event.hasFailed {
            connections[event.token] = nil
        } else if connection.output.isEmpty {
            return read(connection, event.token, on: poller)
        } else {
            flush(connection, event.token, at: now, on: poller)
        }
        return nil
    }

    func send(_ response: [UInt8], to token: UInt64, at now: Instant, on poller: borrowing Poller) {
        guard let connection = connections[token] else { return }
        connection.output = ArraySlice(networkBytes([UInt16(response.count)]) + response)
        flush(connection, token, at: now, on: poller)
    }

    /// Closes the connections that timed out, and resumes accepting.
    func expire(at now: Instant, on poller: borrowing Poller) {
        connections = connections.filter { $0.value.deadline > now }
        deadline = connections.values.map(\.deadline).min() ?? .never
        try? poller.change(listener.descriptor, token: listenerToken, to: .read)
    }

    private func accept(at now: Instant, on poller: borrowing Poller) {
        switch listener.accept() {
        case .connection(let socket):
            let connection = Connection(socket, deadline: now + Self.timeout)
            lastToken += 1
            do { try poller.add(connection.socket, token: lastToken, for: .read) } catch { return }
            // Idle clients must not lock out new ones.
            if connections.count == DNSPort.maxConnections,
                let oldest = connections.min(by: { $0.value.deadline < $1.value.deadline })
            {
                connections[oldest.key] = nil
            }
            connection.socket.limitUnsent(to: Int32(UInt16.max))
            connections[lastToken] = connection
            deadline = min(deadline, connection.deadline)
        case .exhausted:
            // The listener stays readable, so polling it would spin.
            try? poller.change(listener.descriptor, token: listenerToken, to: [])
            deadline = min(deadline, now + .milliseconds(100))
        case .wouldBlock: break
        case .aborted: break
        }
    }

    private func read(_ connection: Connection, _ token: UInt64, on poller: borrowing Poller) -> DNSQuery? {
        while (1...DNSQuery.maxDatagramBytes).contains(connection.missingBytes) {
            var buffer = [UInt8](repeating: 0, count: connection.missingBytes)
            let result = buffer.withUnsafeMutableBytes { connection.socket.receive(into: $0) }
            if result == .blocked { return nil }
            guard case .transferred(let count) = result else { break }
            connection.input += buffer[..<count]
        }
        guard connection.missingBytes == 0,
            let query = DNSQuery(connection.input.dropFirst(Self.prefixBytes), isOverTCP: true)
        else {
            connections[token] = nil
            return nil
        }
        connection.input = []
        poll(connection, token, for: [], on: poller)
        return query
    }

    private func flush(
        _ connection: Connection, _ token: UInt64, at now: Instant, on poller: borrowing Poller
    ) {
        switch connection.output.withUnsafeBytes({ connection.socket.send($0) }) {
        case .transferred(let count): connection.output.removeFirst(count)
        case .blocked: break
        case .endOfStream, .broken:
            connections[token] = nil
            return
        }
        if connection.output.isEmpty { (connection.output, connection.deadline) = ([], now + Self.timeout) }
        poll(connection, token, for: connection.output.isEmpty ? .read : .write, on: poller)
    }

    private func poll(
        _ connection: Connection, _ token: UInt64, for interest: Poller.Interest, on poller: borrowing Poller
    ) {
        do { try poller.change(connection.socket, token: token, to: interest) } catch {
            connections[token] = nil
        }
    }
}

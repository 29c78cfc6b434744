import CLISupport
import Glibc
import HTTP
import Platform
import Primitives

/// Receives the browser's redirect from an OIDC provider on a loopback port.
final class RedirectListener {
    private static let path: String = "/callback"
    /// Browsers also open connections that they never use.
    private static let maxConnections: Int = 16
    private static let pollMilliseconds: Int32 = 100

    private let listener: TCPListener

    var uri: String { "http://\(listener.address)\(Self.path)" }

    init(port: UInt16) throws(CommandFailure) { listener = try Self.listen(on: port) }

    private static func listen(on port: UInt16) throws(CommandFailure) -> TCPListener {
        do throws(ListenError) {
            return try TCPListener(on: "127.0.0.1:\(port)")
        } catch { throw CommandFailure(.failure, "\(error) (see --redirect-port)") }
    }

    /// Returns the query parameters of the first redirect that has a `code` or an `error`.
    func receive(within wait: Instant.TimeAmount) throws(CommandFailure) -> [String: String] {
        let deadline: Instant = Clock.now() + wait
        var connections: [BrowserConnection] = []
        while Clock.now() < deadline {
            let numbers: [Int32] = [listener.descriptor.number] + connections.map { $0.socket.number }
            var entries: [pollfd] = numbers.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            _ = poll(&entries, nfds_t(numbers.count), Self.pollMilliseconds)
            if case .connection(let socket) = listener.accept() {
                connections.append(BrowserConnection(socket))
            }
            for connection in connections {
                guard let head = connection.readHead() else { continue }
                if let parameters = Self.parameters(in: head) {
                    connection.respond("200 OK", "You can close this page, and return to the terminal.")
                    return parameters
                }
                connection.respond("404 Not Found", "parley login is waiting for the provider's redirect.")
            }
            connections = Array(connections.filter(\.isOpen).suffix(Self.maxConnections))
        }
        let time: String = DurationArgument(wait).defaultValueDescription
        throw CommandFailure(.failure, "the browser did not return to \(uri) within \(time)")
    }

    private static func parameters(in head: [UInt8]) -> [String: String]? {
        let start: [UInt8] = Array("GET \(path)?".utf8)
        let text: ArraySlice<UInt8> = head.dropFirst(start.count).prefix { $0 != UInt8(ascii: " ") }
        guard head.starts(with: start), let query = try? Query(parsing: Array(text)),
            query["code"] != nil || query["error"] != nil
        else { return nil }
        return Dictionary(query.parameters.map { ($0.name, $0.text ?? "") }) { first, _ in first }
    }
}

private final class BrowserConnection {
    private static let maxHeadBytes: Int = 64 << 10

    let socket: Descriptor
    private(set) var isOpen: Bool = true
    private var input: [UInt8] = []

    init(_ socket: consuming Descriptor) { self.socket = socket }

    /// Returns the request's head once it is complete.
    func readHead() -> [UInt8]? {
        var chunk: [UInt8] = [UInt8](repeating: 0, count: Self.maxHeadBytes)
        switch chunk.withUnsafeMutableBytes({ socket.receive(into: $0) }) {
        case .transferred(let count):
            input += chunk[..<count]
            isOpen = input.count < Self.maxHeadBytes
        case .blocked: break
        case .endOfStream, .broken: isOpen = false
        }
        return input.suffix(4).elementsEqual("\r\n\r\n".utf8) ? input : nil
    }

    func respond(_ status: String, _ text: String) {
        let lines: [String] = [
            "HTTP/1.1 \(status)", "Content-Type: text/plain", "Content-Length: \(text.utf8.count)",
            "Cache-Control: no-store", "Connection: close", "", text,
        ]
        _ = Array(lines.joined(separator: "\r\n").utf8).withUnsafeBytes { socket.send($0) }
        isOpen = false
    }
}

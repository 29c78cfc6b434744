import Curl
import Platform
import Primitives
import Synchronization

/// Sends HTTP requests to one server, from any thread, over connections that it keeps open.
///
/// A new TLS connection costs about 40 ms of CPU, most of it for parsing the certificate authorities.
final class S3Transport: Sendable {
    // Safe, because a thread takes the connection out of the pool while it uses it.
    private final class Connection: @unchecked Sendable {
        var client: HTTPClient
        var lastUse: Instant = .zero

        init(files: ClientFiles) { client = HTTPClient(files: files) }
    }

    /// The most requests that a restore has in flight.
    private static let maxIdle: Int = 64
    /// libcurl itself does not reuse a connection that has been idle for this long.
    private static let maxIdleTime: Instant.TimeAmount = .seconds(120)

    private let caBundle: String?
    private let proxy: S3Proxy?
    /// The most recently used connection is the last.
    private let idle: Mutex<[Connection]> = Mutex([])

    init(caBundle: String?, proxy: S3Proxy?) { (self.caBundle, self.proxy) = (caBundle, proxy) }

    func perform(_ request: CurlRequest) throws(S3Error) -> CurlResponse {
        let connection: Connection = idle.withLock { $0.popLast() } ?? connect()
        do throws(CurlError) {
            let response: CurlResponse = try connection.client.perform(request)
            release(connection)
            return response
        } catch {
            // What has cut one idle connection, such as a firewall, has probably cut them all, and a retry
            // must not wait for each in turn.
            _ = idle.withLock { exchange(&$0, with: []) }
            let reason: String =
                proxy.map { "\(error.reason.replacing($0.url, with: "…")), with the proxy of \($0.variable)" }
                ?? error.reason
            throw S3Error(description: reason, isTimeout: error.kind == .timedOut)
        }
    }

    private func connect() -> Connection {
        var files: ClientFiles = ClientFiles()
        files.authorities = caBundle
        let connection: Connection = Connection(files: files)
        if let proxy { connection.client.useProxy(proxy.url, except: []) }
        return connection
    }

    private func release(_ connection: Connection) {
        let now: Instant = Clock.now()
        connection.lastUse = now
        // The surplus connection is closed after the lock has been released.
        _ = idle.withLock { (idle: inout [Connection]) -> Connection? in
            idle.append(connection)
            let hasSurplus: Bool = idle.count > Self.maxIdle || now - idle[0].lastUse > Self.maxIdleTime
            return hasSurplus ? idle.removeFirst() : nil
        }
    }
}

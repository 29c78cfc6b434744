import CLISupport
import Curl
import Glibc
import JSON
package import ParleyClient
import Platform
package import Primitives

/// How to reach the JSON gateway of an etcd cluster.
package struct EtcdConnection {
    package var endpoints: [Endpoint]
    /// How long a request is retried while the cluster is unavailable.
    package var timeout: Instant.TimeAmount
    package var ca: String?, certificate: String?, key: String?
    package var login: (user: String, password: String)?

    package init(endpoints: [Endpoint], timeout: Instant.TimeAmount) {
        (self.endpoints, self.timeout) = (endpoints, timeout)
    }
}

/// A client of etcd's JSON gateway, with failover. Each request may be sent more than once.
final class GatewayClient {
    private static let maxResponseBytes = 512 << 20

    let name: String
    /// The cluster ID in the responses so far.
    private(set) var clusterID: String?
    /// How often the last request was sent.
    private(set) var attempts = 0
    private let connection: EtcdConnection
    private var http: HTTPClient
    /// Identifies a Parley namespace; nil for etcd. Unlike a cluster ID, it is random.
    private let historyID: String?
    private var index = 0
    private var verifiedIndex: Int?
    private var token: String?

    init(name: String, _ connection: EtcdConnection, historyID: String? = nil) {
        (self.name, self.connection, self.historyID) = (name, connection, historyID)
        var files = ClientFiles()
        (files.authorities, files.certificate, files.key) = (
            connection.ca, connection.certificate, connection.key
        )
        files.hooks = ClientFiles.makeProcessHooks?(files)
        http = HTTPClient(files: files)
    }

    private var endpoint: Endpoint { connection.endpoints[index] }

    @discardableResult
    func call(_ path: String, _ fields: KeyValuePairs<String, JSONValue> = [:]) throws -> JSONValue {
        try withRetries { try send(path, fields) }
    }

    /// Returns the current revision, by a linearizable read.
    func revision() throws -> Int64 {
        try call("/kv/range", ["key": .unbounded, "count_only": .bool(true)]).headerRevision
    }

    /// Counts all keys at a revision; 0 is the current one.
    func countKeys(at revision: Int64 = 0) throws -> (count: Int, revision: Int64) {
        let response = try call(
            "/kv/range",
            [
                "key": .unbounded, "range_end": .unbounded, "count_only": .bool(true),
                "revision": .int64(revision),
            ])
        return (Int(response.int64("count")), response.headerRevision)
    }

    /// Repeats `attempt` on the next endpoint while it fails for a transient reason.
    func withRetries<Value>(_ attempt: () throws -> Value) throws -> Value {
        let deadline = Clock.now() + connection.timeout
        var (failures, needsLogin) = (0, false)
        while true {
            do {
                if needsLogin { try logIn() }
                try verifyEndpoint()
                attempts = failures + 1
                return try attempt()
            } catch let error as GatewayError {
                failures += 1
                if error.needsLogin, connection.login != nil || endpoint.identity != nil, !needsLogin {
                    needsLogin = true
                    continue
                }
                // A cluster that has never responded is probably misconfigured, so don't wait for it.
                let mayWait = clusterID != nil && Clock.now() < deadline
                guard error.isTransient, mayWait || failures < connection.endpoints.count else { throw error }
                index = (index + 1) % connection.endpoints.count
                usleep(200_000)
            }
        }
    }

    /// Passes the messages of a stream to `receive` until it returns false. This is a single attempt.
    func stream(
        _ path: String, _ fields: KeyValuePairs<String, JSONValue>, _ receive: (JSONValue) -> Bool
    ) throws {
        var line: [UInt8] = []
        var (isDone, reason) = (false, "the stream ended early")
        do throws(CurlError) {
            _ = try http.perform(request(path, fields)) { _, piece in
                for (position, part) in piece.split(separator: 10, omittingEmptySubsequences: false)
                    .enumerated()
                {
                    if position > 0 {
                        guard let result = (try? JSONValue(parsing: line))?["result"] else { return false }
                        (line, isDone) = ([], !receive(result))
                        if isDone { return false }
                    }
                    line += part
                }
                return line.count <= Self.maxResponseBytes
            }
        } catch { reason = error.reason }
        guard !isDone else { return }
        guard line.count <= Self.maxResponseBytes else {
            throw failure(.resourceExhausted, "a watch response exceeds \(Self.maxResponseBytes >> 20) MiB")
        }
        throw failure(.unavailable, "\(endpoint): \(line.isEmpty ? reason : Self.excerpt(line))")
    }

    func failure(_ code: GatewayError.Code, _ message: String) -> GatewayError {
        GatewayError(cluster: name, code: code, message: message)
    }

    /// An address may lead to another namespace or cluster, whose keys must not be replaced.
    private func verifyEndpoint() throws {
        guard let historyID, verifiedIndex != index else { return }
        guard try send("/parley/identity", [:]).text("history") == historyID else { throw wrongCluster }
        verifiedIndex = index
    }

    private var wrongCluster: GatewayError {
        failure(.unknown, "\(endpoint) belongs to another cluster or namespace")
    }

    private func logIn() throws {
        if let identity = endpoint.identity {
            identity.reject(identity.token)
            do throws(ClientError) { try identity.blockUntilReady() } catch {
                throw failure(error.isTemporary ? .unavailable : .unauthenticated, "\(error)")
            }
        }
        guard let (user, password) = connection.login else { return }
        token = nil
        token = try send("/auth/authenticate", ["name": .string(user), "password": .string(password)]).text(
            "token")
    }

    private func request(_ path: String, _ fields: KeyValuePairs<String, JSONValue>) -> CurlRequest {
        var request = CurlRequest(
            "POST", endpoint.url + "/v3" + path, body: JSONValue.message(fields).serialized())
        request.headers = [("Content-Type", "application/json")]
        if let token = token ?? endpoint.token { request.headers.append(("Authorization", token)) }
        request.timeout = .milliseconds(Int(connection.timeout.milliseconds / 2))
        request.responseLimit = Self.maxResponseBytes
        return request
    }

    private func send(_ path: String, _ fields: KeyValuePairs<String, JSONValue>) throws -> JSONValue {
        let response: CurlResponse
        do throws(CurlError) { response = try http.perform(request(path, fields)) } catch {
            let isTooLarge = error.kind == .responseTooLarge
            throw failure(isTooLarge ? .resourceExhausted : .unavailable, "\(endpoint): \(error.reason)")
        }
        // A stream wraps its messages.
        let json = (try? JSONValue(parsing: response.body)).map { $0["result"] ?? $0 }
        if response.status == 200, let json, let header = json["header"] {
            let id = header.text("cluster_id") ?? clusterID
            guard clusterID == nil || clusterID == id else { throw wrongCluster }
            clusterID = id
            return json
        }
        if let code = json?["code"]?.integer, let message = json?.text("message") ?? json?.text("error") {
            throw failure(GatewayError.Code(rawValue: code) ?? .unknown, Self.excerpt(Array(message.utf8)))
        }
        guard response.status != 404 else {
            guard historyID == nil else {
                throw failure(.unknown, "\(endpoint) is not an etcd port of Parley")
            }
            throw failure(
                .unknown,
                "\(endpoint) does not serve /v3\(path): it needs --enable-grpc-gateway"
            )
        }
        throw failure(
            response.status >= 500 ? .unavailable : .unknown,
            "\(endpoint) responded with status \(response.status): \(Self.excerpt(response.body))")
    }

    private static func excerpt(_ bytes: [UInt8]) -> String {
        Terminal.printable(Array(bytes.prefix(300).prefix { $0 != 10 }))
    }
}

import JSON
import Primitives
import Simulator

/// Sends requests to one node, and fails over to the next after a transient error.
final class Client {
    private static let retryDelay: Instant.TimeAmount = .milliseconds(200)

    var node: Machine
    var token: String?
    var timeout: Instant.TimeAmount = .seconds(6)
    /// When the last attempt began.
    private(set) var sentAt: Instant = .zero
    private let cluster: Cluster
    /// By port.
    private var idle: [Int: Connection] = [:]

    init(_ cluster: Cluster, token: String?) {
        self.cluster = cluster
        self.token = token
        node = cluster.scheduler.pick(cluster.members)
    }

    private var scheduler: Scheduler { cluster.scheduler }

    func failOver() {
        node = cluster.members.first { $0.number > node.number } ?? cluster.members[0]
    }

    func disconnect() { for port in idle.keys.sorted() { idle.removeValue(forKey: port)?.close() } }

    /// Makes one attempt.
    @discardableResult func send(_ request: Request, to target: Machine? = nil) async throws -> Response {
        let connection: Connection = connect(request.port, to: target)
        let response: Response = try await connection.exchange(
            request.encoded(token: token), until: sentAt + timeout)
        idle[request.port] = connection
        try record(request, response)
        return response
    }

    /// Starts a stream, which the caller closes.
    func open(_ request: Request) async throws -> (head: Response, stream: Connection) {
        let connection: Connection = connect(request.port, to: nil)
        let head: Response = try await connection.begin(
            request.encoded(token: token), until: sentAt + timeout)
        try record(request, head)
        if !head.isSuccess { connection.close() }
        return (head, connection)
    }

    /// Repeats a request until its response is final.
    @discardableResult func retry(
        _ request: Request, to target: Machine? = nil, until isFinal: (Response) -> Bool = { !$0.isTransient }
    ) async throws -> Response {
        let start: Instant = scheduler.now
        while true {
            let response: Response = try await send(request, to: target)
            if isFinal(response) { return response }
            try Invariant.recovery.require(
                scheduler.now < cluster.recoveryDeadline(since: start),
                "\(request) at \(target?.name ?? "any node") still gets \(response)")
            try await scheduler.sleep(upTo: Self.retryDelay)
        }
    }

    /// Tries each node once per interval, until the response is final.
    func retry(_ request: Request, every interval: Instant.TimeAmount) async throws -> Response {
        let start: Instant = scheduler.now
        while scheduler.now < cluster.recoveryDeadline(since: start) {
            let nextRound: Instant = scheduler.now + interval
            for _ in cluster.members {
                let response: Response = try await send(request)
                if !response.isTransient { return response }
            }
            try await scheduler.sleep(for: max(.zero, nextRound - scheduler.now))
        }
        throw Invariant.recovery.violation("\(request) still fails at every node")
    }

    /// Repeats a request that must succeed.
    @discardableResult func require(_ line: String, _ body: String = "") async throws -> Response {
        let response: Response = try await retry(Request(line, body))
        try Invariant.response.require(response.isSuccess, "\(line) gets \(response)")
        return response
    }

    /// Returns until when the client may rely on the grant that its last attempt has got.
    func validUntil(_ grant: JSONValue) throws -> Instant {
        guard let milliseconds = grant["valid_ms"]?.integer else {
            throw Invariant.response.violation("a grant lacks valid_ms")
        }
        return sentAt + .milliseconds(Int(milliseconds))
    }

    private func connect(_ port: Int, to target: Machine?) -> Connection {
        if !cluster.members.contains(where: { $0 === node }) { failOver() }
        node = target ?? node
        sentAt = scheduler.now
        if let connection = idle.removeValue(forKey: port) {
            if connection.node === node, !connection.isClosed { return connection }
            connection.close()
        }
        return Connection(from: cluster.workstation, to: node, port: port, in: cluster.network)
    }

    private func record(_ request: Request, _ response: Response) throws {
        scheduler.trace(
            "\(node.name) \(request) -> \(response) (\((scheduler.now - sentAt).milliseconds) ms)")
        scheduler.statistics.operations += 1
        if response.status == 0 {
            scheduler.statistics.unknown += 1
        } else if response.isTransient {
            scheduler.statistics.rejected += 1
        } else {
            scheduler.statistics.completed += 1
        }
        if response.isTransient { failOver() }
        try Invariant.response.require(
            request.api != .native || response.status != 500, "\(request) gets \(response)")
    }
}

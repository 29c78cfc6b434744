import Curl
public import JSON
public import Primitives

/// Follows changes across connections and nodes: when a stream breaks, it resumes at the next endpoint after
/// the last complete revision. Not thread-safe.
///
/// If a connection breaks between two lines of one revision, all lines of that revision are delivered again.
public final class ChangeStream {
    /// One line of a stream.
    public struct Line: Sendable {
        /// The raw line, without its line feed.
        public let bytes: [UInt8]
        /// The parsed line.
        public let json: JSONValue
    }

    /// How one request ended.
    private enum RequestOutcome {
        /// The node served the request. The next request goes to the same node.
        case completed
        /// The node failed, or is stopping.
        case failed(String)
        /// The node rejected the request, or ended the stream with an error.
        case rejected(Problem)
        /// The caller has stopped the stream.
        case stopped
    }

    private var http = HTTPClient(files: .ofProcess.checkingRevocation())
    private let endpoints: [Endpoint]
    private let timeout: Instant.TimeAmount
    private let baseRequest: ParleyRequest
    /// Whether the stream reports a lock's states, always starting with the current one.
    private let watchesLockState: Bool
    private var cursor: WatchCursor = WatchCursor(at: nil)
    /// The `wait` parameter of the next request. A node counts as failed if its response has not ended after
    /// this time plus `timeout`.
    private var waitTime = ChangeStream.shortWait
    /// Whether the node began a stream for the last request, even if its only line was an error.
    private var wasAccepted: Bool = false

    private static let shortWait = Instant.TimeAmount.seconds(5)
    private static let snapshotWait = Instant.TimeAmount.seconds(25)
    private static let maxWait = Instant.TimeAmount.seconds(300)
    private static let lineLimit = 64 << 20

    /// Watches the keys that `query` selects, as in `GET /watch`. Starts at `revision`, or with the current
    /// items if it is nil. The stream fails after all endpoints have failed for `timeout`.
    public convenience init(
        _ query: [(name: String, value: String?)], from revision: UInt64?, endpoints: [Endpoint],
        timeout: Instant.TimeAmount
    ) { self.init(query, at: revision.map { .revision($0) }, endpoints: endpoints, timeout: timeout) }

    /// Like ``init(_:from:endpoints:timeout:)``, but can also start at a position, or now.
    public init(
        _ query: [(name: String, value: String?)], at position: WatchPosition?, endpoints: [Endpoint],
        timeout: Instant.TimeAmount
    ) {
        precondition(!endpoints.isEmpty, "a client needs an endpoint")
        self.endpoints = endpoints
        self.timeout = timeout
        baseRequest = ParleyRequest("GET", "/watch", query: query)
        cursor = WatchCursor(at: position)
        if position == nil { waitTime = Self.snapshotWait }
        watchesLockState = false
    }

    /// Watches the state of a lock or an election. After a reconnection the stream starts with the current
    /// state, so states may be repeated or skipped, but the latest is always delivered.
    public init(
        statesOf kind: LockKind, _ name: String, endpoints: [Endpoint], timeout: Instant.TimeAmount
    ) {
        precondition(!endpoints.isEmpty, "a client needs an endpoint")
        precondition(kind != .semaphore, "a semaphore can't be watched")
        self.endpoints = endpoints
        self.timeout = timeout
        baseRequest = ParleyRequest("GET", ParleyRequest.path(kind.path, name, "/watch"))
        watchesLockState = true
    }

    /// Passes each line to `body` until it returns false. Calls `pause` between rounds in which all endpoints
    /// have failed. Throws if no endpoint can serve the stream, or if the next revision has been compacted.
    public func follow(pause: () -> Void, _ body: (Line) -> Bool) throws(ClientError) {
        try follow(Reconnection(endpoints: endpoints, timeout: timeout, report: nil), pause, body)
    }

    /// Like ``follow(pause:_:)``, but once connected it reconnects indefinitely and reports connection
    /// changes.
    public func follow(
        pause: () -> Void, reporting report: @escaping (ConnectionEvent) -> Void, _ body: (Line) -> Bool
    ) throws(ClientError) {
        try follow(Reconnection(endpoints: endpoints, timeout: timeout, report: report), pause, body)
    }

    private func follow(
        _ reconnection: Reconnection, _ pause: () -> Void, _ body: (Line) -> Bool
    ) throws(ClientError) {
        var reconnection = reconnection
        while true {
            let endpoint = reconnection.endpoint
            do throws(ClientError) { try endpoint.identity?.blockUntilReady() } catch {
                guard error.isTemporary else { throw error }
                _ = try reconnection.failed("\(error)")
                continue
            }
            let token = endpoint.token
            wasAccepted = false
            let outcome = try run(at: endpoint.with(token: token)) { line in
                reconnection.succeeded()
                endpoint.tokenSource?.markAccepted()
                return body(line)
            }
            switch outcome {
            case .stopped: return
            case .completed: break
            case .failed(let reason): if try reconnection.failed(reason) { pause() }
            case .rejected(let problem):
                guard
                    problem.isTransient || endpoint.expectsNewToken(after: problem, sent: token, blocks: true)
                else { throw .refused(problem) }
                // An identity's tokens expire routinely.
                if problem.status == 401, wasAccepted, endpoint.identity != nil { continue }
                let hasTriedAll = try reconnection.failed("\(problem)")
                if problem.status == 429, let delay = problem.retryAfter {
                    RetryPolicy.sleep(until: .now + .nanoseconds(min(delay, timeout).nanoseconds))
                }
                if hasTriedAll { pause() }
            }
        }
    }

    /// Sends one request and reads its lines.
    private func run(at endpoint: Endpoint, _ body: (Line) -> Bool)
        throws(ClientError) -> RequestOutcome
    {
        var watchRequest = baseRequest
        watchRequest.query.append(("wait", "\(waitTime.milliseconds)ms"))
        if !watchesLockState { watchRequest.query += cursor.query }
        var request = CurlRequest(watchRequest, to: endpoint)
        request.timeout = waitTime + min(timeout, Self.shortWait)
        var input: [UInt8] = []
        var lines: LineDecoder = LineDecoder()
        var end: Result<RequestOutcome, ClientError>?
        var lastLine: ContinuousClock.Instant?
        var first = cursor
        var hasData = false
        // If data arrived but no complete snapshot or revision did, the request's `wait` parameter cut the
        // response short. Increase it for the next request.
        defer {
            if cursor != first {
                waitTime = Self.shortWait
            } else if hasData {
                waitTime = min(waitTime * 4, Self.maxWait)
            }
        }
        let response: CurlResponse
        do throws(CurlError) {
            response = try http.perform(request, header: "parley-revision") { code, revision, chunk in
                input.append(contentsOf: chunk)
                guard code == 200 else { return input.count < 1 << 20 }
                wasAccepted = true
                if cursor.connected(atRevision: revision.flatMap { UInt64($0) }) { first = cursor }
                do throws(ClientError) {
                    while end == nil, let line = try lines.next(in: &input, from: endpoint) {
                        end = deliver(line, from: endpoint, to: body).map { .success($0) }
                        lastLine = .now
                        hasData = hasData || line.json["items"] != nil || line.json["events"] != nil
                    }
                } catch {
                    end = .failure(error)
                    if case .refused(let problem) = error { end = .success(.rejected(problem)) }
                }
                // If `wait` was increased and a revision has now been completed, end this request and return
                // to the short wait. A long wait delays the detection of an unresponsive node.
                if end == nil, waitTime > Self.shortWait, cursor != first { end = .success(.completed) }
                return end == nil && input.count < Self.lineLimit
            }
        } catch {
            if let end { return try end.get() }
            guard error.kind == .timedOut else { return .failed(error.reason) }
            // If a line was handled within the last second, blame the timeout on a slow `body` callback
            // rather than on the node.
            let isBusy = lastLine.map { ContinuousClock.now - $0 < .seconds(1) } ?? false
            return isBusy ? .completed : .failed("the node stopped responding")
        }
        if response.status == 200 {
            return lastLine == nil ? .failed("the stream ended before the node sent any data") : .completed
        }
        var rejection: ParleyResponse = ParleyResponse(response, from: endpoint)
        rejection.body = input
        return .rejected(Problem(rejection))
    }

    /// Passes a line to `body`. Returns the request's outcome, or nil if the request continues.
    private func deliver(_ line: Line, from endpoint: Endpoint, to body: (Line) -> Bool) -> RequestOutcome? {
        let wantsMore = body(line)
        cursor.advance(past: line.json)
        guard wantsMore else { return .stopped }
        guard line.isLast else { return nil }
        return .failed(
            endpoint.namespace == nil ? "the node is stopping" : "the replica is stopping or moving")
    }
}

extension ClusterClient {
    /// Returns the store's current revision. A watch that starts at the following revision misses no change.
    public mutating func revision() throws(ClientError) -> UInt64 {
        let response = try sendChecked(ParleyRequest("GET", "/kv", query: [("prefix", ""), ("count", nil)]))
        return try response.json().requiredNumber("revision", in: response)
    }
}

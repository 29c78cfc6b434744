import CLISupport
import Glibc
import ParleyClient
import Primitives

/// Repeats long polls for a command that runs until it is stopped. Each poll goes to a single node, which
/// gets the whole timeout. After a failure, the next node is tried.
struct LongPoller {
    /// How long a node waits before it responds to a poll with no data. A node that has not responded after
    /// this time plus `--timeout` counts as failed.
    static let wait = Instant.TimeAmount.seconds(5)
    /// ``wait`` as a query parameter.
    static let waitParameter = "\(wait.milliseconds)ms"

    private let transport = CurlTransport()
    private let timeout: Instant.TimeAmount
    private var reconnection: Reconnection
    /// A separate client for each node, so that each node's `Retry-After` is tracked separately.
    private var clients: [Endpoint: ClusterClient<CurlTransport>] = [:]

    /// Creates a poller. `wait` is the longest time for which any poll will ask a node to wait.
    init(_ connection: ClientOptions, wait: Instant.TimeAmount = LongPoller.wait) throws(CommandFailure) {
        let client = try connection.client()
        timeout = client.timeout + wait
        reconnection = Reconnection(
            endpoints: client.endpoints, timeout: client.timeout, report: reportConnection)
    }

    /// Repeats a read request until a node responds or `deadline` passes. Throws if a node rejects the
    /// request.
    mutating func poll(
        _ request: ParleyRequest, until deadline: ContinuousClock.Instant? = nil
    ) throws(CommandFailure) -> ParleyResponse {
        while true {
            let endpoint = reconnection.endpoint
            var client =
                clients[endpoint]
                ?? ClusterClient(endpoints: [endpoint], timeout: timeout, transport: transport)
            defer { clients[endpoint] = client }
            let failure: ClientError
            do throws(ClientError) {
                let response = try client.sendChecked(request)
                reconnection.succeeded()
                return response
            } catch { failure = error }
            if case .refused(let problem) = failure, !problem.isTransient { throw CommandFailure(failure) }
            let reason = "\(failure)".trimmingPrefix("\(reconnection.endpoint): ")
            let pauses = try withClientErrors { () throws(ClientError) in
                try reconnection.failed(String(reason))
            }
            guard pauses else { continue }
            if let deadline, deadline <= .now { throw CommandFailure(failure) }
            pauseBeforeReconnecting()
        }
    }
}

/// Reports a lost or restored connection on standard error.
func reportConnection(_ event: ConnectionEvent) { Terminal.write("parley: \(event)\n", to: STDERR_FILENO) }

/// Sleeps for a random time, so that the clients of a restarted cluster do not all reconnect at once.
func pauseBeforeReconnecting() { usleep(UInt32.random(in: 100_000...400_000)) }

/// Reports the beginning and the end of a series of failed requests.
struct OutageReporter {
    private var isFailing = false

    mutating func failed(_ error: ClientError) {
        if !isFailing { reportConnection(.lost("\(error)")) }
        isFailing = true
    }

    mutating func succeeded() {
        if isFailing { reportConnection(.restored("the cluster")) }
        isFailing = false
    }
}

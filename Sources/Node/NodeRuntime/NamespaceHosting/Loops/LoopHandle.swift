import Admission
import HTTP
import NodeServices
import Primitives
import Transport

/// The main event loop's access to a ``ReplicaLoop``, whichever thread runs that.
final class LoopHandle {
    /// The number of connections bounds the memory of bodies up to this size.
    private static let smallBodyBytes: Int = 4 << 10
    /// Raft messages may exceed the limit on the backlog by this factor.
    private static let peerAllowance: Int = 4

    private let loop: ReplicaLoop
    /// Nil for the replicas of the main event loop.
    private let thread: LoopThread?
    private let http: HTTPTransport
    private var commands: [LoopCommand] = []
    /// The most bytes of request bodies that may wait for the thread.
    private let maxBacklogBytes: Int
    private var bodyBytes: Int = 0

    init(_ loop: ReplicaLoop, on thread: LoopThread? = nil, http: HTTPTransport, maxBacklogBytes: Int = .max)
    {
        self.loop = loop
        self.thread = thread
        self.http = http
        self.maxBacklogBytes = maxBacklogBytes
    }

    // MARK: Commands

    func send(_ command: consuming LoopCommand) {
        if thread == nil { loop.perform(command) } else { commands.append(command) }
    }

    func pass(_ request: RoutedRequest) {
        guard thread != nil else { return send(.request(request, nil)) }
        guard let shared = http.share(request.handle) else { return }
        send(.request(request, shared))
        bodyBytes += request.request.body.count
    }

    /// Whether a request with a body of this size may be passed on now.
    func hasRoom(forPeer isPeer: Bool, bytes: Int) -> Bool {
        guard bytes > Self.smallBodyBytes, let thread else { return true }
        return thread.queuedBodyBytes + bodyBytes <= maxBacklogBytes * (isPeer ? Self.peerAllowance : 1)
    }

    func flush() {
        if !commands.isEmpty { thread?.send(commands.takeBatch(), bodyBytes: exchange(&bodyBytes, with: 0)) }
    }

    // MARK: Reports

    /// Performs the calls that the loop's transport has left to this one, and passes its reports to `body`.
    func receive(audit: any AuditSink, _ body: (LoopReport) -> Void) {
        guard let thread else {
            if loop.hasReports { loop.takeReports().forEach(body) }
            return
        }
        for output in thread.takeOutput() {
            for call in output.calls {
                switch call {
                case .command(let connection, let command): http.perform(command, on: connection)
                case .prioritize(let connection): http.prioritize(connection)
                case .dropReaders(let duration): http.dropReaders(stalledFor: duration)
                case .audit(let record): audit.record(record)
                }
            }
            output.reports.forEach(body)
        }
    }

    var load: LoopLoad? { thread?.load.value }

    /// Closes the replicas, and waits for their workers. The loop's thread must have ended.
    func close() {
        flush()
        if let thread { thread.close() } else { loop.closeAll() }
    }
}

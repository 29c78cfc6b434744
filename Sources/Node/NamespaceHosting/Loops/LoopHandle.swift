import Admission
import HTTP
import HTTPServer
import NodeServices
import Platform
import Primitives

/// The main event loop's access to a ``ReplicaLoop``, whichever thread runs that.
final class LoopHandle {
    /// The number of connections bounds the memory of bodies up to this size.
    private static let smallBodyBytes: Int = 4 << 10
    /// Raft messages may exceed the limit on the backlog by this factor.
    private static let peerAllowance: Int = 4

    private let loop: ReplicaLoop
    /// Both are nil for the replicas of the main event loop.
    private let thread: LoopThread?
    private let requests: ForwardedRequests?
    @exclusivity(unchecked) private var commands: [LoopCommand] = []
    /// The most bytes of request bodies that may wait for the thread.
    private let maxBacklogBytes: Int
    private var bodyBytes: Int = 0

    init(local: ReplicaLoop) {
        loop = local
        thread = nil
        requests = nil
        maxBacklogBytes = .max
    }

    init(thread: LoopThread, requests: ForwardedRequests, maxBacklogBytes: Int) {
        loop = thread.loop
        self.thread = thread
        self.requests = requests
        self.maxBacklogBytes = maxBacklogBytes
    }

    // MARK: Commands

    func send(_ command: consuming LoopCommand) {
        if thread == nil { loop.perform(command) } else { commands.append(command) }
    }

    func pass(_ request: RoutedRequest) {
        send(.request(request, requests?.forward(request.handle)))
        if thread != nil { bodyBytes += request.request.body.count }
    }

    /// Whether a request with a body of this size may be passed on now.
    func hasRoom(forPeer isPeer: Bool, bytes: Int) -> Bool {
        guard bytes > Self.smallBodyBytes, let thread else { return true }
        return thread.queuedBodyBytes + bodyBytes <= maxBacklogBytes * (isPeer ? Self.peerAllowance : 1)
    }

    func requestClosed(_ handle: RequestHandle, of group: GroupID) {
        send(.closed(handle, group, requests?.forward(handle)))
    }

    func requestDrained(_ handle: RequestHandle, of group: GroupID) {
        if let progress = requests?.takeProgress(of: handle) { send(.progress(progress)) }
        send(.drained(handle, group))
    }

    func reportProgress() { requests?.collectProgress { send(.progress($0)) } }

    /// Makes the loop check its deadlines again.
    func wake() { thread?.wakeup.signal() }

    func flush() {
        if !commands.isEmpty { thread?.send(commands.takeBatch(), bodyBytes: exchange(&bodyBytes, with: 0)) }
    }

    // MARK: Reports

    /// Performs the loop's calls of the transport, and passes its reports to `body`.
    func receive(_ body: (LoopReport) -> Void) {
        guard let thread else {
            if loop.hasReports { loop.takeReports().forEach(body) }
            return
        }
        for output in thread.takeOutput() {
            requests?.perform(output.transport)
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

import HTTP
import HTTPServer
import NodeServices
import Platform
import Primitives

/// The main event loop's access to a ``ReplicaLoop``, whichever thread runs that.
///
/// Requests travel as commands. Rare work, such as opening a replica or reporting on it, borrows the loop.
final class LoopHandle {
    private let loop: ReplicaLoop
    /// Both are nil for the replicas of the main event loop.
    private let thread: LoopThread?
    private let requests: ForwardedRequests?
    @exclusivity(unchecked) private var commands: [LoopCommand] = []
    /// The most bytes of request bodies that may wait for the thread.
    private let maxBacklogBytes: Int
    private var bodyBytes: Int = 0
    /// An upper bound of the bodies that have been sent, and that the thread has not taken.
    private var backlogBytes: Int = 0
    private var isRequested: Bool = false
    private(set) var isBorrowed: Bool = false

    init(onMainLoop shared: SharedServices) {
        loop = ReplicaLoop(shared: shared)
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
        if thread == nil || isBorrowed { loop.perform(command) } else { commands.append(command) }
    }

    func pass(_ request: RoutedRequest) {
        send(.request(request, requests?.forward(request.handle)))
        guard let thread, !isBorrowed else { return }
        bodyBytes += request.request.body.count
        if backlogBytes + bodyBytes > maxBacklogBytes { backlogBytes = thread.queuedBodyBytes }
        // Only the loop's fair queue knows whom to reject. Waiting for it leaves further input in the kernel.
        if backlogBytes + bodyBytes > maxBacklogBytes { _ = borrow() }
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

    /// Sends the commands, and returns the loop if it is borrowed.
    func flush() {
        guard let thread else { return }
        let bytes: Int = exchange(&bodyBytes, with: 0)
        if isBorrowed {
            isBorrowed = false
            isRequested = false
            thread.endBorrowing()
        } else if !commands.isEmpty {
            backlogBytes += bytes
            thread.send(commands.takeBatch(), bodyBytes: bytes)
        }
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

    // MARK: Borrowing

    func request() {
        if !exchange(&isRequested, with: true) { thread?.ownership.request() }
    }

    /// Waits for the end of the loop's turn. The result and its replicas may be used until ``flush()``.
    func borrow() -> ReplicaLoop {
        guard let thread, !isBorrowed else { return loop }
        request()
        thread.ownership.awaitHandover()
        isBorrowed = true
        thread.beginBorrowing()
        for command in commands.takeBatch() { loop.perform(command) }
        return loop
    }

    /// Calls `body` with the poller of the loop, which must be borrowed.
    func withPoller(main: borrowing Poller, _ body: (borrowing Poller) throws(SystemError) -> Void)
        throws(SystemError)
    {
        if let thread { try thread.withPoller(body) } else { try body(main) }
    }

    func close() {
        _ = borrow()
        thread?.close()
    }
}

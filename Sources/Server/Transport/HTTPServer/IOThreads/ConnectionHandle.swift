public import Platform
public import Reservations
import Synchronization

/// Lets any event loop respond on a connection or stream that another thread owns.
///
/// Its state is late only in ways that the network also is: the client may have closed or read more.
public final class ConnectionHandle: Sendable {
    /// The connection as the application sees it, including the commands that are still on their way.
    public struct State: Sendable {
        /// False once either side has closed the connection.
        public var isOpen: Bool = true
        /// Whether the client waits for a response, or for the rest of one.
        public var awaitsResponse: Bool = true
        /// Whether a stream is in progress.
        public var isStreaming: Bool = false
        var isWatched: Bool = false
        /// Whether the request in flight is a long poll or an endless stream.
        var isOpenEnded: Bool = false
        /// The commands that are on their way to an I/O thread.
        var pendingCount: Int = 0

        var endsAtHalfClose: Bool { awaitsResponse && (isOpenEnded || isWatched) }

        /// Returns false if the connection can't take the command now.
        fileprivate mutating func apply(_ command: ConnectionCommand) -> Bool {
            guard isOpen else { return false }
            switch command {
            case .respond, .render, .endStream:
                guard awaitsResponse else { return false }
                self = State(awaitsResponse: false, isWatched: isWatched, pendingCount: pendingCount)
            case .beginStream(_, let length, let isFinite):
                guard awaitsResponse else { return false }
                isStreaming = true
                if length == nil, !isFinite { isOpenEnded = true }
            case .write, .renderChunk: return isStreaming
            case .watch(let watches): isWatched = watches
            case .beginLongPoll: isOpenEnded = awaitsResponse
            case .close: isOpen = false
            case .reportDrain, .limitUnsent, .enableKeepalive, .rejectArriving: break
            }
            return true
        }
    }

    /// The ID in the server that accepted the connection.
    public let id: ConnectionID
    /// The client's address and TLS details.
    public let info: ConnectionInfo
    /// The output that waits for the client.
    public let output: UnsentBytes
    /// Nil for a stream, which shares its socket.
    public let socket: Int32?
    /// Nil for a stream.
    public let account: ConnectionAccount?
    /// The I/O thread that owns the connection; nil for the thread of the accepting server.
    public let thread: Int?
    private let current: Mutex<State>

    /// Creates the handle of a stream of the accepting server's thread, whose request has just arrived.
    public init(stream id: ConnectionID, info: ConnectionInfo, total: BufferPool) {
        self.id = id
        self.info = info
        output = UnsentBytes(total: total)
        socket = nil
        account = nil
        thread = nil
        current = Mutex(State())
    }

    init(_ slot: borrowing Slot, id: ConnectionID, thread: Int?, total: BufferPool) {
        self.id = id
        self.thread = thread
        info = slot.connectionInfo
        output = UnsentBytes(total: total)
        socket = slot.socket.number
        account = slot.account
        current = Mutex(
            State(
                awaitsResponse: slot.awaitsResponse, isStreaming: slot.isStreaming, isWatched: slot.isWatched,
                isOpenEnded: slot.isOpenEnded))
        output.update(buffered: slot.outputCount)
    }

    /// The current state.
    public var state: State { current.withLock { $0 } }

    /// Records a command that `writer`'s loop is about to send to the owner. If this returns false, the
    /// command must be dropped.
    public func accept(_ command: ConnectionCommand, from writer: Wakeup) -> Bool {
        let isAccepted: Bool = current.withLock { state in
            guard state.apply(command) else { return false }
            state.pendingCount += 1
            return true
        }
        guard isAccepted else { return false }
        if case .close = command { close() } else { output.enqueue(command.outputBytes, by: writer) }
        return true
    }

    /// Records that the I/O thread has taken a command, and returns whether it must now close the connection.
    /// One loop's `close` may overtake the output of another, which the client must still get.
    func completeCommand() -> Bool {
        current.withLock { state in
            state.pendingCount -= 1
            return state.pendingCount == 0 && !state.isOpen
        }
    }

    /// Ends all counts of the connection, and returns its last state.
    @discardableResult public func close() -> State {
        output.close()
        account?.release(isClosed: true)
        return current.withLock {
            let closed: State = State(isOpen: false, awaitsResponse: false, pendingCount: $0.pendingCount)
            return exchange(&$0, with: closed)
        }
    }

    /// Returns false if the connection is closed.
    func beginRequest() -> Bool {
        current.withLock { state in
            state.awaitsResponse = state.isOpen
            return state.isOpen
        }
    }
}

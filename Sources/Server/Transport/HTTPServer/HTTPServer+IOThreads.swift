// Moves connections between two servers: the one that has accepted them, and that of a `ConnectionWorker`.

public import HTTP
public import Platform
public import Primitives
import Reservations

extension HTTPServer {
    /// Parses a request on the thread of its connection. Returns nil to leave that to the application.
    public typealias RequestParser = @Sendable (Request) -> (any ParsedRequest)?

    /// Moves each connection to a thread of the pool once its first request has arrived, unless that request
    /// qualifies for the ``Reserve``. The connection keeps its ID, and all methods work on it as before.
    ///
    /// HTTP/2 connections move only with `makeTunnelHandler`, which is called once on each thread.
    public mutating func distributeConnections(
        over pool: IOThreadPool, on poller: borrowing Poller, parse: RequestParser? = nil,
        makeTunnelHandler: (@Sendable () -> any TunnelHandler)? = nil
    ) throws(SystemError) {
        guard !pool.threads.isEmpty else { return }
        let remote: RemoteConnections = try RemoteConnections(threads: pool.threads)
        try poller.add(
            remote.writer.wakeup.event.descriptor, token: Self.token(tag, Self.reportSlot, 0), for: .read)
        self.remote = remote
        movesTunnels = makeTunnelHandler != nil
        for (thread, channel) in zip(pool.threads, remote.writer.channels) {
            thread.add { [limits, reserve, name, tag, buffers] in
                ConnectionWorker(
                    server: HTTPServer(
                        limits: limits, reserve: reserve, name: name, tag: tag, buffers: buffers),
                    channel: channel, tunnels: makeTunnelHandler?(), parse: parse)
            }
        }
    }

    /// Gives the server's thread a turn; nil without I/O threads.
    public var wakeup: Wakeup? { remote?.writer.wakeup }

    /// Creates the writer of another event loop, which `wakeup` wakes.
    public func makeWriter(waking wakeup: Wakeup) -> ConnectionWriter {
        ConnectionWriter(channels: remote?.writer.channels ?? [], wakeup: wakeup)
    }

    /// Returns a handle with which another event loop can respond to the connection's current request; nil
    /// if the connection is closed. A connection that is to move does so now.
    public mutating func share(_ id: ConnectionID) -> ConnectionHandle? {
        guard let index = table.index(of: id) else { return remote?[id] }
        guard table[index].placement != .moves else {
            move(index, isShared: true)
            return remote?[id]
        }
        table[index].handle?.output.close()
        let handle: ConnectionHandle = ConnectionHandle(
            table[index], id: id, thread: nil, total: buffers.responses)
        table[index].handle = handle
        return handle
    }

    /// Whether an I/O thread has the connection, and would render its response.
    public func isOnIOThread(_ id: ConnectionID) -> Bool { remote?[id] != nil }

    /// Removes and returns what the ``RequestParser`` has made of the connection's current request.
    public func takeParsedRequest(on id: ConnectionID) -> (any ParsedRequest)? {
        remote?.takeParsedRequest(on: id)
    }

    /// Responds to the connection's current request, and renders the response on the connection's thread.
    public mutating func respond(
        to id: ConnectionID, _ response: PendingResponse, at now: Instant, into inbox: inout [Inbound]
    ) {
        perform(.render(response), on: id, at: now, into: &inbox)
    }

    /// Has the connection's I/O thread render and write a stream's chunk of about `bytes`. Returns false if
    /// it has no such thread, or the chunk does not fit.
    public func write(_ id: ConnectionID, bytes: Int, render: @escaping @Sendable () -> [UInt8]) -> Bool {
        limits.allowsOutput(bytes, after: outputCount(of: id))
            && send(.renderChunk(bytes: bytes, render), to: id)
    }

    /// Queues a value for the ``TunnelHandler`` of a thread. It is sent with the next flush.
    public func sendToTunnelHandler(_ value: any Sendable, on thread: Int) {
        remote?.writer.send(.tunnel(value), on: thread)
    }

    /// Removes and returns what the ``TunnelHandler``s have reported, in order.
    public func takeTunnelReports() -> [(thread: Int, value: any Sendable)] {
        guard let remote, !remote.tunnelReports.isEmpty else { return [] }
        return exchange(&remote.tunnelReports, with: [])
    }

    /// Returns the ID that a worker's connection has in the server that accepted it; nil if it is closed.
    public func originalID(of id: ConnectionID) -> ConnectionID? {
        table.index(of: id).flatMap { table[$0].handle?.id }
    }

    // MARK: The server that accepts

    /// A pseudo slot number, whose poller token signals reports from the workers.
    static var reportSlot: UInt32 { .max - 2 }

    /// Decides at a connection's first request, or first HTTP/2 input, where it is served.
    mutating func place(_ index: Int, mayMove: Bool) {
        table[index].placement = mayMove && remote != nil && table[index].reserved == nil ? .moves : .stays
    }

    mutating func move(_ index: Int, isShared: Bool) {
        bodyBytes -= table[index].bodyBytes
        table[index].placement = .stays
        table[index].isBatched = false
        table[index].isTouched = false
        let id: ConnectionID = table.id(at: index)
        let slot: Slot = table.detach(index)
        remote?.add(slot, as: id, isShared: isShared, total: buffers.responses)
    }

    func flushRemote(on poller: borrowing Poller) {
        guard let remote else { return }
        // A client that closes a connection and opens another must not be seen to have both, so this thread
        // can't wait for the worker's report.
        while let id = remote.moved.popLast() {
            guard let socket = remote[id]?.socket else { continue }
            try? poller.set(number: socket, token: token(at: Int(id.slot)), for: .peerClosed)
        }
        remote.writer.flush()
    }

    /// Handles the end of a client's input on a connection that has moved.
    mutating func handleRemoteClose(
        of id: ConnectionID, on poller: borrowing Poller, into inbox: inout [Inbound]
    ) {
        guard let handle = remote?[id], let socket = handle.socket else { return }
        poller.remove(number: socket)
        let state: ConnectionHandle.State = handle.state
        if state.endsAtHalfClose {
            close(id)
            inbox.append(.closed(id))
        } else if !state.awaitsResponse {
            handle.account?.release(isClosed: false)
        }
    }

    mutating func handleReports(into inbox: inout [Inbound]) {
        guard let remote else { return }
        remote.writer.wakeup.reset()
        for (thread, channel) in remote.writer.channels.enumerated() {
            channel.takeReports { handle($0, from: thread, of: remote, into: &inbox) }
        }
    }

    private mutating func handle(
        _ report: consuming WorkerReport, from thread: Int, of remote: RemoteConnections,
        into inbox: inout [Inbound]
    ) {
        switch consume report {
        case .request(let id, let request, let parsed):
            guard remote.recordRequest(parsed, on: id) else { return }
            counters.requests += 1
            inbox.append(.request(id, request))
        case .largeBody(let id, let head):
            guard isOpen(id) else { return }
            remote.arriving[id] = head
            remote.newLargeBodies.insert(id)
        case .drained(let id): if isOpen(id) { inbox.append(.drained(id)) }
        case .closed(let id, _):
            if let state = remote.remove(id, from: thread), state.awaitsResponse || state.isWatched {
                inbox.append(.closed(id))
            }
            counters.closed += 1
            table.release(Int(id.slot))
        case .traffic(let received, let sent):
            counters.bytesReceived += received
            counters.bytesSent += sent
        case .tunnel(let value): remote.tunnelReports.append((thread, value))
        }
    }

    // MARK: A worker's server

    var isWorker: Bool { acceptor == nil }

    mutating func adopt(_ slot: consuming Slot, on poller: borrowing Poller) -> ConnectionID {
        bodyBytes += slot.bodyBytes
        let id: ConnectionID = table.insert(slot)
        let index: Int = Int(id.slot)
        do throws(SystemError) {
            try poller.add(table[index].socket, token: token(at: index), for: table[index].interest)
        } catch {
            remove(index)
            return id
        }
        if table[index].isTunnel {
            tunnelInput.append(table[index].takeTunnelInput(as: id, at: Clock.now()))
            movedInput.waiting.append(exchange(&table[index].memory.input, with: Reservation()))
        }
        if table[index].bodyBytes > Self.smallBody { largeBodies.insert(index) }
        touch(index)
        return id
    }

    func isTunnel(_ id: ConnectionID) -> Bool { table.index(of: id).map { table[$0].isTunnel } ?? false }
    func hasFailed(_ id: ConnectionID) -> Bool { table.index(of: id).map { table[$0].hasFailed } ?? false }
}

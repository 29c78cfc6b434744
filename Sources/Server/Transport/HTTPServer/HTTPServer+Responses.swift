// The API with which the application responds to requests. Output is only buffered here, and is written at
// the end of the event loop iteration. Output for a closed connection is discarded; the application learns of
// the close from a `.closed` event.

public import HTTP
import Platform
public import Primitives
import Reservations

extension HTTPServer {
    /// The limit on a large response's unsent bytes in the socket buffer. By default the kernel would buffer
    /// megabytes, which count against the memory for responses.
    public static var largeOutputInKernel: Int32 { 256 << 10 }

    /// Performs a command, or passes it to the connection's I/O thread. Returns false if the command adds
    /// to a stream, and the connection is closed.
    @discardableResult
    public mutating func perform(
        _ command: ConnectionCommand, on id: ConnectionID, at now: Instant, into inbox: inout [Inbound]
    ) -> Bool {
        guard let index = table.index(of: id) else { return send(command, to: id) }
        switch command {
        case .respond(let response): respond(to: id, response, at: now, into: &inbox)
        case .render(let response): respond(to: id, response.render(), at: now, into: &inbox)
        case .beginStream(let head, let length, let isFinite):
            return beginStream(id, head, length: length, isFinite: isFinite, at: now)
        case .write(let bytes, let mayBatch): return append(bytes, to: id, mayBatch: mayBatch, at: now)
        case .renderChunk(_, let render): return append(render(), to: id, mayBatch: false, at: now)
        case .endStream(let last): endStream(id, last, at: now, into: &inbox)
        case .reportDrain: reportDrain(of: id)
        case .limitUnsent(let bytes): limitUnsent(id, to: bytes)
        case .watch(let isWatched): watch(id, isWatched)
        case .beginLongPoll: beginLongPoll(on: id)
        case .enableKeepalive(let timeout): enableKeepalive(on: id, timeout: timeout)
        case .rejectArriving(let response): rejectArriving(on: id, response, at: now)
        case .close:
            // The output may be from an earlier turn of another thread.
            advance(to: now)
            if table[index].handle != nil, table[index].wantsWrite { writeOutput(index) }
            remove(index)
        }
        return true
    }

    /// Responds to the connection's current request. If a pipelined request is waiting behind it, that
    /// request may be appended to `inbox`.
    public mutating func respond(
        to id: ConnectionID, _ response: Response, at now: Instant, into inbox: inout [Inbound]
    ) {
        guard let index = indexAwaitingResponse(id) else { return forward(.respond(response), to: id) }
        advance(to: now)
        if response.body.count > Self.largeOutputInKernel { limitUnsent(id, to: Self.largeOutputInKernel) }
        table[index].respond(response, at: tickContext)
        touch(index)
        dispatchNextRequest(index, into: &inbox)
    }

    /// Starts a streaming response, and returns false if the connection is closed. If `length` is set, the
    /// body must have exactly that many bytes, including `head.body`. If the client half-closes the
    /// connection, the stream continues only if `length` or `isFinite` is set.
    public mutating func beginStream(
        _ id: ConnectionID, _ head: Response, length: Int? = nil, isFinite: Bool = false, at now: Instant
    ) -> Bool {
        guard let index = indexAwaitingResponse(id) else {
            return send(.beginStream(head, length: length, isFinite: isFinite), to: id)
        }
        advance(to: now)
        table[index].memory.request.release()
        table[index].http.beginStream(head, length: length, isFinite: isFinite, at: tickContext)
        touch(index)
        return true
    }

    /// Appends a chunk to a stream. Returns false if the connection is closed, or if the client reads so
    /// slowly that the output would exceed ``HTTP/Limits/outputBuffer``.
    ///
    /// With `mayBatch`, the chunk may wait briefly for more while many such streams are busy.
    public mutating func write(_ id: ConnectionID, _ bytes: [UInt8], mayBatch: Bool = false, at now: Instant)
        -> Bool
    {
        limits.allowsOutput(bytes.count, after: outputCount(of: id))
            && append(bytes, to: id, mayBatch: mayBatch, at: now)
    }

    private mutating func append(_ bytes: [UInt8], to id: ConnectionID, mayBatch: Bool, at now: Instant)
        -> Bool
    {
        guard let index = indexAwaitingResponse(id) else {
            return send(.write(bytes, mayBatch: mayBatch), to: id)
        }
        advance(to: now)
        let accepted = table[index].http.writeStream(bytes, ignoresLimit: true, at: tickContext)
        if mayBatch, table[index].outputCount < FlushBatch.maxStreamBytes {
            countOutput(of: index)
            if !table[index].isBatched { batch.append(id) }
            table[index].isBatched = true
        } else {
            touch(index)
        }
        return accepted
    }

    /// Returns whether the connection is open and waiting for a response, or for the rest of one.
    public func isWaiting(_ id: ConnectionID) -> Bool {
        indexAwaitingResponse(id) != nil || remote?[id]?.state.awaitsResponse == true
    }

    /// Whether the connection has not been closed.
    public func isOpen(_ id: ConnectionID) -> Bool {
        table.index(of: id) != nil || remote?[id]?.state.isOpen == true
    }

    /// Whether a stream is in progress on the connection.
    public func isStreaming(_ id: ConnectionID) -> Bool {
        indexAwaitingResponse(id).map { table[$0].isStreaming } ?? remote?[id]?.state.isStreaming ?? false
    }

    /// Returns the number of bytes waiting to be written, or 0 if the connection is closed.
    public func outputCount(of id: ConnectionID) -> Int {
        table.index(of: id).map { table[$0].outputCount } ?? remote?[id]?.output.count ?? 0
    }

    /// Requests one ``Inbound/drained(_:)`` event once the connection's output buffer is empty. If the buffer
    /// is already empty, the event follows the next ``flush(at:on:into:)``.
    public mutating func reportDrain(of id: ConnectionID) {
        guard let index = table.index(of: id) else { return forward(.reportDrain, to: id) }
        table[index].reportsDrain = true
        touch(index)
    }

    /// Limits the unsent data in the kernel's socket buffer to about `bytes`, not counting data in flight. A
    /// slow client's backlog then stays in the application, which may be able to discard it.
    public mutating func limitUnsent(_ id: ConnectionID, to bytes: Int32) {
        guard let index = table.index(of: id) else { return forward(.limitUnsent(bytes), to: id) }
        table[index].socket.limitUnsent(to: bytes)
    }

    /// Ends a stream with a final chunk. The next pipelined request may be added to the inbox.
    public mutating func endStream(
        _ id: ConnectionID, _ last: [UInt8] = [], at now: Instant, into inbox: inout [Inbound]
    ) {
        guard let index = indexAwaitingResponse(id) else { return forward(.endStream(last), to: id) }
        advance(to: now)
        table[index].endStream(last, at: tickContext)
        touch(index)
        dispatchNextRequest(index, into: &inbox)
    }

    /// Turns close notification on or off for a connection (unrelated to key watches). While it is on,
    /// ``Inbound/closed(_:)`` is reported as soon as the client closes or half-closes, even without a request
    /// in flight. This detects a crashed peer process, or a client that has abandoned a long poll.
    ///
    /// TCP keepalive also detects a client that vanishes because of a power or network failure
    /// (``enableKeepalive(on:timeout:)``).
    public mutating func watch(_ id: ConnectionID, _ isWatched: Bool = true) {
        guard let index = table.index(of: id) else { return forward(.watch(isWatched), to: id) }
        if isWatched != table[index].isWatched {
            table[index].socket.setKeepalive(timeout: isWatched ? Self.keepaliveTimeout : nil)
        }
        table[index].isWatched = isWatched
        guard isWatched, table[index].peerHasEnded else { return }
        // The client has already closed its side, so the next flush closes the connection.
        touch(index)
    }

    /// Marks the current request as a long poll: if the client closes its side before the response, the
    /// connection is closed and reported as ``Inbound/closed(_:)``. Ordinary requests still get their
    /// response in that case, because the client may only have half-closed.
    public mutating func beginLongPoll(on id: ConnectionID) {
        guard let index = indexAwaitingResponse(id) else { return forward(.beginLongPoll, to: id) }
        table[index].isLongPoll = true
        table[index].memory.request.release()
        if table[index].peerHasEnded { touch(index) }
    }

    /// The TCP keepalive timeout for connections whose closing the application monitors with ``watch(_:_:)``.
    static var keepaliveTimeout: Instant.TimeAmount { .seconds(30) }

    /// Enables TCP keepalive, with a probe every few seconds, and closes the connection if the client's host
    /// is silent for `timeout`. Intended for streams that may be idle for hours.
    public mutating func enableKeepalive(on id: ConnectionID, timeout keepaliveTimeout: Instant.TimeAmount) {
        guard let index = table.index(of: id) else {
            return forward(.enableKeepalive(keepaliveTimeout), to: id)
        }
        table[index].socket.setKeepalive(timeout: keepaliveTimeout)
    }

    /// Returns the time since the last packet from the client's host, or zero if the connection is closed.
    /// With TCP keepalive on and a live client, it rarely exceeds ``Platform/Descriptor/probeInterval``.
    public func silence(of id: ConnectionID) -> Instant.TimeAmount {
        socketNumber(of: id).map(Descriptor.silence(of:)) ?? .zero
    }

    /// Whether the client of an open connection has closed its side.
    public func hasClientEnded(_ id: ConnectionID) -> Bool {
        socketNumber(of: id).map(Descriptor.hasPeerEnded) ?? false
    }

    private func socketNumber(of id: ConnectionID) -> Int32? {
        table.index(of: id).map { table[$0].socket.number } ?? remote?[id]?.socket
    }

    /// Closes a connection immediately and discards its unwritten output. No event is reported.
    public mutating func close(_ id: ConnectionID) {
        if let index = table.index(of: id) { remove(index) } else { forward(.close, to: id) }
    }

    /// Passes a call to the connection's I/O thread, if it has one.
    func forward(_ command: consuming ConnectionCommand, to id: ConnectionID) { _ = send(command, to: id) }

    func send(_ command: consuming ConnectionCommand, to id: ConnectionID) -> Bool {
        guard let remote, let handle = remote[id] else { return false }
        return remote.writer.send(command, to: handle)
    }

    /// Appends the connection's next request to `inbox`, unless an earlier request is still waiting for its
    /// response.
    mutating func dispatchNextRequest(_ index: Int, into inbox: inout [Inbound]) {
        if table[index].needsInputMemory { reserveInput(index) }
        guard !holdsBackRequests(index), let request = table[index].nextRequest(at: tickContext.now) else {
            return
        }
        let isUnproven: Bool = table[index].reserved == .unproven
        if isUnproven || table[index].isAbandoned {
            // Reject a request that does not qualify for the reserve. The rejection needs no
            // `touch`, because the read that delivered the request already marks the connection for flushing.
            guard reserve.matches(request) else {
                return table[index].respond(Self.overloadedResponse, at: tickContext)
            }
            if isUnproven { table[index].reserved = .qualified }
        }
        if table[index].placement == .undecided { place(index, mayMove: !reserve.matches(request)) }
        counters.requests += 1
        inbox.append(.request(table.id(at: index), request))
    }

    private func indexAwaitingResponse(_ id: ConnectionID) -> Int? {
        guard let index = table.index(of: id), table[index].awaitsResponse else { return nil }
        return index
    }
}

// Socket I/O. Reads happen as readiness events arrive; writes happen once, at the end of the event loop
// iteration.

import Glibc
import HTTP
public import Platform
public import Primitives
import Reservations

extension HTTPServer {
    /// Ends the event loop iteration with one write per connection that has output. Appends pipelined
    /// requests and closed connections to `inbox`.
    ///
    /// All ordinary responses are written first, then a bounded number of streaming responses. If streams
    /// remain, ``deadline`` is due immediately, and later calls write them in order.
    public mutating func flush(at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]) {
        defer { flushRemote(on: poller) }
        decrypt(into: &inbox)
        for id in batch.take(at: now) {
            guard let index = table.index(of: id) else { continue }
            table[index].isBatched = false
            touch(index)
        }
        guard !touched.isEmpty || !streams.isEmpty else { return }
        advance(to: now)
        swap(&touched, &settling)
        for slot in settling where needsFlush(slot) {
            if table[Int(slot)].isStreaming {
                streams.append(slot)
            } else {
                flushConnection(Int(slot), on: poller, into: &inbox)
            }
        }
        settling.removeAll(keepingCapacity: true)
        flushStreams(on: poller, into: &inbox)
    }

    /// Writes the output of queued streaming responses, up to the limits for one event loop iteration.
    private mutating func flushStreams(on poller: borrowing Poller, into inbox: inout [Inbound]) {
        var writes = 0
        let sent = counters.bytesSent
        while writes < Self.maxStreamsPerIteration,
            counters.bytesSent - sent < Self.maxStreamBytesPerIteration,
            let slot = streams.next()
        {
            guard needsFlush(slot) else { continue }
            if table[Int(slot)].wantsWrite { writes += 1 }
            flushConnection(Int(slot), on: poller, into: &inbox)
        }
    }

    private func needsFlush(_ slot: UInt32) -> Bool {
        table.isOpen(Int(slot)) && table[Int(slot)].isTouched
    }

    /// The maximum number of streaming responses written per event loop iteration. Writing that many takes
    /// about half a millisecond.
    static let maxStreamsPerIteration = 128
    /// The number of bytes of streaming responses after which an event loop iteration stops writing streams.
    /// The last write may exceed it.
    static let maxStreamBytesPerIteration: UInt64 = 1 << 20

    /// Marks a connection to be flushed at the end of the event loop iteration.
    mutating func touch(_ index: Int) {
        countOutput(of: index)
        guard !table[index].isTouched else { return }
        table[index].isTouched = true
        touched.append(UInt32(index))
    }

    /// Does one read on the connection's socket. If more data remains, the poller reports the socket again.
    mutating func receive(_ index: Int, into inbox: inout [Inbound]) {
        // A half-close discards a stream's output, which may have arrived from another thread in this turn.
        if table[index].isTouched, table[index].isStreaming, table[index].wantsWrite { writeOutput(index) }
        switch table[index].receive(into: buffer.bytes, at: tickContext) {
        case .bytes(let count):
            counters.bytesReceived += UInt64(count)
            table[index].memory.pace?.record(bytes: count, at: tickContext.now)
            // The other tunnels are those of peers.
            if limits.tunnelsHTTP2 || !table[index].isTunnel {
                table[index].dateInput(count, at: tickContext.now, promptUntil: &promptUntil)
            }
        case .end: break
        case .nothing: return
        case .broken: return drop(index, into: &inbox)
        }
        touch(index)
        if table[index].isTunnel {
            table[index].isWatched = true
            if table[index].placement == .undecided {
                table[index].socket.limitUnsent(to: Self.largeOutputInKernel)
                place(index, mayMove: movesTunnels)
            }
            // The input moves with the connection.
            guard table[index].placement == .stays else {
                if !reserveUnparsedInput(index) { drop(index, into: &inbox) }
                return
            }
            let id: ConnectionID = table.id(at: index)
            return tunnelInput.append(table[index].takeTunnelInput(as: id, at: tickContext.now))
        }
        if table[index].bodyBytes != table[index].arrivingBytes { recordBodyProgress(of: index) }
        dispatchNextRequest(index, into: &inbox)
    }

    /// Updates the total size of the partially received request bodies, and notes those that grow large.
    mutating func recordBodyProgress(of index: Int) {
        let count = table[index].arrivingBytes
        if count > Self.smallBody, table[index].bodyBytes <= Self.smallBody { largeBodies.insert(index) }
        bodyBytes += count - table[index].bodyBytes
        table[index].bodyBytes = count
    }

    /// A larger body is reported to the application while it arrives.
    static var smallBody: Int { 64 * 1024 }

    private mutating func flushConnection(
        _ index: Int, on poller: borrowing Poller, into inbox: inout [Inbound]
    ) {
        table[index].isTouched = false
        if table[index].tlsState == .handshake {
            // During a TLS handshake there is no HTTP output to write, so only close the connection or
            // schedule its timeout.
            if table[index].http.shouldClose { return remove(index) }
            return schedule(index, table[index].deadline)
        }
        if table[index].wantsWrite {
            guard writeOutput(index) else { return drop(index, into: &inbox) }
            dispatchNextRequest(index, into: &inbox)
        }
        guard !table[index].finish(at: tickContext) else { return drop(index, into: &inbox) }
        if table[index].takeDrainReport() { inbox.append(.drained(table.id(at: index))) }
        let interest = table[index].wantedInterest
        if interest != table[index].interest {
            table[index].setInterest(interest, at: tickContext.now)
            do throws(SystemError) {
                try poller.change(table[index].socket, token: token(at: index), to: interest)
            } catch {
                return drop(index, into: &inbox)
            }
        }
        guard table[index].placement != .moves else { return move(index, isShared: false) }
        schedule(index, table[index].deadline)
    }

    /// Does one write on the connection's socket. Returns false if the connection is broken.
    @discardableResult mutating func writeOutput(_ index: Int) -> Bool {
        guard let bytes = table[index].write(at: tickContext) else { return false }
        counters.bytesSent += UInt64(bytes)
        recordWrite(of: bytes, on: index)
        return true
    }

    /// Ensures that ``expire(at:on:into:)`` checks a connection no later than its deadline.
    mutating func schedule(_ index: Int, _ deadline: Instant) {
        guard deadline != .never else { return }
        let tick = wheel.tick(for: deadline)
        guard tick < table.scheduled(index) else { return }
        table.setScheduled(index, tick)
        wheel.insert(UInt32(index), at: tick)
    }

    /// Closes a connection. Appends a `.closed` event to `inbox` if a request is in flight or the application
    /// asked to be notified.
    mutating func drop(_ index: Int, into inbox: inout [Inbound]) {
        if table[index].awaitsResponse || table[index].isWatched {
            inbox.append(.closed(table.id(at: index)))
        }
        remove(index)
    }

    /// Closes the connections whose clients have read none of their waiting output for `span`.
    public mutating func dropReaders(
        stalledFor span: Instant.TimeAmount, at now: Instant, into inbox: inout [Inbound]
    ) {
        remote?.writer.broadcast(.dropReaders(stalledFor: span))
        for index in 0..<table.slotCount where table.isOpen(index) {
            if let since = table[index].http.stalledSince, now - since >= span { drop(index, into: &inbox) }
        }
    }

    mutating func remove(_ index: Int) {
        counters.closed += 1
        if let reservation = table[index].reserved {
            if reservation == .unproven { counters.rejected += 1 }
            reserved.removeAll { $0 == UInt32(index) }
        }
        table[index].account.release(isClosed: true)
        bodyBytes -= table[index].bodyBytes
        discardSendQueue(index)
        table[index].memory = SlotMemory()
        if table[index].tlsState == .handshake { table[index].socket.shutDown() }
        guard isWorker, let original = table[index].handle?.id else {
            table[index].handle?.close()
            return table.remove(index)
        }
        let id: ConnectionID = table.id(at: index)
        let socket: ClosedSocket = ClosedSocket(table.detach(index).takeSocket())
        removed.append((id, original, socket))
        table.release(index)
    }
}

extension HTTPServer {
    /// The response for a client over the connection limit.
    static let overloadedResponse = overloadedResponse("too many connections")

    static func overloadedResponse(_ detail: StaticString) -> Response {
        let problem = """
            {"type":"/problems/overloaded","code":"overloaded","title":"Overloaded","status":503,\
            "detail":"\(detail)","applied":"no","retry":"safe"}\n
            """
        var response = Response(
            status: 503, contentType: "application/problem+json", body: Array(problem.utf8))
        response.setField("Retry-After", "1")
        response.closes = true
        return response
    }

    /// How long a connection in a reserved slot (one admitted beyond the connection limit) may take to send
    /// its request head.
    private static let reservedHeadTimeout = Instant.TimeAmount.seconds(1)

    /// The last connections within the limit, this part of it, are ``ConnectionInfo/isScarce``.
    private static let scarceDivisor: Int = 4

    /// A client that has closed its side while it waited this long to be accepted has probably timed out.
    private static let abandonedAfter: Instant.TimeAmount = .milliseconds(500)

    /// Accepts a bounded number of pending connections.
    mutating func acceptPending(on poller: borrowing Poller) {
        guard let acceptor else { return }
        let isBehind: Bool = acceptor.isBehind
        for _ in 0..<Acceptor.maxAcceptsPerIteration {
            let socket = acceptor.accept(at: tickContext.now, on: poller, rejected: &counters.rejected)
            guard let socket else { return }
            counters.accepted += 1
            let peer: SocketAddress? = SocketAddress(connectedTo: socket)
            var address: String = peer?.host ?? ""
            // A dual-stack socket reports an IPv4 client as an IPv4-mapped address.
            if address.hasPrefix("::ffff:"), address.contains(".") { address.removeFirst("::ffff:".count) }
            let session: Reservation? =
                table.count - reserved.count < maxConnections ? reserveSession(for: address) : nil
            let isReserved: Bool = session == nil
            guard !isReserved || reserved.count < reserve.slots || dropUnproven() else {
                counters.rejected += 1
                counters.closed += 1
                continue
            }
            var connectionInfo = ConnectionInfo(address: address)
            connectionInfo.isRemote = true
            if let peer { connectionInfo.isRemote = !peer.isLocal(to: socket) }
            connectionInfo.isScarce =
                maxConnections - table.count <= maxConnections / Self.scarceDivisor
                || !buffers.connections.hasSpare
            // Serving clients that have given up would make those behind them time out too.
            let isAbandoned: Bool = isBehind && socket.isAbandoned(after: Self.abandonedAfter)
            let http =
                isReserved || isAbandoned
                ? reservedConnection(for: connectionInfo)
                : Connection(limits: limits, at: tickContext, admission: admission(for: connectionInfo))
            let id: ConnectionID = table.insert(
                Slot(socket: socket, http: http, connectionInfo: connectionInfo, accounts: accounts))
            let index: Int = Int(id.slot)
            table[index].isAbandoned = isAbandoned
            if let session {
                table[index].memory.session = session
            } else {
                table[index].reserved = .unproven
                reserved.append(UInt32(index))
            }
            do throws(SystemError) {
                try poller.add(table[index].socket, token: token(at: index), for: .read)
            } catch {
                // Adding the socket to epoll failed because of the kernel's limit on watched descriptors.
                // Reject the connection, as when descriptors run out.
                if !isReserved { counters.rejected += 1 }
                remove(index)
                continue
            }
            schedule(index, table[index].deadline)
        }
    }

    /// Frees one of the slots reserved beyond the connection limit, by closing the oldest connection there
    /// that has not sent a qualifying request. This keeps silent clients from occupying all reserved slots.
    private mutating func dropUnproven() -> Bool {
        let oldest = reserved.first { table[Int($0)].reserved == .unproven }
        guard let oldest else { return false }
        remove(Int(oldest))
        return true
    }

    /// Creates the HTTP state for a connection that may only send requests that qualify for the reserve. It
    /// has a short timeout for the request head, and rejects any other request before reading its body.
    private func reservedConnection(for connectionInfo: ConnectionInfo) -> Connection {
        var limits = limits
        (limits.headTimeout, limits.tunnelsHTTP2) = (Self.reservedHeadTimeout, false)
        return Connection(
            limits: limits, at: tickContext, admission: admission(for: connectionInfo, isReserved: true))
    }

    /// Returns the admission check for this connection's requests, or nil if all are admitted.
    func admission(for connectionInfo: ConnectionInfo, isReserved: Bool = false) -> Connection.Admission? {
        let (reserve, admission) = (reserve, admission)
        if isReserved {
            return { request in
                reserve.matches(request) ? admission?(request, connectionInfo) : Self.overloadedResponse
            }
        }
        guard let admission else { return nil }
        return { request in admission(request, connectionInfo) }
    }
}

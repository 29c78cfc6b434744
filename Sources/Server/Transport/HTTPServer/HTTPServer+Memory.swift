// Reserves the memory of each connection's input and output in the node's `BufferBudget`.

import HTTP
import Platform
import Primitives
import Reservations

extension HTTPServer {
    /// A socket's send queue is measured after this much output, so that small responses rarely pay for it.
    private static let bytesPerMeasurement: Int = 16 << 10
    /// What the kernel accepts for a socket that is not being read.
    private static let receiveWindow: Int = 192 << 10
    private static let checkInterval: (min: Instant.TimeAmount, max: Instant.TimeAmount) = (
        .milliseconds(10), .milliseconds(500)
    )

    // MARK: Connections

    /// Linux's default size of a receive buffer.
    static let usualReceiveBuffer: Int = 128 << 10
    /// The measured memory of an idle connection, and what its sessions add.
    private static let sessionBytes: (http: Int, tls: Int, http2: Int) = (3 << 10, 18 << 10, 14 << 10)

    /// Makes new connections start with a receive buffer of at most this size. The kernel fills it before the
    /// node can reject a request, and enlarges it only as the node reads.
    public mutating func limitReceiveBuffers(to bytes: Int) {
        receiveBufferBytes = min(bytes, Self.usualReceiveBuffer)
        if bytes < Self.usualReceiveBuffer { acceptor?.setInitialReceiveBuffer(to: bytes) }
    }

    /// Reserves the memory of a new connection, as if it used every protocol that the port offers.
    func reserveSession(for address: String) -> Reservation? {
        let bytes: Int =
            receiveBufferBytes + Self.sessionBytes.http + (handshakes == nil ? 0 : Self.sessionBytes.tls)
            + (limits.tunnelsHTTP2 ? Self.sessionBytes.http2 : 0)
        var session: Reservation = Reservation()
        return session.resize(to: bytes, in: buffers.connections, for: address.hashValue) ? session : nil
    }

    // MARK: Input

    /// Reserves what the parser has just learnt of: a body's whole length as soon as the head declares it.
    /// A client that gets none is rejected at once, because its data would fill the kernel while it waited.
    mutating func reserveInput(_ index: Int) {
        if !reserveRequest(index) || !reserveUnparsedInput(index) {
            return refuseInput(index, "too many large requests at a time")
        }
        guard table[index].isReceivingBody || table[index].memory.input.bytes > 0 else {
            return table[index].memory.pace = nil
        }
        guard table[index].memory.pace == nil, !table[index].receivesRaftTraffic(reserve) else { return }
        let pace: UploadPace = UploadPace(in: buffers.requests, at: tickContext.now)
        table[index].memory.pace = pace
        table[index].memory.nextCheck = min(table[index].memory.nextCheck, pace.deadline)
    }

    private mutating func reserveRequest(_ index: Int) -> Bool {
        let bytes: Int = table[index].requestBytes
        guard !table[index].awaitsResponse, bytes != table[index].memory.request.bytes,
            bytes > BufferPool.smallBytes || table[index].memory.request.bytes > 0
        else { return true }
        let pool: BufferPool =
            table[index].receivesRaftTraffic(reserve) ? buffers.peerRequests : buffers.requests
        let owner: Int = table[index].connectionInfo.address.hashValue
        return table[index].memory.request.resize(to: bytes, in: pool, for: owner)
    }

    mutating func reserveUnparsedInput(_ index: Int) -> Bool {
        let bytes: Int = table[index].inputBytes + (table[index].isInputPaused ? Self.receiveWindow : 0)
        guard bytes != table[index].memory.input.bytes else { return true }
        let pool: BufferPool = buffers.requests
        let owner: Int = table[index].connectionInfo.address.hashValue
        return table[index].memory.input.resize(to: bytes, in: pool, for: owner)
    }

    private mutating func refuseInput(_ index: Int, _ detail: StaticString) {
        table[index].http.refuseInput(Self.overloadedResponse(detail), at: tickContext)
        if !table[index].awaitsResponse { table[index].memory.request.release() }
        table[index].memory.input.release()
        table[index].memory.pace = nil
        recordBodyProgress(of: index)
        touch(index)
    }

    // MARK: Output

    /// Whether the next pipelined request waits until the client has read the earlier responses.
    func holdsBackRequests(_ index: Int) -> Bool {
        table[index].memory.output.bytes > 0 && !buffers.responses.hasSpare && !table[index].isTunnel
    }

    @inline(__always) mutating func countOutput(of index: Int) {
        let bytes: Int = table[index].outputMemory
        guard bytes != table[index].memory.output.bytes else { return }
        let pool: BufferPool = buffers.responses
        table[index].memory.output.hold(bytes, in: pool)
    }

    @inline(__always) mutating func recordWrite(of bytes: Int, on index: Int) {
        table[index].memory.unmeasuredBytes += bytes
        if table[index].memory.unmeasuredBytes >= Self.bytesPerMeasurement { measureSendQueue(index) }
        countOutput(of: index)
    }

    private mutating func measureSendQueue(_ index: Int) {
        let hasWritten: Bool = exchange(&table[index].memory.unmeasuredBytes, with: 0) > 0
        // A peer's channel limits its own queue, and must not be taken for a slow client.
        guard limits.tunnelsHTTP2 || !table[index].isTunnel else { return }
        let pool: BufferPool = buffers.sockets
        let queued: Int = table[index].socket.unacknowledgedBytes
        table[index].memory.socket.hold(queued, in: pool)
        let counted: Int = table[index].memory.socket.bytes
        table[index].http.recordSendQueue(counted, at: tickContext)
        guard counted > 0 else { return }
        if hasWritten, !buffers.responses.hasSpare {
            table[index].socket.limitUnsent(to: Int32(Self.bytesPerMeasurement))
        }
        let stalled: Instant.TimeAmount =
            tickContext.now - (table[index].http.stalledSince ?? tickContext.now)
        let next: Instant =
            tickContext.now + min(max(stalled, Self.checkInterval.min), Self.checkInterval.max)
        table[index].memory.nextCheck = min(table[index].memory.nextCheck, next)
    }

    /// The kernel would keep the output of a closed socket for minutes, where no budget counts it.
    func discardSendQueue(_ index: Int) {
        guard table[index].memory.socket.bytes > 0, buffers.responses.used > buffers.responses.limit / 8,
            table[index].socket.unacknowledgedBytes > BufferPool.smallBytes
        else { return }
        table[index].socket.resetOnClose()
    }

    // MARK: Timers

    /// Accounts for what the client has received, and takes back the memory of an upload that stalls.
    mutating func checkMemory(of index: Int, into inbox: inout [Inbound]) {
        table[index].memory.nextCheck = .never
        if table[index].memory.socket.bytes > 0 {
            measureSendQueue(index)
            countOutput(of: index)
        }
        if table[index].memory.pace?.mustYield(in: buffers.requests, at: tickContext.now) == true {
            refuseInput(index, "the request arrives too slowly while others need its memory")
        }
        if let pace = table[index].memory.pace {
            let next: Instant = max(pace.deadline, tickContext.now + Self.checkInterval.max)
            table[index].memory.nextCheck = min(table[index].memory.nextCheck, next)
        }
        if table[index].tlsState != .handshake { dispatchNextRequest(index, into: &inbox) }
    }
}

extension Slot {
    var requestBytes: Int { http.requestBytes }
    var inputBytes: Int { http.inputBytes }
    var isReceivingBody: Bool { http.isReceivingBody && memory.request.bytes > 0 }
    fileprivate var isInputPaused: Bool { inputBytes > 0 && !http.wantsRead }

    /// False for a small request, which must not pay for reservations.
    var needsInputMemory: Bool {
        max(requestBytes, inputBytes) > BufferPool.smallBytes || memory.pace != nil
            || memory.input.bytes + memory.request.bytes > 0
    }

    /// A buffer keeps twice the size of a small response for reuse, which does not count.
    var outputMemory: Int {
        let buffered: Int = http.bufferedOutput
        let isSmall: Bool = buffered <= 2 * BufferPool.smallBytes && outputCount <= BufferPool.smallBytes
        return (isSmall ? 0 : buffered) + memory.socket.bytes
    }

    fileprivate func receivesRaftTraffic(_ reserve: HTTPServer.Reserve) -> Bool {
        http.pendingRequest.map(reserve.matches) == true
    }
}

import HTTP
import Platform
import Primitives
import Reservations
import Security

/// An open connection: its socket, its HTTP state, and its pending work in this event loop iteration.
struct Slot: ~Copyable {
    let socket: Descriptor
    var http: Connection
    /// The events that the poller watches for.
    private(set) var interest: Poller.Interest = .read
    /// Whether the socket's buffer is full, so that writing waits for the poller.
    var isBlocked = false
    /// Whether the slot is in the server's list of slots to flush.
    var isTouched = false
    /// Whether the connection is in the server's ``FlushBatch``.
    var isBatched = false
    /// Whether a request was passed to the application and its response is not complete yet.
    var awaitsResponse = false
    /// Whether the application is notified when the connection closes, even if no request is in flight.
    var isWatched = false
    /// Whether the request in flight is cancelled when the client closes its side of the connection.
    var isLongPoll = false
    /// Whether the application is to be notified once all buffered output has been written.
    var reportsDrain = false
    /// The connection's share of ``HTTPServer/bodyBytes``.
    var bodyBytes = 0
    var memory: SlotMemory = SlotMemory()
    let account: ConnectionAccount
    /// Whether the last response was an error.
    var hasFailed: Bool = false
    /// Set if the connection was admitted beyond the connection limit, into one of the slots reserved for
    /// special requests.
    var reserved: Reserved?
    /// Whether the client gave up while the connection waited in a long accept queue.
    var isAbandoned: Bool = false

    private var arrivals: ArrivalTimes = ArrivalTimes()
    private var receivedBytes: Int = 0
    /// How long the input of the last read had waited.
    private var socketWait: Instant.TimeAmount = .zero

    var placement: Placement = .undecided
    /// Set once another thread may respond on the connection.
    var handle: ConnectionHandle?

    var tlsState = TLSState.unknown
    /// The client's address and TLS details.
    private(set) var connectionInfo: ConnectionInfo
    /// The TLS session. It is stored here to keep the unowned `encryption` reference valid.
    private var session: TLSSession?
    private var encryption: TLSSession.Reference?

    enum TLSState {
        /// The client has not sent anything yet.
        case unknown
        case none
        /// Another thread is performing the handshake, so the socket must not be used.
        case handshake
        case established
    }

    enum Placement {
        case undecided, stays
        /// The next flush moves the connection to an I/O thread.
        case moves
    }

    enum Reserved {
        /// The client has not sent a request yet, or its request was rejected.
        case unproven
        /// The first request qualified for a reserved slot.
        case qualified
    }

    init(
        socket: consuming Descriptor, http: Connection, connectionInfo: ConnectionInfo, accounts: AccountTable
    ) {
        account = ConnectionAccount(in: accounts)
        self.socket = socket
        self.http = http
        self.connectionInfo = connectionInfo
    }
}

// Forwarding accessors for `http`. Accessing `table[index].http` directly would copy the HTTP state and
// retain all its buffers each time; these methods use it in place.
extension Slot {
    /// The result of a read.
    enum ReadResult {
        case bytes(Int)
        case end
        case nothing
        case broken
    }

    /// Reads TLS records for a later ``receive(into:at:)``. Returns false if the connection is not encrypted.
    mutating func fetch(through buffer: UnsafeMutableRawBufferPointer) -> Bool {
        encryption?.fetch(through: buffer) != nil
    }

    /// Reads once and passes the bytes to the HTTP parser.
    mutating func receive(into buffer: UnsafeMutableRawBufferPointer, at tickContext: TickContext)
        -> ReadResult
    {
        switch encryption?.receive(into: buffer) ?? socket.receive(into: buffer) {
        case .transferred(let count):
            account.add(bytes: count)
            http.received(UnsafeRawBufferPointer(rebasing: buffer[..<count]), at: tickContext)
            // TLS may deliver the end of the stream together with data. A plain socket reports it on the next
            // read.
            if encryption?.hasEnded == true { http.receivedEnd(at: tickContext) }
            return .bytes(count)
        case .endOfStream:
            http.receivedEnd(at: tickContext)
            return .end
        case .blocked: return .nothing
        case .broken: return .broken
        }
    }

    /// Finds how long the `count` bytes that were just read have waited.
    mutating func dateInput(_ count: Int, at now: Instant, promptUntil: inout Instant) {
        receivedBytes += count
        socketWait = .zero
        guard arrivals.nextSample <= now || arrivals.hasSamples, isTunnel || promptUntil <= now else {
            return
        }
        let offset: Int = encryption?.receivedBytes ?? receivedBytes
        if arrivals.nextSample <= now {
            // In this order, bytes that arrive between the calls do not look older than they are.
            let unread: Int = socket.unreadBytes
            let arrival: Instant = socket.newestInputAge.map { Clock.now().earlier(by: $0) } ?? now
            arrivals.record(unread: unread, after: offset, arrivedAt: arrival, at: now)
        }
        socketWait = arrivals.wait(upTo: offset, at: now)
        // Sockets are read in the order in which they became ready.
        if socketWait == .zero, !isTunnel { promptUntil = now + ArrivalTimes.promptInterval }
    }

    mutating func takeTunnelInput(as id: ConnectionID, at now: Instant) -> TunnelInput {
        (id, http.takeTunnelInput(), now.earlier(by: socketWait))
    }

    /// Routes all further reads and writes through this TLS session.
    mutating func encrypt(by session: consuming TLSSession, _ certificate: ClientCertificate?) {
        encryption = session.reference
        self.session = consume session
        tlsState = .established
        connectionInfo.isEncrypted = true
        connectionInfo.certificate = certificate
    }

    consuming func takeSocket() -> Descriptor { socket }

    /// Whether the client's certificate is no longer accepted.
    var isCertificateWithdrawn: Bool { encryption?.isWithdrawn == true }

    /// Returns the connection's next request, or nil if there is none or an earlier one is still in flight.
    /// The application must respond to the returned request.
    mutating func nextRequest(at now: Instant) -> Request? {
        guard !awaitsResponse, var request = http.nextRequest() else { return nil }
        request.socketWait = socketWait
        if request.body.count > BufferPool.smallBytes {
            request.reservation = memory.request.token
        } else {
            memory.request.release()
        }
        memory.pace?.renew(at: now)
        awaitsResponse = true
        return request
    }

    /// Responds to the request in flight.
    mutating func respond(_ response: Response, at tickContext: TickContext) {
        (awaitsResponse, isLongPoll) = (false, false)
        memory.request.release()
        hasFailed = response.status >= 400
        http.respond(response, at: tickContext)
    }

    /// Ends the current stream.
    mutating func endStream(_ last: [UInt8], at tickContext: TickContext) {
        (awaitsResponse, isLongPoll) = (false, false)
        http.endStream(last, at: tickContext)
    }

    /// Whether there is output and the socket is not blocked.
    var wantsWrite: Bool { !isBlocked && http.outputCount > 0 }

    /// Writes the buffered output once. Returns the number of bytes written, or nil if the connection is
    /// broken.
    mutating func write(at tickContext: TickContext) -> Int? {
        let waiting = http.outputCount
        // Copy the socket number first. Capturing the socket in the closure would borrow the slot and force a
        // copy of `http`.
        let (number, encryption) = (socket.number, encryption)
        switch http.withOutput({ encryption?.send($0) ?? Descriptor.send($0, to: number) }) {
        case .transferred(let count):
            isBlocked = count < waiting
            http.wrote(count, at: tickContext)
            account.add(bytes: count)
            handle?.output.update(buffered: http.outputCount)
            return count
        case .blocked:
            isBlocked = true
            return 0
        case .endOfStream, .broken:
            return nil
        }
    }

    /// Shuts down the socket's sending side if the HTTP state machine requests it. Returns true if the
    /// connection should be closed.
    mutating func finish(at tickContext: TickContext) -> Bool {
        if http.wantsShutdown {
            encryption?.finishSending()
            // After the shutdown, anything that the client still sends is discarded, so stop decrypting it.
            encryption = nil
            socket.finishSending()
            http.didShutdown(at: tickContext)
        }
        return http.shouldClose || (isWatched || isLongPoll) && http.peerHasEnded
    }

    /// The events that the poller should watch for.
    var wantedInterest: Poller.Interest {
        var interest: Poller.Interest = http.wantsRead ? .read : []
        if isBlocked { interest.insert(.write) }
        return interest
    }

    mutating func setInterest(_ new: Poller.Interest, at now: Instant) {
        if !interest.contains(.read) { arrivals.pausedUntil = now }
        interest = new
    }

    /// The connection's next timeout.
    var deadline: Instant { min(http.deadline, memory.nextCheck) }

    /// The number of bytes received of an incomplete request body.
    var arrivingBytes: Int { http.partialBodyBytes }

    var isStreaming: Bool { http.isStreaming }
    var isTunnel: Bool { http.isTunnel }
    var isOpenEnded: Bool { isLongPoll || http.isStreamingEndlessly }

    /// Returns true if the application has asked for a drain notification and the output buffer is now empty.
    /// Returns true only once per requested notification.
    mutating func takeDrainReport() -> Bool {
        guard reportsDrain, http.outputCount == 0 else { return false }
        reportsDrain = false
        return true
    }

    /// The number of bytes waiting to be written.
    var outputCount: Int { http.outputCount }

    /// Whether the client has closed its side of the connection.
    var peerHasEnded: Bool { http.peerHasEnded }

    /// Handles the connection's timeout if it has passed.
    mutating func expire(at tickContext: TickContext) {
        if http.deadline <= tickContext.now { http.expire(at: tickContext) }
    }
}

public import HTTP
public import Platform
public import Primitives
public import Reservations
public import Security

/// An HTTP/1.1 server without its own thread. It drives ``HTTP/Connection``s on the ``Platform/Poller`` of
/// its owner, the application's event loop.
///
/// In each iteration, the owner waits on the poller, calls `handle` for each ready token that the server
/// `owns`, calls `expire`, processes the inbox of ``Inbound`` events (responding now or later), and calls
/// `flush`. An iteration's output for one connection is written in a single system call. If the inbox is not
/// empty after `flush`, the next wait must not block.
public struct HTTPServer: ~Copyable {
    /// The server's counters since it was created.
    public struct Counters: Sendable, Equatable {
        /// Accepted connections, including those over the limit.
        public var accepted: UInt64 = 0
        /// Connections over ``HTTPServer/maxConnections`` that did not qualify for a reserved slot, and
        /// accepts that failed for lack of descriptors or memory.
        public var rejected: UInt64 = 0
        /// Connections that were closed, for any reason.
        public var closed: UInt64 = 0
        /// Requests passed to the application.
        public var requests: UInt64 = 0
        /// Failed TLS handshakes.
        public var failedHandshakes: UInt64 = 0
        /// Bytes read from sockets.
        public var bytesReceived: UInt64 = 0
        /// Bytes written to sockets.
        public var bytesSent: UInt64 = 0

        /// Creates zeroed counters.
        public init() {}
    }

    /// Connection slots beyond ``HTTPServer/maxConnections`` that are reserved for certain requests, so that
    /// those get through under any load.
    ///
    /// A connection over the limit holds a reserved slot until its first request arrives. If that request
    /// does not qualify, it gets a 503 response and the connection is closed.
    public struct Reserve: Sendable {
        /// The number of reserved slots.
        public var slots: Int
        /// Returns whether a request qualifies for a reserved slot. Its body may not have arrived yet.
        public var matches: @Sendable (Request) -> Bool

        /// Reserves slots for the requests that `matches` accepts. By default no request matches, and the
        /// slots are used only to send a 503 response to clients over the limit.
        public init(slots: Int = 128, matches: @escaping @Sendable (Request) -> Bool = { _ in false }) {
            self.slots = slots
            self.matches = matches
        }
    }

    /// Admits or rejects a request after its head has arrived and before its body is read, like
    /// ``HTTP/Connection/Admission``.
    public typealias Admission = @Sendable (Request, ConnectionInfo) -> Response?

    /// The maximum number of open connections, not counting the ``Reserve``.
    public var maxConnections: Int = .max
    /// The counters since the server was created.
    public internal(set) var counters = Counters()

    /// The limits of each connection.
    public let limits: Limits
    let name: String
    let tag: UInt8
    private(set) var admission: Admission?
    private(set) var handshakes: HandshakeWorker?
    var waitingHandshakes: HandshakeQueue = HandshakeQueue()
    var finishedHandshakes: [HandshakeWorker.Completion] = []
    /// The connections whose TLS records were read in this event loop iteration and are not decrypted yet.
    var pendingDecryption: [ConnectionID] = []
    private(set) var reserve: Reserve
    /// The connections that were admitted beyond ``maxConnections`` into reserved slots, oldest first.
    var reserved: [UInt32] = []
    /// Nil in a worker's server.
    private(set) var acceptor: Acceptor?
    var table = ConnectionTable()
    var wheel: TimerWheel
    var tickContext: TickContext
    /// Until then, HTTP/1.1 input is taken to be new, because that of another connection just was.
    var promptUntil: Instant = .zero
    /// The slot numbers of the connections to flush at the end of this event loop iteration.
    var touched: [UInt32] = []
    var settling: [UInt32] = []
    /// The slot numbers of the connections that have streaming output waiting to be written.
    var streams = FIFO<UInt32>()
    var batch = FlushBatch()
    var due: [(slot: UInt32, tick: Int64)] = []
    /// The total size of the request bodies that are still arriving on this thread.
    var bodyBytes = 0
    /// The slot numbers of the connections whose partially received request body has grown large since the
    /// last call of ``takeLargeBodies()``.
    var largeBodies: Set<Int> = []
    /// The bytes that tunnels have received since the last call of ``takeTunnelInput()``.
    var tunnelInput: [TunnelInput] = []
    /// The memory of the input that has come with moved tunnels: in ``tunnelInput``, and in the batch that
    /// was taken last, which is parsed before the next is taken.
    var movedInput: (waiting: [Reservation], taken: [Reservation]) = ([], [])
    /// The memory for input and output, on all threads. Several servers can share it.
    public let buffers: BufferBudget
    /// What the kernel may receive for a new connection.
    var receiveBufferBytes: Int = HTTPServer.usualReceiveBuffer
    /// The connections on I/O threads; nil without such threads.
    var remote: RemoteConnections?
    var movesTunnels: Bool = false
    /// In a worker's server, the connections that were removed since the worker last looked.
    var removed: [(id: ConnectionID, original: ConnectionID, socket: ClosedSocket)] = []
    /// The connection and byte totals of each client.
    public let accounts: AccountTable = AccountTable()
    /// The read buffer that all connections share. After a read, a connection copies out only the bytes of a
    /// request that is still incomplete.
    let buffer: ReceiveBuffer
    private let addressOnly = AddressOnlyMarker()

    /// Listens on `host:port` (`:port` for all interfaces, port 0 for any port), but does not accept yet.
    ///
    /// `name` is sent in the `Server` header field. `tag` is the top byte of every poller token of this
    /// server, so that the caller can distinguish them from its own tokens. `admission` may reject a request
    /// before its body is read. With `handshakes`, clients may use TLS; plaintext clients are still served
    /// unless `admission` or the application rejects them.
    public init(
        listeningOn address: String, limits: Limits = Limits(), maxConnections: Int = 10_000,
        reserve: Reserve = Reserve(), name: String = "parley", tag: UInt8 = 0x48,
        buffers: BufferBudget = BufferBudget(), handshakes: HandshakeWorker? = nil,
        admission: Admission? = nil
    ) throws(ListenError) {
        precondition(maxConnections > 0 && reserve.slots > 0)
        self.init(limits: limits, reserve: reserve, name: name, tag: tag, buffers: buffers)
        acceptor = try Acceptor(listeningOn: address, token: Self.token(tag, .max, 0))
        self.maxConnections = maxConnections
        self.handshakes = handshakes
        self.admission = admission
    }

    /// Creates a server that does not listen.
    init(limits: Limits, reserve: Reserve, name: String, tag: UInt8, buffers: BufferBudget) {
        self.buffers = buffers
        self.limits = limits
        self.reserve = reserve
        self.name = name
        self.tag = tag
        let now: Instant = Clock.now()
        wheel = TimerWheel(at: now)
        tickContext = TickContext(now: now, wallTime: Clock.wallTime(), server: name)
        buffer = ReceiveBuffer(capacity: 64 * 1024)
    }

    /// The listening address, with the actual port.
    public var boundAddress: SocketAddress {
        guard let address = acceptor?.address else { preconditionFailure("a worker's server has no address") }
        return address
    }

    /// Counts a connection's usage against one of the ``accounts``. Returns whether it was there already.
    @discardableResult public func assign(_ id: ConnectionID, to account: Int) -> Bool {
        (table.index(of: id).map { table[$0].account } ?? remote?[id]?.account)?.assign(to: account) ?? false
    }

    /// Changes the number of reserved slots. Connections that already hold one stay open.
    public mutating func setReservedSlots(_ count: Int) {
        precondition(count > 0)
        reserve.slots = count
    }

    /// The number of open connections, including those in reserved slots.
    public var openConnections: Int { table.count }

    /// When ``expire(at:on:into:)`` and ``flush(at:on:into:)`` are due.
    public var deadline: Instant {
        guard streams.isEmpty, remote?.writer.hasCommands != true else { return .zero }
        return min(wheel.deadline, acceptor?.resumesAt ?? .never, batch.deadline)
    }

    /// Whether a token that the poller reports is one of this server's.
    public func owns(_ token: UInt64) -> Bool { UInt8(token >> 56) == tag }

    /// Starts accepting connections.
    public mutating func register(with poller: borrowing Poller) throws(SystemError) {
        try acceptor?.start(on: poller)
        guard let handshakes else { return }
        try poller.add(
            handshakes.finished.wakeup.descriptor, token: Self.token(tag, Self.handshakeEventSlot, 0),
            for: .read)
    }

    /// A pseudo slot number that no connection uses. A poller token with this number signals that TLS
    /// handshakes have finished.
    private static var handshakeEventSlot: UInt32 { .max - 1 }

    /// Starts a graceful shutdown. Each connection closes after at most one more response, to a request that
    /// is in flight or arriving. Idle connections close now. Connections passed to ``watch(_:_:)``, and
    /// connections accepted later, are not affected.
    public mutating func finishConnections(at now: Instant) {
        advance(to: now)
        remote?.writer.broadcast(.finishConnections)
        for index in 0..<table.slotCount where table.isOpen(index) && !table[index].isWatched {
            table[index].http.drain(at: tickContext)
            touch(index)
        }
    }

    /// Whether all connections have closed, except those passed to ``watch(_:_:)``.
    public var isDrained: Bool {
        !(0..<table.slotCount).contains { table.isOpen($0) && !table[$0].isWatched }
            && remote?.isDrained != false
    }

    /// Stops new TCP handshakes but lets those in progress complete, so that the owner can stop the server
    /// shortly afterwards without resetting any client.
    public func dropNewConnections() { acceptor?.dropNewConnections() }

    /// Handles a readiness event for one of the server's tokens, and adds the resulting events to the inbox.
    public mutating func handle(
        _ ready: Poller.Ready, at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]
    ) {
        advance(to: now)
        let slot = UInt32(truncatingIfNeeded: ready.token)
        guard slot != .max else { return acceptPending(on: poller) }
        guard slot != Self.handshakeEventSlot else {
            return handleFinishedHandshakes(on: poller, into: &inbox)
        }
        guard slot != Self.reportSlot else { return handleReports(into: &inbox) }
        let index = Int(slot)
        // Ignore a stale event for an earlier connection that used the same slot.
        guard token(at: index) == ready.token else { return }
        guard table.isOpen(index) else {
            return handleRemoteClose(of: table.id(at: index), on: poller, into: &inbox)
        }
        if ready.isWritable && table[index].isBlocked {
            table[index].isBlocked = false
            touch(index)
        }
        if ready.isReadable && table[index].interest.contains(.read) {
            if handshakes != nil, beginsHandshake(index, on: poller) { return }
            if table[index].fetch(through: buffer.bytes) {
                return pendingDecryption.append(table.id(at: index))
            }
            receive(index, into: &inbox)
        } else if ready.hasFailed {
            drop(index, into: &inbox)
        }
    }

    /// Reads from a connection without waiting for its readiness event, and goes on while a body is arriving.
    public mutating func read(
        _ id: ConnectionID, at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]
    ) {
        for _ in 0..<Self.maxConsecutiveReads {
            guard let index = table.index(of: id) else { return }
            let received: UInt64 = counters.bytesReceived
            handle(
                Poller.Ready(token: token(at: index), isReadable: true, isWritable: true), at: now,
                on: poller, into: &inbox)
            decrypt(into: &inbox)
            guard counters.bytesReceived > received, isReceivingBody(id) else { return }
        }
    }

    private static let maxConsecutiveReads: Int = 16

    /// Whether any connection has received a part of a request body.
    public var isReceivingBodies: Bool { bodyBytes > 0 }

    /// Whether a connection has received a part of a request body.
    public func isReceivingBody(_ id: ConnectionID) -> Bool {
        table.index(of: id).map { table[$0].bodyBytes > 0 } ?? false
    }

    /// Handles the connections whose deadline has passed. Call ``flush(at:on:into:)`` afterwards.
    public mutating func expire(at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]) {
        advance(to: now)
        acceptor?.resume(at: now, on: poller)
        guard wheel.deadline <= now else { return }
        wheel.advance(to: now, into: &due)
        for (slot, tick) in due {
            let index = Int(slot)
            guard table.scheduled(index) == tick else { continue }
            table.setScheduled(index, TimerWheel.none)
            guard table.isOpen(index) else { continue }
            if table[index].tlsState == .handshake, table[index].deadline <= now {
                // Close a timed-out TLS handshake without an HTTP error response, because none can be sent
                // before the handshake has finished.
                remove(index)
                continue
            }
            table[index].expire(at: tickContext)
            if table[index].memory.nextCheck <= now { checkMemory(of: index, into: &inbox) }
            touch(index)
        }
        due.removeAll(keepingCapacity: true)
    }

    mutating func advance(to now: Instant) {
        if now != tickContext.now { tickContext.advance(to: now, wallTime: Clock.wallTime()) }
    }

    static func token(_ tag: UInt8, _ slot: UInt32, _ generation: UInt32) -> UInt64 {
        UInt64(tag) << 56 | UInt64(generation & 0xff_ffff) << 32 | UInt64(slot)
    }

    func token(at index: Int) -> UInt64 {
        let id = table.id(at: index)
        return Self.token(tag, id.slot, id.generation)
    }
}

/// A reusable read buffer.
struct ReceiveBuffer: ~Copyable {
    let bytes: UnsafeMutableRawBufferPointer

    init(capacity: Int) { bytes = .allocate(byteCount: capacity, alignment: 64) }

    deinit { bytes.deallocate() }
}

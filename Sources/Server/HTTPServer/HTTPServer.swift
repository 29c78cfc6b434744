public import HTTP
public import Platform
public import Primitives
public import TLS

/// An HTTP/1.1 server without a thread of its own: it drives ``HTTP/Connection``s on its owner's
/// ``Platform/Poller``.
///
/// The owner's turn: wait in the poller; `handle` each ready token that the server `owns`; `expire`; deal
/// with the inbox, answering at once or later; `flush`. Whatever a turn wrote to one connection leaves in one
/// system call. If there is something in the inbox after `flush`, the next wait must not block.
public struct HTTPServer: ~Copyable {
    /// What the server has done since it was made.
    public struct Counters: Sendable, Equatable {
        /// Connections that were accepted, those beyond the limit among them.
        public var accepted: UInt64 = 0
        /// Connections beyond ``HTTPServer/maxConnections`` that no place was kept for, and accepts that
        /// failed for want of descriptors or memory.
        public var refused: UInt64 = 0
        /// Connections that have ended, for whatever reason.
        public var closed: UInt64 = 0
        /// Requests that were handed to the owner.
        public var requests: UInt64 = 0
        /// Handshakes that have failed.
        public var failedHandshakes: UInt64 = 0
        /// Bytes read from sockets.
        public var bytesReceived: UInt64 = 0
        /// Bytes written to sockets.
        public var bytesSent: UInt64 = 0

        /// Nothing done yet.
        public init() {}
    }

    /// Places for connections beyond ``HTTPServer/maxConnections``, kept for certain requests, so that they
    /// come through however many others there are.
    ///
    /// Whoever connects has such a place until its first request shows whether it is for that; if not, it is
    /// answered 503 and the connection is closed.
    public struct Reserve: Sendable {
        /// How many there are.
        public var places: Int
        /// Whether a request, whose head alone may be there, is one of those that they are for.
        public var isFor: @Sendable (Request) -> Bool

        /// Keeps so many places for these requests. With none the places serve to tell clients why they are
        /// refused.
        public init(places: Int = 128, isFor: @escaping @Sendable (Request) -> Bool = { _ in false }) {
            self.places = places
            self.isFor = isFor
        }
    }

    /// Decides about a request when its head is complete and before its body is read, as
    /// ``HTTP/Connection/Admission`` does.
    public typealias Admission = @Sendable (Request, Visitor) -> Response?

    /// How many connections may be open; further ones have places in the ``Reserve``, if they are for it.
    public let maxConnections: Int
    /// What was done so far.
    public internal(set) var counters = Counters()

    let limits: Limits
    let tag: UInt8
    let admission: Admission?
    let handshakes: Handshakes?
    var ended: [Handshakes.Ended] = []
    /// The connections whose records were read in this turn, and are still to be decrypted.
    var fetched: [ConnectionID] = []
    let reserve: Reserve
    /// The connections with places in the reserve, in the order in which they came.
    var reserved: [UInt32] = []
    var acceptor: Acceptor
    var table = ConnectionTable()
    var wheel: DeadlineWheel
    var moment: Moment
    /// Slots that something happened to in this turn.
    var touched: [UInt32] = []
    var settling: [UInt32] = []
    /// Slots with streams that wait for their turn to be written.
    var streams = FIFO<UInt32>()
    var due: [(slot: UInt32, tick: Int64)] = []
    /// The bytes of all bodies that are still arriving.
    var bodyBytes = 0
    /// The slots whose arriving bodies have grown large since ``takeLargeBodies()``.
    var largeBodies: Set<Int> = []
    /// The bytes in the output buffers of all connections.
    public internal(set) var bufferedOutput = 0
    /// By their numbers.
    public internal(set) var accounts: [Account] = []
    /// One receive buffer for all connections: only what a request leaves unfinished is kept for each.
    let buffer: ReceiveBuffer

    /// Listens on `host:port` (`:port` for every address, port 0 for any port) without accepting yet.
    ///
    /// `name` goes into the `Server` field. `tag` is the top byte of every token that the server gives to the
    /// poller, so that the owner can keep its own tokens apart. `admission` may refuse a request before its
    /// body is read. With `handshakes`, clients may speak TLS; who does not is served in plain text, unless
    /// `admission` and the owner refuse that.
    public init(
        listeningOn address: String, limits: Limits = Limits(), maxConnections: Int = 10_000,
        reserve: Reserve = Reserve(), name: String = "parley", tag: UInt8 = 0x48,
        handshakes: Handshakes? = nil, admission: Admission? = nil
    ) throws(ListenError) {
        precondition(maxConnections > 0 && reserve.places > 0)
        self.reserve = reserve
        acceptor = try Acceptor(listeningOn: address, token: Self.token(tag, .max, 0))
        self.limits = limits
        self.maxConnections = maxConnections
        self.tag = tag
        self.handshakes = handshakes
        self.admission = admission
        let now = Clock.now()
        wheel = DeadlineWheel(at: now)
        moment = Moment(now: now, wallTime: Clock.wallTime(), server: name)
        buffer = ReceiveBuffer(capacity: 64 * 1024)
    }

    /// Where the server listens, with the real port.
    public var boundAddress: SocketAddress { acceptor.address }

    /// Open connections, those with places in the reserve among them.
    public var openConnections: Int { table.count }

    /// When ``expire(at:on:into:)`` and ``flush(at:on:into:)`` are due.
    public var deadline: Instant {
        streams.isEmpty ? min(wheel.deadline, acceptor.resumesAt) : .zero
    }

    /// Whether a token that the poller reports is one of this server's.
    public func owns(_ token: UInt64) -> Bool { UInt8(token >> 56) == tag }

    /// Begins to accept connections.
    public mutating func register(with poller: borrowing Poller) throws(SystemError) {
        try acceptor.start(on: poller)
        guard let handshakes else { return }
        try poller.add(handshakes.ended.bell.descriptor, token: Self.token(tag, Self.bellSlot, 0), for: .read)
    }

    /// What stands in the token of the handshakes' bell.
    private static var bellSlot: UInt32 { .max - 1 }

    /// Lets connections end after one more answer at most: to the request under way, or to one that
    /// is on its way. Those that have been quiet end now. Watched ones go on, and so do later ones.
    public mutating func finishConnections(at now: Instant) {
        advance(to: now)
        for index in 0..<table.slotCount where table.isOpen(index) && !table[index].isWatched {
            table[index].http.finish(at: moment)
            touch(index)
        }
    }

    /// Whether no connection is open but watched ones.
    public var isQuiet: Bool {
        !(0..<table.slotCount).contains { table.isOpen($0) && !table[$0].isWatched }
    }

    /// Lets nobody else connect. Who has begun to is let in for as long as a handshake takes, so that the
    /// owner can end the server a moment later without resetting anybody.
    public func dropNewcomers() { acceptor.dropNewcomers() }

    /// Deals with one readiness report whose token the server owns. What comes of it goes into the inbox.
    public mutating func handle(
        _ ready: Poller.Ready, at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]
    ) {
        advance(to: now)
        let slot = UInt32(truncatingIfNeeded: ready.token)
        guard slot != .max else { return acceptWaiting(on: poller) }
        guard slot != Self.bellSlot else { return takeEncrypted(on: poller, into: &inbox) }
        let index = Int(slot)
        // A report may be older than the connection that has the slot now.
        guard table.isOpen(index), token(at: index) == ready.token else { return }
        if ready.isWritable && table[index].isBlocked {
            table[index].isBlocked = false
            touch(index)
        }
        if ready.isReadable && table[index].interest.contains(.read) {
            if handshakes != nil, beginsHandshake(index, on: poller) { return }
            if table[index].fetch(through: buffer.bytes) { return fetched.append(table.id(at: index)) }
            receive(index, into: &inbox)
        } else if ready.hasFailed {
            drop(index, into: &inbox)
        }
    }

    /// Looks at the connections whose deadline has come. Follow it with ``flush(at:on:into:)``.
    public mutating func expire(at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]) {
        advance(to: now)
        acceptor.resume(at: now, on: poller)
        guard wheel.deadline <= now else { return }
        wheel.advance(to: now, into: &due)
        for (slot, tick) in due {
            let index = Int(slot)
            guard table.scheduled(index) == tick else { continue }
            table.setScheduled(index, DeadlineWheel.none)
            guard table.isOpen(index) else { continue }
            if table[index].privacy == .handshake, table[index].deadline <= now {
                // Nothing can be said to who has not finished shaking hands.
                remove(index)
                continue
            }
            table[index].expire(at: moment)
            touch(index)
        }
        due.removeAll(keepingCapacity: true)
    }

    mutating func advance(to now: Instant) {
        if now != moment.now { moment.advance(to: now, wallTime: Clock.wallTime()) }
    }

    static func token(_ tag: UInt8, _ slot: UInt32, _ generation: UInt32) -> UInt64 {
        UInt64(tag) << 56 | UInt64(generation & 0xff_ffff) << 32 | UInt64(slot)
    }

    func token(at index: Int) -> UInt64 {
        let id = table.id(at: index)
        return Self.token(tag, id.slot, id.generation)
    }
}

/// Memory that is read into over and over again.
struct ReceiveBuffer: ~Copyable {
    let bytes: UnsafeMutableRawBufferPointer

    init(capacity: Int) { bytes = .allocate(byteCount: capacity, alignment: 64) }

    deinit { bytes.deallocate() }
}

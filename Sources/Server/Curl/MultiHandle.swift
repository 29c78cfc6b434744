// Concurrent transfers on one thread. libcurl reports which sockets and deadline it waits for, and the
// caller's event loop does the waiting. The callbacks only record data, so that no application code runs
// inside libcurl.

import CCurl
public import Primitives

/// libcurl's multi handle, with a pool of easy handles. Responses are delivered in parts as they arrive, and
/// no request is sent twice. It must be used from a single thread.
public struct MultiHandle: ~Copyable {
    /// The events that libcurl now waits for on a socket. If there are none, the socket may already be
    /// closed.
    public struct SocketChange: Sendable, Equatable {
        /// The socket's descriptor.
        public let socket: Int32
        /// Whether to wait for readability.
        public let read: Bool
        /// Whether to wait for writability.
        public let write: Bool
    }

    /// The settings for all transfers.
    public struct Settings: Sendable {
        /// The TLS files for verifying servers and authenticating to them.
        public var files = ClientFiles()
        /// The timeout for connecting, including the TLS handshake.
        public var connectTimeout = Instant.TimeAmount.seconds(1)
        /// The maximum idle time of a reused connection. It must be shorter than the servers' idle timeout.
        public var idleConnectionAge = Instant.TimeAmount.seconds(60)
        /// The maximum number of idle connections.
        public var idleConnections = 64

        /// Creates the default settings.
        public init() {}
    }

    /// The result of a finished transfer. The transfer's slot in the handle pool can now be reused.
    public struct Finished: Sendable {
        /// The transfer's index in the handle pool, as returned when the transfer started.
        public let slot: Int
        /// The status code, or the error.
        public let outcome: Result<Int, CurlError>
        /// The rest of a streamed response.
        package var lastPart: Part?
    }

    /// The next part of a streamed response.
    package struct Part: Sendable {
        /// The status and the raw head, in the first part only.
        package var head: (status: Int, lines: [UInt8])?
        package var body: [UInt8] = []
        package init() {}
    }

    package enum Phase { case connect, handshake, request }

    private let multi: CurlMulti = CurlMulti()
    private let callbackState: UnsafeMutablePointer<CallbackState>
    package let settings: Settings
    // Manually allocated, because slots hold noncopyable easy handles and can't be stored in an array.
    private var slots: UnsafeMutablePointer<Slot>
    private var capacity = 8
    private var slotCount = 0
    private var free: [Int] = []
    private let ready = StreamSink.ReadySlots()

    /// Creates a handle without transfers.
    public init(_ settings: Settings) {
        self.settings = settings
        slots = .allocate(capacity: capacity)
        callbackState = .allocate(capacity: 1)
        callbackState.initialize(to: CallbackState())
        multi.observe(sockets: socketCallback, timer: timerCallback, context: callbackState)
        multi.set(CURLMOPT_MAXCONNECTS, settings.idleConnections)
    }

    deinit {
        for index in 0..<slotCount {
            if slots[index].isBusy { multi.remove(slots[index].easy) }
            (slots + index).deinitialize(count: 1)
        }
        multi.close()
        slots.deallocate()
        callbackState.deinitialize(count: 1)
        callbackState.deallocate()
    }

    /// The number of transfers in flight.
    public var count: Int { slotCount - free.count }

    /// When ``timeout(at:)`` is due.
    public var deadline: Instant { callbackState.pointee.deadline }

    /// Starts a POST, or a GET if there is no body. Returns its slot, an index that identifies the transfer.
    ///
    /// If `address` is set to a numeric `host:port`, the connection goes there regardless of the URL's host.
    /// Otherwise the URL's host must be numeric, because a DNS lookup in libcurl could block and stall all
    /// transfers. A pooled connection that is older than `maxConnectionAge` is not used.
    public mutating func start(
        _ url: String, via address: String?, headers: [String], body: [UInt8]?,
        maxConnectionAge: Instant.TimeAmount? = nil, at now: Instant
    ) -> Int {
        let slot = allocateSlot()
        slots[slot].prepare(url, via: address, headers: headers)
        slots[slot].limitConnectionAge(to: maxConnectionAge)
        if let body { slots[slot].setBody(body) } else { slots[slot].easy.set(CURLOPT_HTTPGET, 1) }
        begin(slot, at: now)
        return slot
    }

    /// Removes and returns the next part of any streamed response. A transfer pauses when too many of its
    /// bytes have not been passed to ``acknowledge(_:in:at:)``.
    package mutating func takePart() -> (slot: Int, part: Part)? {
        while let slot = ready.slots.popLast() {
            if let part = slots[slot].takePart() { return (slot, part) }
        }
        return nil
    }

    package mutating func acknowledge(_ count: Int, in slot: Int, at now: Instant) {
        guard slots[slot].sink?.acknowledge(count) == true else { return }
        callbackState.pointee.now = now
        curl_easy_pause(slots[slot].easy.pointer, 0)
    }

    /// Cancels a transfer. Returns true if any part of its request may have been sent.
    public mutating func cancel(_ slot: Int) -> Bool {
        let hasSent = slots[slot].easy.hasSent
        multi.remove(slots[slot].easy)
        release(slot)
        return hasSent
    }

    /// Fails a transfer with a timeout error.
    public mutating func failWithTimeout(_ slot: Int) -> Finished {
        let error = CurlError.timeout(reached: cancel(slot))
        return Finished(slot: slot, outcome: .failure(error))
    }

    /// Returns how far a transfer has come. Without ``ClientFiles/hooks``, a handshake counts as connecting.
    package func phase(of slot: Int) -> Phase {
        if slots[slot].tls?.isHandshaking == true { return .handshake }
        return slots[slot].sink?.hasStarted == true ? .request : .connect
    }

    /// Returns a counter that changes while a transfer makes progress: the bytes that the server has
    /// acknowledged plus the bytes received.
    public func progress(of slot: Int) -> Int64 {
        let easy = slots[slot].easy.pointer
        var (sent, received): (Int64, Int64) = (0, 0)
        _ = parley_curl_get_offset(easy, CURLINFO_SIZE_UPLOAD_T, &sent)
        _ = parley_curl_get_offset(easy, CURLINFO_SIZE_DOWNLOAD_T, &received)
        let socket = callbackState.pointee.handlesBySocket.firstIndex(of: easy)
        return sent + received - (socket.map { parley_unacknowledged(Int32($0)) } ?? 0)
    }

    /// Notifies libcurl that one of its sockets is ready.
    public mutating func act(on socket: Int32, read: Bool, write: Bool, failed: Bool, at now: Instant) {
        let events =
            (read ? CURL_CSELECT_IN : 0) | (write ? CURL_CSELECT_OUT : 0) | (failed ? CURL_CSELECT_ERR : 0)
        act(socket, events, now)
    }

    /// Notifies libcurl that its deadline has passed.
    public mutating func timeout(at now: Instant) {
        callbackState.pointee.deadline = .never
        act(CURL_SOCKET_TIMEOUT, 0, now)
    }

    /// Takes the socket changes since the last call, at most one per socket.
    public mutating func takeChanges(into changes: inout [SocketChange]) {
        changes.removeAll(keepingCapacity: true)
        swap(&changes, &callbackState.pointee.changes)
    }

    /// Removes and returns the next finished transfer.
    public mutating func takeFinished() -> Finished? {
        guard let (easy, code) = multi.nextFinished() else { return nil }
        var tag: UnsafeMutableRawPointer?
        _ = parley_curl_get_pointer(easy, CURLINFO_PRIVATE, &tag)
        let slot = Int(bitPattern: tag)
        var finished = result(slot, code)
        finished.lastPart = slots[slot].takePart()
        multi.remove(slots[slot].easy)
        release(slot)
        return finished
    }

    private func result(_ slot: Int, _ code: CURLcode) -> Finished {
        guard code != CURLE_OK else {
            return Finished(slot: slot, outcome: .success(slots[slot].easy.status))
        }
        let error = CurlError(
            code, detail: slots[slot].errorText.tlsFailure(code, slots[slot].tls),
            reached: slots[slot].sink?.hasStarted == true)
        return Finished(slot: slot, outcome: .failure(error))
    }

    private mutating func begin(_ slot: Int, at now: Instant) {
        callbackState.pointee.now = now
        slots[slot].isBusy = true
        multi.add(slots[slot].easy)
    }

    private mutating func act(_ socket: Int32, _ events: Int32, _ now: Instant) {
        callbackState.pointee.now = now
        multi.act(on: socket, events: events)
    }

    private mutating func release(_ slot: Int) {
        slots[slot].isBusy = false
        slots[slot].sink?.reset()
        // There may be thousands of slots.
        slots[slot].body.clear(keeping: 4_096)
        free.append(slot)
    }

    private mutating func allocateSlot() -> Int {
        if let slot = free.popLast() { return slot }
        if slotCount == capacity {
            let larger = UnsafeMutablePointer<Slot>.allocate(capacity: capacity * 2)
            larger.moveInitialize(from: slots, count: slotCount)
            slots.deallocate()
            slots = larger
            capacity *= 2
        }
        (slots + slotCount).initialize(to: Slot(slotCount, settings))
        slots[slotCount].stream(as: slotCount, ready)
        slotCount += 1
        return slotCount - 1
    }
}

/// A pooled easy handle and the buffers that libcurl reads and writes.
private struct Slot: ~Copyable {
    let easy = EasyHandle()
    var body = ByteSink(limit: .max)
    /// The transfer's header list. It is stored here because libcurl does not copy it.
    private var headers = HeaderList([])
    var isBusy = false
    private var address: String?
    /// The `CURLOPT_CONNECT_TO` list that directs the connection to `address`. It is stored here because
    /// libcurl does not copy it.
    private var route: UnsafeMutablePointer<curl_slist>?
    let errorText = ErrorBuffer()
    private(set) var tls: TLSHookState?
    private(set) var sink: StreamSink?

    init(_ number: Int, _ settings: MultiHandle.Settings) {
        easy.set(CURLOPT_PRIVATE, UnsafeRawPointer(bitPattern: number))
        easy.set(CURLOPT_CONNECTTIMEOUT_MS, max(1, Int(settings.connectTimeout.milliseconds)))
        easy.set(CURLOPT_MAXAGE_CONN, max(1, Int(settings.idleConnectionAge.milliseconds / 1000)))
        easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer(errorText.pointer))
        tls = easy.use(settings.files)
    }

    func limitConnectionAge(to age: Instant.TimeAmount?) {
        // libcurl rounds a connection's age down to whole seconds, and takes a limit of 0 for none.
        let seconds: Int = age.map { Int($0.milliseconds / 1_000) - 1 } ?? .max
        easy.set(CURLOPT_FRESH_CONNECT, seconds < 1 ? 1 : 0)
        easy.set(CURLOPT_FORBID_REUSE, seconds < 1 ? 1 : 0)
        // With TLS, renewed certificates must be picked up before the old ones expire.
        easy.set(CURLOPT_MAXLIFETIME_CONN, tls == nil && age == nil ? 0 : max(1, min(seconds, 600)))
    }

    mutating func stream(as number: Int, _ ready: StreamSink.ReadySlots) {
        sink = StreamSink(slot: number, ready: ready, tls: tls, for: easy)
    }

    func takePart() -> MultiHandle.Part? {
        guard let (head, body) = sink?.take() else { return nil }
        var part = MultiHandle.Part()
        part.body = body
        if let head { part.head = (easy.status, head) }
        return part
    }

    deinit {
        var body = body
        body.free()
        easy.set(CURLOPT_CONNECT_TO, UnsafeRawPointer?.none)
        curl_slist_free_all(route)
        easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer?.none)
    }

    mutating func prepare(_ url: String, via address: String?, headers lines: [String]) {
        easy.set(CURLOPT_URL, url)
        tls?.failure = nil
        tls?.isHandshaking = false
        if address != self.address { connect(to: address) }
        headers = HeaderList(lines)
        easy.set(CURLOPT_HTTPHEADER, headers)
    }

    private mutating func connect(to address: String?) {
        // The format is `HOST:PORT:CONNECT-HOST:CONNECT-PORT`. Leaving the first two fields empty matches any
        // URL.
        let route = address.flatMap { curl_slist_append(nil, "::\($0)") }
        easy.set(CURLOPT_CONNECT_TO, UnsafeRawPointer(route))
        curl_slist_free_all(self.route)
        self.route = route
        self.address = address
    }

    mutating func setBody(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { bytes in
            if let start = bytes.baseAddress { _ = body.append(start, bytes.count) }
        }
        let nothing: StaticString = ""
        _ = parley_curl_set_offset(easy.pointer, CURLOPT_POSTFIELDSIZE_LARGE, Int64(bytes.count))
        easy.set(CURLOPT_POSTFIELDS, UnsafeRawPointer(body.bytes.baseAddress ?? nothing.utf8Start))
    }
}

/// The state that libcurl's callbacks record.
private struct CallbackState {
    var changes: [MultiHandle.SocketChange] = []
    /// The easy handle that is waiting on each socket, indexed by descriptor.
    var handlesBySocket: [UnsafeMutableRawPointer?] = []
    var deadline = Instant.never
    var now = Instant.zero
}

private let socketCallback: curl_socket_callback = { easy, socket, events, context, _ in
    guard let context else { return 0 }
    let callbackState = context.assumingMemoryBound(to: CallbackState.self)
    while callbackState.pointee.handlesBySocket.count <= Int(socket) {
        callbackState.pointee.handlesBySocket.append(nil)
    }
    callbackState.pointee.handlesBySocket[Int(socket)] = events == CURL_POLL_REMOVE ? nil : easy
    let change = MultiHandle.SocketChange(
        socket: socket, read: events == CURL_POLL_IN || events == CURL_POLL_INOUT,
        write: events == CURL_POLL_OUT || events == CURL_POLL_INOUT)
    // Keep only the latest change, because the descriptor may have been closed and reused for a new socket.
    if let known = callbackState.pointee.changes.firstIndex(where: { $0.socket == socket }) {
        callbackState.pointee.changes[known] = change
    } else {
        callbackState.pointee.changes.append(change)
    }
    return 0
}

private let timerCallback: curl_multi_timer_callback = { _, milliseconds, context in
    guard let context else { return 0 }
    let callbackState = context.assumingMemoryBound(to: CallbackState.self)
    callbackState.pointee.deadline =
        milliseconds < 0 ? .never : callbackState.pointee.now + Instant.TimeAmount.milliseconds(milliseconds)
    return 0
}

// Level-triggered epoll. Edge triggering was no faster when measured (it costs one more read per request,
// which returns EAGAIN), and level triggering can't miss an event.

import CPlatform
import Glibc
public import Primitives

/// Waits for events on many descriptors.
///
/// The caller chooses the tokens, and ``Ready`` reports the token that a descriptor was added with. Closing a
/// descriptor removes it automatically.
public struct Poller: ~Copyable, Sendable {
    /// The events to wait for. Errors and hang-ups are reported even for an empty set.
    public struct Interest: OptionSet, Sendable, Hashable {
        /// The option bits, which are independent of epoll's.
        public let rawValue: UInt8
        /// Creates a set from its bits.
        public init(rawValue: UInt8) { self.rawValue = rawValue }
        /// There is data to read, a connection to accept, or an end of stream.
        public static let read = Interest(rawValue: 1)
        /// The descriptor is writable.
        public static let write = Interest(rawValue: 2)

        /// The peer has closed its sending side, even if data is still unread.
        public static let peerClosed: Interest = Interest(rawValue: 4)

        fileprivate var events: UInt32 {
            (contains(.read) ? EPOLLIN.rawValue : 0) | (contains(.write) ? EPOLLOUT.rawValue : 0)
                | (contains(.peerClosed) ? EPOLLRDHUP.rawValue : 0)
        }
    }

    /// A readiness event for one descriptor.
    public struct Ready: Sendable, Hashable {
        /// The token that the descriptor was added with.
        public let token: UInt64
        private let events: UInt32

        fileprivate init(_ event: epoll_event) {
            token = event.data.u64
            events = event.events
        }

        /// Creates a synthetic readiness event, for tests and for callers that need to handle an event again.
        public init(
            token: UInt64, isReadable: Bool = false, isWritable: Bool = false, hasFailed: Bool = false
        ) {
            self.token = token
            events =
                (isReadable ? EPOLLIN.rawValue : 0) | (isWritable ? EPOLLOUT.rawValue : 0)
                | (hasFailed ? EPOLLERR.rawValue | EPOLLHUP.rawValue : 0)
        }

        /// A read will not block: there are bytes, the end of data, or an error.
        public var isReadable: Bool { events & EPOLLIN.rawValue != 0 }
        /// A write will not block.
        public var isWritable: Bool { events & EPOLLOUT.rawValue != 0 }
        /// The descriptor is broken, or both directions of the connection are closed.
        public var hasFailed: Bool { events & (EPOLLERR.rawValue | EPOLLHUP.rawValue) != 0 }
    }

    private let epoll: Descriptor
    private var events: [epoll_event]

    /// Creates an empty poller that reports at most `batch` descriptors per wait.
    public init(batch: Int = 512) throws(SystemError) {
        epoll = Descriptor(owning: try systemCall("epoll_create1") { epoll_create1(Int32(EPOLL_CLOEXEC)) })
        events = [epoll_event](repeating: epoll_event(), count: batch)
    }

    /// Starts watching a descriptor until it is removed or closed.
    public func add(_ descriptor: borrowing Descriptor, token: UInt64, for interest: Interest)
        throws(SystemError)
    {
        try add(number: descriptor.number, token: token, for: interest)
    }

    /// Starts watching another poller, which is readable while it has events.
    public func add(_ inner: borrowing Poller, token: UInt64) throws(SystemError) {
        try add(inner.epoll, token: token, for: .read)
    }

    /// Starts watching a descriptor that is owned elsewhere, such as a library's socket.
    public func add(number: Int32, token: UInt64, for interest: Interest) throws(SystemError) {
        try control(EPOLL_CTL_ADD, number, token, interest)
    }

    /// Changes the events that a descriptor is watched for.
    public func change(_ descriptor: borrowing Descriptor, token: UInt64, to interest: Interest)
        throws(SystemError)
    {
        try control(EPOLL_CTL_MOD, descriptor.number, token, interest)
    }

    /// Starts watching a descriptor that other code owns, or changes its events. `isNew` is a hint to try
    /// `EPOLL_CTL_ADD` before `EPOLL_CTL_MOD`. Throws if the descriptor has been closed.
    public func set(
        number: Int32, token: UInt64, for interest: Interest, isNew: Bool = false
    ) throws(SystemError) {
        var event = epoll_event()
        event.events = interest.events
        event.data.u64 = token
        // Bypass `systemCall`, which traps on EBADF, because a library may have closed its descriptor.
        let first = isNew ? EPOLL_CTL_ADD : EPOLL_CTL_MOD
        if epoll_ctl(epoll.number, first, number, &event) == 0 { return }
        var code = errno
        guard code == (isNew ? EEXIST : ENOENT) else { throw SystemError(code: code, call: "epoll_ctl") }
        if epoll_ctl(epoll.number, isNew ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, number, &event) == 0 { return }
        code = errno
        throw SystemError(code: code, call: "epoll_ctl")
    }

    /// Stops watching a descriptor.
    public func remove(_ descriptor: borrowing Descriptor) {
        remove(number: descriptor.number)
    }

    /// Stops watching a descriptor that is owned elsewhere and may already be closed.
    public func remove(number: Int32) {
        var event = epoll_event()
        _ = epoll_ctl(epoll.number, EPOLL_CTL_DEL, number, &event)
    }

    /// Waits until a descriptor is ready or the deadline passes, and replaces the contents of `ready`.
    ///
    /// A past deadline polls without blocking, and ``Instant/never`` waits indefinitely. A signal ends the
    /// wait early.
    public mutating func wait(until deadline: Instant, into ready: inout [Ready]) {
        ready.removeAll(keepingCapacity: true)
        let epoll = epoll.number
        var count: Int32
        repeat {
            let timeout = deadline == .never ? -1 : Clock.waitInterval(until: deadline)
            count = events.withUnsafeMutableBufferPointer { events in
                parley_epoll_wait(epoll, events.baseAddress, Int32(events.count), timeout)
            }
        } while count == 0 && Clock.now() < deadline
        // After SIGCONT, the input that has arrived meanwhile must be read before any timeout is handled.
        if count < 0, errno == EINTR { return wait(until: .zero, into: &ready) }
        let code = count < 0 ? errno : 0
        precondition(
            count >= 0,
            "epoll_wait failed with errno \(code), which indicates a bug in this program")
        for index in 0..<Int(count) { ready.append(Ready(events[index])) }
    }

    private func control(
        _ operation: Int32, _ number: Int32, _ token: UInt64, _ interest: Interest
    ) throws(SystemError) {
        var event = epoll_event()
        event.events = interest.events
        event.data.u64 = token
        try systemCall("epoll_ctl") { epoll_ctl(epoll.number, operation, number, &event) }
    }
}

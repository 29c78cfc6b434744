// TCP sockets: listening, accepting, and non-blocking reads and writes. Reads and writes are on the hot path,
// so they return a plain value instead of throwing.

import CPlatform
import Glibc
public import Primitives

/// A non-blocking listening TCP socket.
public struct TCPListener: ~Copyable, Sendable {
    /// The descriptor for ``Poller/add(_:token:for:)``. It is readable while connections are pending.
    public let descriptor: Descriptor
    /// The listening address, with the actual port if the kernel chose it.
    public let address: SocketAddress

    /// Listens on `host:port`. Port 0 lets the kernel choose.
    ///
    /// `:port` listens on all IPv4 and IPv6 interfaces. The kernel queues up to `backlog` connections, capped
    /// by `net.core.somaxconn`.
    public init(on text: String, backlog: Int32 = 4096) throws(ListenError) {
        var failure: ListenError = .unknownHost(text, reason: "no address")
        var listening: Descriptor?
        for candidate in try SocketAddress.resolve(text) {
            do throws(SystemError) {
                listening = try Self.listen(candidate, backlog: backlog)
                break
            } catch {
                failure = error.code == EADDRINUSE ? .addressInUse(text) : .failed(text, error)
                // Try the next resolved address only if this machine lacks this address or its IP version.
                // Any other error is final.
                guard error.code == EAFNOSUPPORT || error.code == EADDRNOTAVAIL else { break }
            }
        }
        guard let socket = listening.take() else { throw failure }
        do throws(SystemError) {
            address = try SocketAddress(boundTo: socket)
        } catch {
            throw .failed(text, error)
        }
        descriptor = socket
    }

    private static func listen(_ address: SocketAddress, backlog: Int32) throws(SystemError) -> Descriptor {
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let socket = Descriptor(owning: try systemCall("socket") { Glibc.socket(address.family, kind, 0) })
        let number = socket.number
        try setOption(number, SOL_SOCKET, SO_REUSEADDR, 1)
        if address.family == AF_INET6 { try setOption(number, Int32(IPPROTO_IPV6), IPV6_V6ONLY, 0) }
        try systemCall("bind") { address.withUnsafeSockaddr { Glibc.bind(number, $0, $1) } }
        try systemCall("listen") { Glibc.listen(number, backlog) }
        return socket
    }

    /// Drops new SYN packets, so that the listener can be closed without resetting any client. Handshakes in
    /// progress complete and must still be accepted. Other clients retransmit after a second, and are refused
    /// if the listener is closed by then.
    public func dropNewConnections() {
        // Ignore a failure (e.g. socket filters are not permitted). The only effect is that clients that
        // connect just before the listener closes get a reset.
        _ = parley_drop_newcomers(descriptor.number)
    }

    /// Sets the receive buffer with which connections start. Before Linux 5.14 it does nothing, because the
    /// buffer could then never grow.
    public func setInitialReceiveBuffer(to bytes: Int) {
        // `SO_BUF_LOCK`, which older headers lack.
        let lockedBuffers: Int32 = 72
        guard (try? setOption(descriptor.number, SOL_SOCKET, lockedBuffers, 0)) != nil else { return }
        // The kernel doubles the value.
        try? setOption(descriptor.number, SOL_SOCKET, SO_RCVBUF, Int32(bytes / 2))
        try? setOption(descriptor.number, SOL_SOCKET, lockedBuffers, 0)
    }

    /// The connections that wait to be accepted. Zero if the kernel does not report it.
    public var pendingCount: Int {
        // For a listener, Linux reports the length of its queue in this field.
        Int(Descriptor.statistics(of: descriptor.number)?.tcpi_unacked ?? 0)
    }

    /// The result of an accept.
    public enum Accepted: ~Copyable, Sendable {
        /// A non-blocking connection with Nagle's algorithm disabled.
        case connection(Descriptor)
        /// No connection is pending.
        case wouldBlock
        /// The connection was aborted before it was accepted. The next one may succeed.
        case aborted
        /// The process or the system is out of descriptors or memory. The connection is still pending.
        case exhausted(SystemError)
    }

    /// Accepts the next pending connection.
    public func accept() -> Accepted {
        do throws(SystemError) {
            let listener = descriptor.number
            let socket = Descriptor(owning: try systemCall("accept4") { parley_accept(listener) })
            // Setting TCP_NODELAY fails only if the client has already disconnected, which the first read
            // will report.
            try? setOption(socket.number, Int32(IPPROTO_TCP), TCP_NODELAY, 1)
            return .connection(socket)
        } catch {
            switch error.code {
            case EAGAIN: return .wouldBlock
            case EMFILE, ENFILE, ENOBUFS, ENOMEM: return .exhausted(error)
            // accept(2) reports pending network errors of the new socket. Treat them like EAGAIN and retry.
            default: return .aborted
            }
        }
    }
}

/// The result of a non-blocking read or write.
public enum IOResult: Sendable, Equatable {
    /// This many bytes were transferred, at least one.
    case transferred(Int)
    /// The call would block. The poller reports when to retry.
    case blocked
    /// The peer has closed its side. Only reads return this.
    case endOfStream
    /// The connection failed with this `errno` value.
    case broken(Int32)
}

extension Descriptor {
    /// Connects to `host:port` over TCP, blocking until connected. The returned socket is non-blocking.
    public static func connected(to text: String) throws(ListenError) -> Descriptor {
        guard let address = try SocketAddress.resolve(text).first else {
            throw .unknownHost(text, reason: "no address")
        }
        do throws(SystemError) {
            let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
            let socket = Descriptor(
                owning: try systemCall("socket") { Glibc.socket(address.family, kind, 0) })
            let number = socket.number
            try systemCall("connect") { address.withUnsafeSockaddr { Glibc.connect(number, $0, $1) } }
            try setOption(number, Int32(IPPROTO_TCP), TCP_NODELAY, 1)
            try systemCall("fcntl") { fcntl(number, F_SETFL, O_NONBLOCK) }
            return socket
        } catch {
            throw .failed(text, error)
        }
    }

    /// Reads the available bytes without blocking. The buffer must not be empty.
    public func receive(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
        Self.receive(into: buffer, from: number)
    }

    /// Like ``receive(into:)``, for a raw descriptor that is owned elsewhere.
    public static func receive(into buffer: UnsafeMutableRawBufferPointer, from number: Int32) -> IOResult {
        let count = recv(number, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT))
        if count > 0 { return .transferred(count) }
        return count == 0 ? .endOfStream : Self.failure(errno)
    }

    /// Writes as many bytes as the socket accepts, without blocking or raising SIGPIPE. The buffer must not
    /// be empty.
    public func send(_ buffer: UnsafeRawBufferPointer) -> IOResult { Self.send(buffer, to: number) }

    /// Like ``send(_:)``, but takes a raw descriptor number, for callers that can't borrow the
    /// ``Descriptor``.
    public static func send(_ buffer: UnsafeRawBufferPointer, to number: Int32) -> IOResult {
        let flags = Int32(MSG_DONTWAIT | MSG_NOSIGNAL)
        let count = Glibc.send(number, buffer.baseAddress, buffer.count, flags)
        return count >= 0 ? .transferred(count) : failure(errno)
    }

    /// Peeks at the next byte. Nil if none has arrived or the stream has ended.
    public var nextByte: UInt8? {
        var byte: UInt8 = 0
        return recv(number, &byte, 1, Int32(MSG_DONTWAIT) | Int32(MSG_PEEK)) == 1 ? byte : nil
    }

    /// Shuts down both directions, which also affects duplicates of the descriptor.
    public func shutDown() { _ = shutdown(number, Int32(SHUT_RDWR)) }

    /// Shuts down the sending side. The socket can still be read.
    public func finishSending() { _ = shutdown(number, Int32(SHUT_WR)) }

    /// Makes closing the socket send a TCP reset and discard unsent data.
    public func resetOnClose() {
        var linger = linger(l_onoff: 1, l_linger: 0)
        _ = setsockopt(number, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout.size(ofValue: linger)))
    }

    /// Limits the unsent bytes that the kernel buffers, excluding data in flight (tcp(7), TCP_NOTSENT_LOWAT).
    /// It has no effect on a broken connection.
    public func limitUnsent(to bytes: Int32) {
        try? setOption(number, Int32(IPPROTO_TCP), TCP_NOTSENT_LOWAT, bytes)
    }

    /// Enables TCP keepalive, and makes the kernel break the connection if the peer is silent for `timeout`.
    ///
    /// An idle connection is probed after ``probeInterval``. The timeout also applies to unacknowledged data,
    /// which would otherwise be retransmitted for about 15 minutes (tcp(7), TCP_USER_TIMEOUT, which
    /// SO_KEEPALIVE also honours). Nil disables keepalive and restores the kernel's default timeout. It has
    /// no effect on a broken connection.
    public func setKeepalive(timeout: Instant.TimeAmount?) {
        let milliseconds = Int32(clamping: timeout?.milliseconds ?? 0)
        try? setOption(number, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, milliseconds)
        if timeout != nil {
            let seconds = Int32(clamping: Self.probeInterval.milliseconds / 1000)
            try? setOption(number, Int32(IPPROTO_TCP), TCP_KEEPIDLE, seconds)
            try? setOption(number, Int32(IPPROTO_TCP), TCP_KEEPINTVL, 1)
        }
        try? setOption(number, SOL_SOCKET, SO_KEEPALIVE, timeout == nil ? 0 : 1)
    }

    /// How long a connection with keepalive may be idle before it is probed.
    public static var probeInterval: Instant.TimeAmount { .seconds(5) }

    /// The time since the last data or acknowledgement from the peer's host, whether or not its process is
    /// reading. Zero if the kernel does not report it, or the number is no longer that of a socket.
    public static func silence(of number: Int32) -> Instant.TimeAmount {
        guard let info = statistics(of: number) else { return .zero }
        return .milliseconds(Int(min(info.tcpi_last_data_recv, info.tcpi_last_ack_recv)))
    }

    /// Whether the peer has closed its side or reset the connection, even if that has not been read yet.
    public static func hasPeerEnded(_ number: Int32) -> Bool {
        statistics(of: number).map { [TCP_CLOSE_WAIT, TCP_CLOSE].contains(Int($0.tcpi_state)) } ?? false
    }

    /// The time since data last arrived, in steps of up to 10 ms. Nil if the kernel does not report it.
    public var newestInputAge: Instant.TimeAmount? {
        Self.statistics(of: number).map { .milliseconds(Int($0.tcpi_last_data_recv)) }
    }

    /// Whether the peer has closed its side, and has sent no data for `span`.
    public func isAbandoned(after span: Instant.TimeAmount) -> Bool {
        guard let info = Self.statistics(of: number), Int(info.tcpi_state) == TCP_CLOSE_WAIT else {
            return false
        }
        return .milliseconds(Int(info.tcpi_last_data_recv)) >= span
    }

    /// The bytes that have arrived and were not read yet.
    public var unreadBytes: Int {
        var count: Int32 = 0
        return ioctl(number, UInt(FIONREAD), &count) == 0 ? Int(count) : 0
    }

    /// The written bytes that the kernel holds until the peer acknowledges them; 0 if that is unknown.
    public var unacknowledgedBytes: Int {
        var count: Int32 = 0
        return ioctl(number, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
    }

    fileprivate static func statistics(of number: Int32) -> tcp_info? {
        var info = tcp_info()
        var size = socklen_t(MemoryLayout<tcp_info>.size)
        return getsockopt(number, Int32(IPPROTO_TCP), TCP_INFO, &info, &size) == 0 ? info : nil
    }

    private static func failure(_ code: Int32) -> IOResult {
        switch code {
        // Treat EINTR like EAGAIN. Polling is level-triggered, so the next iteration retries.
        case EAGAIN, EINTR: return .blocked
        case EBADF, EFAULT:
            preconditionFailure(
                "a socket call failed with errno \(code), which indicates a bug in this program")
        default: return .broken(code)
        }
    }
}

func setOption(_ socket: Int32, _ level: Int32, _ name: Int32, _ value: Int32) throws(SystemError) {
    var value = value
    try systemCall("setsockopt") {
        setsockopt(socket, level, name, &value, socklen_t(MemoryLayout<Int32>.size))
    }
}

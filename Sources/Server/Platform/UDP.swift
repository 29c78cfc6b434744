// Non-blocking UDP sockets. A datagram may be lost anywhere on its path without notice.

import Glibc

/// A UDP socket (RFC 768), bound and non-blocking.
public struct UDPSocket: ~Copyable, Sendable {
    /// The descriptor for ``Poller/add(_:token:for:)``. It is readable while datagrams are pending.
    public let descriptor: Descriptor
    /// The bound address, with the actual port if the kernel chose it.
    public let address: SocketAddress

    /// Binds to `host:port`. Port 0 lets the kernel choose, and `:port` binds to all IPv4 and IPv6
    /// interfaces. Requests kernel buffers of `buffer` bytes in each direction, but may get smaller ones.
    public init(on text: String, buffer: Int32 = 1 << 20) throws(ListenError) {
        var failure: ListenError = .unknownHost(text, reason: "no address")
        var bound: Descriptor?
        for candidate in try SocketAddress.resolve(text) {
            do throws(SystemError) {
                bound = try Self.bind(candidate, buffer: buffer)
                break
            } catch {
                failure = error.code == EADDRINUSE ? .addressInUse(text) : .failed(text, error)
                // Try the next resolved address only if this machine lacks this address or its IP version.
                // Any other error is final.
                guard error.code == EAFNOSUPPORT || error.code == EADDRNOTAVAIL else { break }
            }
        }
        guard let socket = bound.take() else { throw failure }
        do throws(SystemError) {
            address = try SocketAddress(boundTo: socket)
        } catch {
            throw .failed(text, error)
        }
        descriptor = socket
    }

    private static func bind(_ address: SocketAddress, buffer: Int32) throws(SystemError) -> Descriptor {
        let kind = Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let socket = Descriptor(owning: try systemCall("socket") { Glibc.socket(address.family, kind, 0) })
        let number = socket.number
        if address.family == AF_INET6 { try setOption(number, Int32(IPPROTO_IPV6), IPV6_V6ONLY, 0) }
        try setOption(number, SOL_SOCKET, SO_SNDBUF, buffer)
        try setOption(number, SOL_SOCKET, SO_RCVBUF, buffer)
        try systemCall("bind") { address.withUnsafeSockaddr { Glibc.bind(number, $0, $1) } }
        return socket
    }

    /// Sends a datagram. Returns false if the kernel did not accept it for any reason, which counts as a
    /// loss.
    public func send(_ datagram: [UInt8], to receiver: SocketAddress) -> Bool {
        let receiver = address.family == AF_INET6 ? receiver.mappedToIPv6 : receiver
        // Retry once, because the kernel may report an earlier datagram's error on this call.
        for _ in 0..<2 {
            let sent = receiver.withUnsafeSockaddr { address, length in
                sendto(descriptor.number, datagram, datagram.count, Int32(MSG_DONTWAIT), address, length)
            }
            if sent >= 0 { return true }
            guard errno == ECONNREFUSED || errno == EINTR else { return false }
        }
        return false
    }

    /// Reads the next datagram into `buffer`, and returns the datagram's full length, or nil if none is
    /// pending. A length greater than the buffer's size means that the datagram was truncated.
    public func receive(into buffer: inout [UInt8]) -> Int? {
        for _ in 0..<4 {
            let number = descriptor.number
            let count = buffer.withUnsafeMutableBytes { buffer in
                recv(number, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT) | Int32(MSG_TRUNC))
            }
            if count >= 0 { return count }
            guard errno == ECONNREFUSED || errno == EINTR else { return nil }
        }
        return nil
    }
}

extension SocketAddress {
    /// The IPv4-mapped address that an IPv6 socket uses to reach an IPv4 address (RFC 4291, section 2.5.5.2).
    var mappedToIPv6: SocketAddress {
        guard family == AF_INET else { return self }
        var mapped = sockaddr_in6()
        mapped.sin6_family = sa_family_t(AF_INET6)
        withUnsafeBytes(of: storage) { bytes in
            let four = UnsafeRawBufferPointer(rebasing: bytes[4..<8])
            mapped.sin6_port = bytes.load(fromByteOffset: 2, as: in_port_t.self)
            withUnsafeMutableBytes(of: &mapped.sin6_addr) { address in
                address[10] = 0xff
                address[11] = 0xff
                UnsafeMutableRawBufferPointer(rebasing: address[12...]).copyMemory(from: four)
            }
        }
        var storage = sockaddr_storage()
        withUnsafeMutableBytes(of: &storage) { storage in
            withUnsafeBytes(of: mapped) { storage.copyMemory(from: $0) }
        }
        return SocketAddress(storage: storage, length: socklen_t(MemoryLayout<sockaddr_in6>.size))
    }
}

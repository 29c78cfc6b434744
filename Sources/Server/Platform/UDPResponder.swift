import CPlatform
import Glibc

/// A UDP socket that replies from the address at which each request arrived. On a wildcard address the kernel
/// might choose another one, and the client would discard the reply.
public struct UDPResponder: ~Copyable, Sendable {
    /// The addresses of both ends of a request.
    public struct ReturnPath {
        fileprivate var value = parley_return_path()
    }

    /// The socket, for the poller.
    public let socket: UDPSocket

    /// Binds to `host:port`, like ``UDPSocket``.
    public init(on text: String) throws(ListenError) {
        let socket = try UDPSocket(on: text)
        let (level, option) =
            socket.address.family == AF_INET6 ? (IPPROTO_IPV6, IPV6_RECVPKTINFO) : (IPPROTO_IP, IP_PKTINFO)
        do throws(SystemError) {
            try setOption(socket.descriptor.number, Int32(level), option, 1)
        } catch { throw .failed(text, error) }
        self.socket = socket
    }

    /// Reads as much of the next request as fits in `buffer`. Returns nil if none is pending.
    public func receive(into buffer: inout [UInt8]) -> (count: Int, path: ReturnPath)? {
        var path = ReturnPath()
        let count = parley_receive_request(socket.descriptor.number, &buffer, buffer.count, &path.value)
        return count < 0 ? nil : (count, path)
    }

    /// Sends a reply. If the kernel does not accept it, it is lost like any other datagram.
    public func send(_ reply: [UInt8], along path: ReturnPath) {
        parley_send_reply(socket.descriptor.number, reply, reply.count, path.value)
    }
}

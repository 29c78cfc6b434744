import Glibc

/// An IPv4 or IPv6 address and a port.
public struct SocketAddress: Sendable, CustomStringConvertible {
    let storage: sockaddr_storage
    let length: socklen_t

    var family: Int32 { Int32(storage.ss_family) }

    /// The port in host byte order. 0 lets the kernel choose.
    public var port: UInt16 {
        withUnsafeBytes(of: storage) { bytes in
            // Both families keep the port at offset 2, in network byte order.
            UInt16(bigEndian: bytes.load(fromByteOffset: 2, as: UInt16.self))
        }
    }

    /// The numeric address without the port.
    public var host: String {
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let failure = withUnsafeSockaddr { address, length in
            getnameinfo(address, length, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
        }
        guard failure == 0 else { return "?" }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Returns the address's name; nil if it has none. Blocks on the resolver, and throws if that fails.
    public func lookUpName() throws(ListenError) -> String? {
        var text: [CChar] = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let failure: Int32 = withUnsafeSockaddr { address, length in
            getnameinfo(address, length, &text, socklen_t(text.count), nil, 0, NI_NAMEREQD)
        }
        if failure == EAI_NONAME { return nil }
        guard failure == 0 else { throw .unknownHost(host, reason: String(cString: gai_strerror(failure))) }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// `host:port`, with brackets around an IPv6 host.
    public var description: String { family == AF_INET6 ? "[\(host)]:\(port)" : "\(host):\(port)" }

    func withUnsafeSockaddr<Value>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Value) -> Value {
        withUnsafePointer(to: storage) { storage in
            storage.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, length) }
        }
    }

    init(storage: sockaddr_storage, length: socklen_t) {
        self.storage = storage
        self.length = length
    }

    /// The address that a socket is bound to.
    init(boundTo socket: borrowing Descriptor) throws(SystemError) {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let number = socket.number
        try systemCall("getsockname") {
            withUnsafeMutablePointer(to: &storage) { storage in
                storage.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(number, $0, &length) }
            }
        }
        self.init(storage: storage, length: length)
    }

    /// The remote address of a connection, or nil if it is disconnected.
    public init?(connectedTo socket: borrowing Descriptor) {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let number = socket.number
        let result = withUnsafeMutablePointer(to: &storage) { storage in
            storage.withMemoryRebound(to: sockaddr.self, capacity: 1) { getpeername(number, $0, &length) }
        }
        guard result == 0 else { return nil }
        self.init(storage: storage, length: length)
    }

    /// Whether only this machine can use the address.
    public var isLoopback: Bool {
        let host: String = host
        return host == "::1" || host.hasPrefix("127.") || host.hasPrefix("::ffff:127.")
    }

    /// Whether this peer of a socket is on the same machine. Such a client has a loopback address, or the one
    /// that it connected to.
    public func isLocal(to socket: borrowing Descriptor) -> Bool {
        if isLoopback { return true }
        let own: SocketAddress? = try? SocketAddress(boundTo: socket)
        return own?.host == host
    }

    /// This machine's host name.
    public static var machineName: String {
        var text: [CChar] = [CChar](repeating: 0, count: 256)
        gethostname(&text, 255)
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Splits `host:port`, `[host]:port`, `:port` and `*:port`. An empty host means all interfaces.
    public static func split(_ text: String) -> (host: String, port: UInt16)? {
        guard let colon = text.lastIndex(of: ":") else { return nil }
        let digits = text[text.index(after: colon)...]
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (48...57).contains($0) }), let port = UInt16(digits)
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        return (host == "*" ? "" : String(host), port)
    }

    /// Resolves `host:port`, with IPv4 addresses first. For `:port`, the IPv6 wildcard comes first, because
    /// it also serves IPv4. Blocks on the resolver if the host is a name.
    public static func resolve(_ text: String) throws(ListenError) -> [SocketAddress] {
        guard let (host, port) = split(text) else { throw .malformed(text) }
        var hints = addrinfo()
        hints.ai_flags = AI_PASSIVE | AI_NUMERICSERV
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        hints.ai_protocol = Int32(IPPROTO_TCP)
        var list: UnsafeMutablePointer<addrinfo>?
        let failure = getaddrinfo(host.isEmpty ? nil : host, String(port), &hints, &list)
        defer { if let list { freeaddrinfo(list) } }
        guard failure == 0 else { throw .unknownHost(host, reason: String(cString: gai_strerror(failure))) }
        var found: [SocketAddress] = []
        var next = list
        while let info = next?.pointee {
            next = info.ai_next
            guard info.ai_family == AF_INET || info.ai_family == AF_INET6, let address = info.ai_addr else {
                continue
            }
            var storage = sockaddr_storage()
            withUnsafeMutableBytes(of: &storage) { storage in
                storage.copyMemory(from: UnsafeRawBufferPointer(start: address, count: Int(info.ai_addrlen)))
            }
            found.append(SocketAddress(storage: storage, length: info.ai_addrlen))
        }
        let first = host.isEmpty ? AF_INET6 : AF_INET
        return found.filter { $0.family == first } + found.filter { $0.family != first }
    }
}

/// The reason why a socket could not listen or connect.
public enum ListenError: Error, Sendable, CustomStringConvertible {
    /// The address is not of the form `host:port`.
    case malformed(String)
    /// The host name could not be resolved.
    case unknownHost(String, reason: String)
    /// Another socket is listening on the address.
    case addressInUse(String)
    /// A system call failed for another reason.
    case failed(String, SystemError)

    /// A one-line message for the operator.
    public var description: String {
        switch self {
        case .malformed(let text): "\"\(text)\" is not an address of the form host:port"
        case .unknownHost(let host, let reason): "cannot resolve \"\(host)\": \(reason)"
        case .addressInUse(let address):
            "cannot listen on \(address): the address is in use by another process"
        case .failed(let address, let error): "cannot listen on \(address): \(error)"
        }
    }
}

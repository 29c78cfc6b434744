import Glibc
import Platform
import Primitives
import Testing

@Suite(.timeLimit(.minutes(1))) struct NetworkTests {
    private func accept(_ listener: borrowing TCPListener) -> Descriptor? {
        for _ in 0..<2000 {
            switch listener.accept() {
            case .connection(let socket): return socket
            case .wouldBlock: usleep(1000)
            case .aborted: continue
            case .exhausted: return nil
            }
        }
        return nil
    }

    private func receive(_ socket: borrowing Descriptor) -> IOResult {
        var buffer = [UInt8](repeating: 0, count: 100)
        for _ in 0..<2000 {
            let outcome = buffer.withUnsafeMutableBytes { socket.receive(into: $0) }
            if outcome != .blocked { return outcome }
            usleep(1000)
        }
        return .blocked
    }

    private func send(_ text: String, on socket: borrowing Descriptor) -> IOResult {
        var text = text
        return text.withUTF8 { socket.send(UnsafeRawBufferPointer($0)) }
    }

    @Test(arguments: [
        ("127.0.0.1:80", "127.0.0.1", 80), ("[::1]:9", "::1", 9), (":7000", "", 7000), ("*:7000", "", 7000),
        ("localhost:0", "localhost", 0),
    ])
    func `an address is split at its last colon`(text: String, host: String, port: UInt16) throws {
        let parts = try #require(SocketAddress.split(text))
        #expect(parts.host == host)
        #expect(parts.port == port)
    }

    @Test(arguments: ["", "host", "host:", "host:x", "host:-1", "host:65536", "::1:80", "1:2:3", "host:+1"])
    func `a malformed address is rejected with a descriptive error`(text: String) {
        #expect(SocketAddress.split(text) == nil)
        let error = #expect(throws: ListenError.self) { _ = try TCPListener(on: text) }
        #expect(error?.description == "\"\(text)\" is not an address of the form host:port")
    }

    @Test func `a port that is in use produces a descriptive error`() throws {
        let first = try TCPListener(on: "127.0.0.1:0")
        let address = first.address.description
        let error = #expect(throws: ListenError.self) { _ = try TCPListener(on: address) }
        #expect(error?.description == "cannot listen on \(address): the address is in use by another process")
    }

    @Test func `a wildcard listener accepts both IPv4 and IPv6`() throws {
        let listener = try TCPListener(on: ":0")
        for host in ["127.0.0.1", "[::1]"] {
            guard let client = try? Descriptor.connected(to: "\(host):\(listener.address.port)") else {
                // A machine without IPv6 can connect only to the first address.
                #expect(host == "[::1]")
                continue
            }
            guard let server = accept(listener) else {
                Issue.record("no connection over \(host)")
                continue
            }
            #expect(send("hello", on: client) == .transferred(5))
            #expect(receive(server) == .transferred(5))
        }
    }

    @Test func `reads and writes never block, and each way a stream can end is distinguished`() throws {
        let listener = try TCPListener(on: "127.0.0.1:0")
        guard case .wouldBlock = listener.accept() else {
            Issue.record("a connection from nowhere")
            return
        }
        let client = try Descriptor.connected(to: listener.address.description)
        guard let server = accept(listener) else {
            Issue.record("no connection")
            return
        }
        var buffer = [UInt8](repeating: 0, count: 10)
        #expect(buffer.withUnsafeMutableBytes { server.receive(into: $0) } == .blocked)
        client.finishSending()
        #expect(receive(server) == .endOfStream)
        #expect(send("late", on: server) == .transferred(4))
        #expect(receive(client) == .transferred(4))
        // Fill the socket buffers until the send blocks.
        let block = [UInt8](repeating: 1, count: 1 << 20)
        var sent = 0
        while case .transferred(let count) = block.withUnsafeBytes({ server.send($0) }) { sent += count }
        #expect(sent > 0)
    }

    @Test func `a reset is reported, and a later write returns EPIPE without a signal`() throws {
        let listener = try TCPListener(on: "127.0.0.1:0")
        let client = try Descriptor.connected(to: listener.address.description)
        guard let server = accept(listener) else {
            Issue.record("no connection")
            return
        }
        client.resetOnClose()
        _ = consume client
        #expect(receive(server) == .broken(ECONNRESET))
        #expect(send("x", on: server) == .broken(EPIPE))
    }

    @Test func `the poller is level-triggered and reports the caller's tokens`() throws {
        let listener = try TCPListener(on: "127.0.0.1:0")
        var poller = try Poller()
        try poller.add(listener.descriptor, token: 1, for: .read)
        var ready: [Poller.Ready] = []
        let client = try Descriptor.connected(to: listener.address.description)
        poller.wait(until: Clock.now() + .seconds(5), into: &ready)
        #expect(ready.map(\.token) == [1])
        guard let server = accept(listener) else {
            Issue.record("no connection")
            return
        }
        try poller.add(server, token: .max - 1, for: .read)
        #expect(throws: SystemError(code: EEXIST, call: "epoll_ctl")) {
            try poller.add(server, token: 3, for: .read)
        }
        #expect(send("abc", on: client) == .transferred(3))
        for _ in 0..<2 {
            poller.wait(until: Clock.now() + .seconds(5), into: &ready)
            #expect(ready.map(\.token) == [.max - 1], "the level stays until the bytes are read")
        }
        #expect(receive(server) == .transferred(3))
        try poller.change(server, token: 9, to: .write)
        poller.wait(until: Clock.now() + .seconds(5), into: &ready)
        #expect(ready.map(\.token) == [9])
        #expect(ready.first?.isWritable == true)
        poller.remove(server)
        poller.remove(server)
        poller.wait(until: Clock.now(), into: &ready)
        #expect(ready.isEmpty)
        try poller.set(number: server.number, token: 10, for: .write)
        try poller.set(number: server.number, token: 11, for: .write)
        poller.wait(until: Clock.now() + .seconds(5), into: &ready)
        #expect(ready.map(\.token) == [11])
    }

    @Test func `a wait ends at its deadline, not before`() throws {
        var poller = try Poller()
        var ready: [Poller.Ready] = []
        for microseconds in [200, 1_500, 20_000] {
            let deadline = Clock.now() + .microseconds(microseconds)
            poller.wait(until: deadline, into: &ready)
            #expect(Clock.now() >= deadline)
            #expect(Clock.now() < deadline + .seconds(2))
        }
        let start = Clock.now()
        poller.wait(until: start + .seconds(-1), into: &ready)
        #expect(Clock.now() < start + .seconds(2))
    }

    @Test func `accept reports descriptor exhaustion and recovers when the limit is raised`() async {
        await #expect(processExitsWith: .success) {
            let listener = try TCPListener(on: "127.0.0.1:0")
            let client = try Descriptor.connected(to: listener.address.description)
            var limit = rlimit(rlim_cur: rlim_t(client.number + 1), rlim_max: 4096)
            setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            guard case .exhausted(let error) = listener.accept(), error.code == EMFILE else { exit(2) }
            limit.rlim_cur = 4096
            setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            guard case .connection = listener.accept() else { exit(3) }
        }
    }

    @Test func `a socket reports the time since data was last received`() throws {
        let listener = try TCPListener(on: "127.0.0.1:0")
        let client = try Descriptor.connected(to: listener.address.description)
        guard let server = accept(listener) else {
            Issue.record("no connection")
            return
        }
        usleep(60_000)
        #expect(Descriptor.silence(of: server.number) >= .milliseconds(50))
        #expect(send("x", on: client) == .transferred(1))
        #expect(receive(server) == .transferred(1))
        #expect(Descriptor.silence(of: server.number) < .milliseconds(50))
    }

    @Test func `a listener can shut down without resetting any client`() throws {
        func begin(_ port: UInt16) -> Descriptor {
            let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue)
            let socket = Descriptor(owning: Glibc.socket(AF_INET, kind, 0))
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = port.bigEndian
            address.sin_addr.s_addr = inet_addr("127.0.0.1")
            _ = withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    Glibc.connect(socket.number, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
                }
            }
            return socket
        }
        func connects(_ socket: borrowing Descriptor, within milliseconds: Int32) -> Bool {
            var wanted = pollfd(fd: socket.number, events: Int16(POLLOUT), revents: 0)
            return poll(&wanted, 1, milliseconds) == 1
        }
        /// Closes the listener partway through, and returns the client that started connecting late.
        func end(_ listener: consuming TCPListener) -> Descriptor {
            let port = listener.address.port
            let early = begin(port)
            let isIn = connects(early, within: 1000)
            listener.dropNewConnections()
            let late = begin(port)
            let isLateIn = connects(late, within: 50)
            #expect(isIn && !isLateIn)
            if let accepted = accept(listener) {
                #expect(send("x", on: early) == .transferred(1))
                #expect(receive(accepted) == .transferred(1))
            } else {
                Issue.record("who came before is lost")
            }
            return late
        }
        let late = end(try TCPListener(on: "127.0.0.1:0"))
        let isTold = connects(late, within: 10_000)
        #expect(isTold)
        #expect(send("x", on: late) == .broken(ECONNREFUSED))
    }
}

import Glibc
import HTTP
import Platform
import Primitives

/// Accepts connections from a listener without busy-looping, even when the process is out of file
/// descriptors.
struct Acceptor: ~Copyable {
    private let listener: TCPListener
    private let token: UInt64
    /// A spare descriptor. When none are left, it is released to accept and close a waiting connection.
    private var reserve: Descriptor?
    private(set) var isListening = false
    /// When accepting resumes after the system ran out of descriptors or memory.
    private(set) var resumesAt = Instant.never

    /// The maximum number of accepts per event loop iteration, so that a connection flood does not starve
    /// requests.
    static let perTurn = 64
    private static let rest = Instant.Span.milliseconds(50)

    init(listeningOn address: String, token: UInt64) throws(ListenError) {
        listener = try TCPListener(on: address)
        self.token = token
        reserve = Acceptor.makeReserve()
    }

    var address: SocketAddress { listener.address }

    mutating func start(on poller: borrowing Poller) throws(SystemError) {
        guard !isListening else { return }
        try poller.add(listener.descriptor, token: token, for: .read)
        isListening = true
        resumesAt = .never
    }

    mutating func stop(on poller: borrowing Poller) {
        if isListening { poller.remove(listener.descriptor) }
        isListening = false
        resumesAt = .never
    }

    /// Stops new TCP handshakes from starting.
    func dropNewcomers() { listener.dropNewcomers() }

    /// Returns the next pending connection, if there is one and a descriptor is available.
    mutating func accept(at now: Instant, on poller: borrowing Poller, refused: inout UInt64) -> Descriptor? {
        for _ in 0..<Self.perTurn {
            switch listener.accept() {
            case .connection(let socket): return socket
            case .nobody: return nil
            case .lost: continue
            case .exhausted(let error):
                refused += 1
                if error.code == EMFILE, dropOne() { continue }
                // epoll is level-triggered and would spin, so stop polling the listener briefly.
                stop(on: poller)
                resumesAt = now + Self.rest
                return nil
            }
        }
        return nil
    }

    /// Resumes accepting once the backoff has passed.
    mutating func resume(at now: Instant, on poller: borrowing Poller) {
        guard resumesAt <= now else { return }
        if reserve == nil { reserve = Acceptor.makeReserve() }
        do throws(SystemError) {
            try start(on: poller)
        } catch {
            resumesAt = now + Self.rest
        }
    }

    /// Uses the spare descriptor to accept one connection and close it immediately.
    private mutating func dropOne() -> Bool {
        guard reserve != nil else { return false }
        reserve = nil
        _ = listener.accept()
        reserve = Acceptor.makeReserve()
        return reserve != nil
    }

    private static func makeReserve() -> Descriptor? {
        try? Files.open("/dev/null", .read)
    }
}

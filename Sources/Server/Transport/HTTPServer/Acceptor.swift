import Glibc
import HTTP
import Platform
import Primitives

/// Accepts connections from a listener without busy-looping, even when the process is out of file
/// descriptors.
final class Acceptor {
    private let listener: TCPListener
    private let token: UInt64
    /// A spare file descriptor. When the process has run out of descriptors, this one is closed so that a
    /// waiting connection can be accepted and dropped.
    private var spareDescriptor: Descriptor?
    private(set) var isListening = false
    /// When accepting resumes after the system ran out of descriptors or memory.
    private(set) var resumesAt = Instant.never

    /// The maximum number of accepts per event loop iteration, so that a connection flood does not starve
    /// requests.
    static let maxAcceptsPerIteration = 64
    private static let backoff = Instant.TimeAmount.milliseconds(50)

    init(listeningOn address: String, token: UInt64) throws(ListenError) {
        listener = try TCPListener(on: address)
        self.token = token
        spareDescriptor = Acceptor.openSpareDescriptor()
    }

    var address: SocketAddress { listener.address }

    /// Whether more connections wait than one iteration accepts.
    var isBehind: Bool { listener.pendingCount > Self.maxAcceptsPerIteration }

    func start(on poller: borrowing Poller) throws(SystemError) {
        guard !isListening else { return }
        try poller.add(listener.descriptor, token: token, for: .read)
        isListening = true
        resumesAt = .never
    }

    func stop(on poller: borrowing Poller) {
        if isListening { poller.remove(listener.descriptor) }
        isListening = false
        resumesAt = .never
    }

    func setInitialReceiveBuffer(to bytes: Int) { listener.setInitialReceiveBuffer(to: bytes) }

    /// Stops new TCP handshakes from starting.
    func dropNewConnections() { listener.dropNewConnections() }

    /// Returns the next pending connection, if there is one and a descriptor is available.
    func accept(at now: Instant, on poller: borrowing Poller, rejected: inout UInt64) -> Descriptor? {
        for _ in 0..<Self.maxAcceptsPerIteration {
            switch listener.accept() {
            case .connection(let socket): return socket
            case .wouldBlock: return nil
            case .aborted: continue
            case .exhausted(let error):
                rejected += 1
                if error.code == EMFILE, dropOne() { continue }
                // epoll is level-triggered and would spin, so stop polling the listener briefly.
                stop(on: poller)
                resumesAt = now + Self.backoff
                return nil
            }
        }
        return nil
    }

    /// Resumes accepting once the backoff has passed.
    func resume(at now: Instant, on poller: borrowing Poller) {
        guard resumesAt <= now else { return }
        if spareDescriptor == nil { spareDescriptor = Acceptor.openSpareDescriptor() }
        do throws(SystemError) {
            try start(on: poller)
        } catch {
            resumesAt = now + Self.backoff
        }
    }

    /// Uses the spare descriptor to accept one connection and close it immediately.
    private func dropOne() -> Bool {
        guard spareDescriptor != nil else { return false }
        spareDescriptor = nil
        _ = listener.accept()
        spareDescriptor = Acceptor.openSpareDescriptor()
        return spareDescriptor != nil
    }

    private static func openSpareDescriptor() -> Descriptor? {
        try? Files.open("/dev/null", .read)
    }
}

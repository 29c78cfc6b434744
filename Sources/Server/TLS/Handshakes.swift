import Glibc
public import Platform
import Primitives
import Synchronization

/// Performs the TLS handshakes of new connections on a low-priority thread. A handshake takes up to a
/// millisecond of CPU time, which must not delay other work.
public final class Handshakes: Sendable {
    /// A finished handshake.
    public struct Ended: Sendable {
        /// The owner's identifier for the connection.
        public let connection: UInt64
        /// The client's identity, if it presented a certificate.
        public let certificate: ClientCertificate?
        fileprivate let parcel: Parcel?

        /// Takes the TLS session. Returns nil if the handshake failed or the session was already taken.
        public func takeSession() -> TLSSession? { parcel?.take() }
    }

    /// The maximum number of handshakes queued for the thread. Further connections are rejected.
    static let most = 512
    /// The maximum number of handshakes waiting for their clients. Beyond it the oldest is aborted, so that
    /// stalled clients can't lock out others.
    static let mostUnderWay = 1_024
    /// The maximum number of descriptors that handshakes use in addition to those of their connections.
    public static let descriptors = 2 * most + mostUnderWay

    /// The mailbox that receives the finished handshakes.
    public let ended: Mailbox<Ended>

    private let inbox: Mailbox<Begun>
    private let isStopping: Flag
    private let hasWithdrawals = Flag()
    private let thread: Mutex<OwnedThread?>

    /// Starts the thread, which calls `log` with the reasons of failures, at a limited rate.
    public init(_ secrets: ServerSecrets, log: @escaping @Sendable (String) -> Void = { _ in })
        throws(SystemError)
    {
        inbox = try Mailbox(capacity: Self.most)
        // Large enough for all handshakes in progress, even if the owner is slow to drain it.
        ended = try Mailbox(capacity: 8 * Self.most)
        isStopping = Flag()
        let loop = try HandshakeLoop(secrets, inbox, ended, isStopping, hasWithdrawals, FailureLog(log))
        thread = Mutex(try startThread(named: "handshakes", owning: loop) { $0.run() })
    }

    /// Starts a handshake. The owner keeps the socket, but must not use it until the result arrives in
    /// ``finished``. Shutting the socket down aborts the handshake. Returns false if the queue is full.
    public func begin(on socket: borrowing Descriptor, connection: UInt64) -> Bool {
        let number = socket.number
        // Duplicate the descriptor, so that the owner can close its own at any time.
        let copy = fcntl(number, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return false }
        guard inbox.post(Begun(connection: connection, socket: number, copy: copy)) else {
            close(copy)
            return false
        }
        return true
    }

    /// Returns whether certificates of open connections have become invalid since the last call. That also
    /// signals the ``finished`` mailbox.
    public func takeWithdrawals() -> Bool {
        hasWithdrawals.value.exchange(false, ordering: .acquiringAndReleasing)
    }

    /// Stops the thread and waits for it to exit.
    public func stop() {
        isStopping.value.store(true, ordering: .releasing)
        inbox.bell.ring()
        thread.withLock { $0.take() }?.join()
    }

    deinit { stop() }
}

/// A connection that is queued for the handshake thread.
private struct Begun: Sendable {
    let connection: UInt64
    let socket, copy: Int32
}

/// Transfers a TLS session between threads.
private final class Parcel: Sendable {
    private let content: Mutex<TLSSession?>

    init(_ session: consuming TLSSession) { content = Mutex(session) }

    func take() -> TLSSession? { content.withLock { $0.take() } }
}

private final class Flag: Sendable {
    let value = Atomic<Bool>(false)
}

private final class UnderWay {
    let begun: Begun
    let socket: Descriptor
    /// Read at the start, because a connection that was reset has no address.
    let host: String
    var session: TLSSession?

    init(_ begun: Begun, _ session: consuming TLSSession?) {
        self.begun = begun
        let socket = Descriptor(owning: begun.copy)
        host = SocketAddress(connectedTo: socket)?.host ?? "a client"
        self.socket = socket
        self.session = session
    }
}

private struct HandshakeLoop: ~Copyable {
    private static let bellToken = UInt64.max
    /// The number of handshakes started before those in progress are served again.
    private static let atATime = 8

    /// More handshake steps per second than this count as a flood.
    private static let usualSteps = 200

    let secrets: ServerSecrets
    let inbox: Mailbox<Begun>
    let ended: Mailbox<Handshakes.Ended>
    let isStopping, hasWithdrawals: Flag
    private var failures: FailureLog
    private var open = OpenCertificates()
    private var poller: Poller
    private var waiting: [Begun] = []
    private var underWay: [UInt64: UnderWay] = [:]
    private var lastToken: UInt64 = 0
    private var second = (end: Instant.zero, steps: 0)

    init(
        _ secrets: ServerSecrets, _ inbox: Mailbox<Begun>, _ ended: Mailbox<Handshakes.Ended>,
        _ isStopping: Flag, _ hasWithdrawals: Flag, _ failures: FailureLog
    ) throws(SystemError) {
        let poller = try Poller(batch: 64)
        try poller.add(inbox.bell.descriptor, token: Self.bellToken, for: .read)
        (self.secrets, self.inbox, self.ended) = (secrets, inbox, ended)
        (self.isStopping, self.hasWithdrawals, self.failures) = (isStopping, hasWithdrawals, failures)
        self.poller = poller
    }

    consuming func run() {
        try? CurrentThread.lowerPriority(to: 5)
        var ready: [Poller.Ready] = []
        var begun: [Begun] = []
        while !isStopping.value.load(ordering: .acquiring) {
            poller.wait(until: waiting.isEmpty ? open.deadline : .zero, into: &ready)
            for event in ready {
                if event.token == Self.bellToken {
                    inbox.drain(into: &begun)
                    for new in begun {
                        if waiting.count < Handshakes.most { waiting.append(new) } else { turnAway(new) }
                    }
                    begun.removeAll(keepingCapacity: true)
                } else {
                    goOn(event.token)
                }
            }
            startWaiting()
            checkOpenCertificates()
        }
        inbox.drain(into: &begun)
        for begun in waiting + begun { close(begun.copy) }
    }

    private mutating func checkOpenCertificates() {
        let now = Clock.now()
        guard open.deadline <= now else { return }
        let reasons = open.check(against: secrets.context.policy, at: now)
        guard !reasons.isEmpty else { return }
        hasWithdrawals.value.store(true, ordering: .releasing)
        ended.bell.ring()
        for reason in reasons {
            failures.log("closing the TLS connections of \(reason)", at: now)
        }
    }

    private mutating func startWaiting() {
        let count = min(waiting.count, Self.atATime)
        guard count > 0 else { return }
        let next = Array(waiting.prefix(count))
        waiting.removeFirst(count)
        for begun in next { start(begun) }
    }

    private mutating func start(_ begun: Begun) {
        guard let session = secrets.makeSession() else { return turnAway(begun) }
        if underWay.count == Handshakes.mostUnderWay, let oldest = underWay.keys.min() { end(oldest, nil) }
        session.use(begun.copy)
        lastToken += 1
        underWay[lastToken] = UnderWay(begun, session)
        do throws(SystemError) {
            try poller.add(number: begun.copy, token: lastToken, for: .read)
            goOn(lastToken)
        } catch {
            end(lastToken, nil)
        }
    }

    /// Yields the CPU during a flood. With a low priority alone, this thread would still finish its time
    /// slice of several milliseconds.
    private mutating func giveWay() {
        let now = Clock.now()
        if now >= second.end { second = (now + .seconds(1), 0) }
        second.steps += 1
        if second.steps > Self.usualSteps { sched_yield() }
    }

    private mutating func goOn(_ token: UInt64) {
        giveWay()
        guard let handshake = underWay[token], let session = handshake.session.take() else { return }
        switch session.shakeHands() {
        case .done:
            session.use(handshake.begun.socket)
            let certificate = identify(session, from: handshake.host)
            end(token, certificate, Parcel(session))
        case .failed(let reason):
            if let reason {
                failures.log("TLS handshake from \(handshake.host) failed: \(reason)", at: Clock.now())
            }
            end(token, nil)
        case .wantsRead: wait(token, for: .read, handshake, session)
        case .wantsWrite: wait(token, for: .write, handshake, session)
        }
    }

    private mutating func identify(_ session: borrowing TLSSession, from host: String) -> ClientCertificate? {
        guard let (leaf, identity) = session.register(in: &open) else { return nil }
        if identity == nil, secrets.files.identifiesPeers, !secrets.files.hasClusterKey {
            failures.log(
                "the TLS certificate from \(host) (\(leaf.displayName)) identifies neither a node nor a "
                    + "user: see --tls-peer-name, --tls-ca and --tls-client-ca", at: Clock.now())
        }
        return identity
    }

    private mutating func wait(
        _ token: UInt64, for interest: Poller.Interest, _ handshake: UnderWay, _ session: consuming TLSSession
    ) {
        handshake.session = consume session
        do throws(SystemError) {
            try poller.change(handshake.socket, token: token, to: interest)
        } catch {
            end(token, nil)
        }
    }

    private mutating func end(_ token: UInt64, _ certificate: ClientCertificate?, _ parcel: Parcel? = nil) {
        guard let handshake = underWay.removeValue(forKey: token) else { return }
        // Remove it before closing. The owner's descriptor keeps the socket open, and with it the epoll
        // registration.
        poller.remove(handshake.socket)
        tell(handshake.begun, certificate, parcel)
    }

    private func turnAway(_ begun: Begun) {
        close(begun.copy)
        tell(begun, nil, nil)
    }

    private func tell(_ begun: Begun, _ certificate: ClientCertificate?, _ parcel: Parcel?) {
        _ = ended.post(
            Handshakes.Ended(connection: begun.connection, certificate: certificate, parcel: parcel))
    }
}

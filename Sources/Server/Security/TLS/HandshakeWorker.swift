import Glibc
public import Platform
import Primitives
import Synchronization

/// Performs the TLS handshakes of new connections on a thread of its own. A handshake takes up to several
/// milliseconds of CPU time, which must not delay other work.
public final class HandshakeWorker: Sendable {
    /// A finished handshake.
    public struct Completion: Sendable {
        /// The connection identifier that was passed to ``HandshakeWorker/begin(on:connection:)``.
        public let connection: UInt64
        /// The client's identity, if it presented a certificate.
        public let certificate: ClientCertificate?
        fileprivate let sessionBox: SessionBox?

        /// Takes the TLS session. Returns nil if the handshake failed or the session was already taken.
        public func takeSession() -> TLSSession? { sessionBox?.take() }
    }

    /// The maximum number of handshakes queued for the thread, which every new one must wait for. The caller
    /// orders the others.
    static let maxQueued = 16
    /// The maximum number of unfinished handshakes. When it is exceeded, the oldest handshake is aborted, so
    /// that stalled clients can't lock out others.
    static let maxInProgress = 1_024
    /// The maximum number of descriptors that handshakes use in addition to those of their connections.
    public static let descriptors = maxQueued + maxInProgress

    /// The mailbox that receives the finished handshakes.
    public let finished: Mailbox<Completion>

    private let inbox: Mailbox<HandshakeRequest>
    private let offersHTTP2: Bool
    private let state: SharedState = SharedState()
    private let thread: Mutex<OwnedThread?>

    /// Starts the thread, which calls `log` with the reasons of failures, at a limited rate.
    public init(
        _ secrets: TLSCredentials, offersHTTP2: Bool = false,
        log: @escaping @Sendable (String) -> Void = { _ in }
    ) throws(SystemError) {
        self.offersHTTP2 = offersHTTP2
        inbox = try Mailbox(capacity: Self.maxQueued)
        // Size the mailbox to hold the results of all queued and unfinished handshakes, even if the server's
        // thread is slow to drain it.
        finished = try Mailbox(capacity: 4 * Self.maxInProgress)
        let loop = try HandshakeLoop(secrets, inbox, finished, state, FailureLog(log))
        thread = Mutex(try startThread(named: "handshakes", owning: loop) { $0.run() })
    }

    /// Whether another handshake may begin. The ``finished`` mailbox is signalled when there is room again.
    public var hasRoom: Bool { state.queuedCount.load(ordering: .sequentiallyConsistent) < Self.maxQueued }

    /// Starts a handshake. The caller keeps the socket, but must not use it until the result arrives in
    /// ``finished``. Shutting the socket down aborts the handshake. Returns false if the queue is full.
    public func begin(on socket: borrowing Descriptor, connection: UInt64) -> Bool {
        let number = socket.number
        // Give the handshake thread a duplicate descriptor, so that the caller can close the original at any
        // time.
        let copy = fcntl(number, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return false }
        let request = HandshakeRequest(
            connection: connection, socket: number, copy: copy, offersHTTP2: offersHTTP2)
        guard inbox.post(request) else {
            close(copy)
            return false
        }
        state.queuedCount.add(1, ordering: .sequentiallyConsistent)
        return true
    }

    /// Returns whether the certificate of any open connection has become invalid since the last call. The
    /// ``finished`` mailbox is signalled when a certificate becomes invalid.
    public func takeWithdrawals() -> Bool {
        state.hasWithdrawals.exchange(false, ordering: .acquiringAndReleasing)
    }

    /// Stops the thread and waits for it to exit.
    public func stop() {
        state.isStopping.store(true, ordering: .releasing)
        inbox.wakeup.signal()
        thread.withLock { $0.take() }?.join()
    }

    deinit { stop() }
}

/// A connection that is queued for the handshake thread.
private struct HandshakeRequest: Sendable {
    let connection: UInt64
    let socket, copy: Int32
    let offersHTTP2: Bool
}

/// Transfers a TLS session between threads.
private final class SessionBox: Sendable {
    private let content: Mutex<TLSSession?>

    init(_ session: consuming TLSSession) { content = Mutex(session) }

    func take() -> TLSSession? { content.withLock { $0.take() } }
}

private final class SharedState: Sendable {
    let isStopping: Atomic<Bool> = Atomic(false)
    let hasWithdrawals: Atomic<Bool> = Atomic(false)
    let queuedCount: Atomic<Int> = Atomic(0)
}

private final class ActiveHandshake {
    let request: HandshakeRequest
    let socket: Descriptor
    /// The client's address. It is read when the handshake starts, because a connection that was reset has no
    /// address.
    let host: String
    var session: TLSSession?

    init(_ request: HandshakeRequest, _ session: consuming TLSSession?) {
        self.request = request
        let socket = Descriptor(owning: request.copy)
        host = SocketAddress(connectedTo: socket)?.host ?? "a client"
        self.socket = socket
        self.session = session
    }
}

private struct HandshakeLoop: ~Copyable {
    private static let wakeupToken = UInt64.max
    /// The maximum number of new handshakes to start before returning to the handshakes in progress.
    private static let startBatchSize = 4

    /// Above this many handshake steps per second, the thread assumes a connection flood and starts yielding
    /// the CPU.
    private static let floodThreshold = 200

    let secrets: TLSCredentials
    let inbox: Mailbox<HandshakeRequest>
    let finished: Mailbox<HandshakeWorker.Completion>
    let state: SharedState
    private var failures: FailureLog
    private var open = OpenCertificates()
    private var poller: Poller
    private var waiting: [HandshakeRequest] = []
    private var inProgress: [UInt64: ActiveHandshake] = [:]
    private var lastToken: UInt64 = 0
    private var second = (end: Instant.zero, steps: 0)

    init(
        _ secrets: TLSCredentials, _ inbox: Mailbox<HandshakeRequest>,
        _ finished: Mailbox<HandshakeWorker.Completion>,
        _ state: SharedState, _ failures: FailureLog
    ) throws(SystemError) {
        let poller = try Poller(batch: 64)
        try poller.add(inbox.wakeup.descriptor, token: Self.wakeupToken, for: .read)
        (self.secrets, self.inbox, self.finished) = (secrets, inbox, finished)
        self.state = state
        self.failures = failures
        self.poller = poller
    }

    consuming func run() {
        var ready: [Poller.Ready] = []
        var request: [HandshakeRequest] = []
        while !state.isStopping.load(ordering: .acquiring) {
            poller.wait(until: waiting.isEmpty ? open.deadline : .zero, into: &ready)
            for event in ready {
                if event.token == Self.wakeupToken {
                    inbox.drain(into: &request)
                    waiting += request
                    request.removeAll(keepingCapacity: true)
                } else {
                    advance(event.token)
                }
            }
            startWaiting()
            checkOpenCertificates()
        }
        inbox.drain(into: &request)
        for request in waiting + request { close(request.copy) }
    }

    private mutating func checkOpenCertificates() {
        let now = Clock.now()
        guard open.deadline <= now else { return }
        let reasons = open.check(against: secrets.context.policy, at: now)
        guard !reasons.isEmpty else { return }
        state.hasWithdrawals.store(true, ordering: .releasing)
        finished.wakeup.signal()
        for reason in reasons {
            failures.log("closing the TLS connections of \(reason)", at: now)
        }
    }

    private mutating func startWaiting() {
        let count = min(waiting.count, Self.startBatchSize)
        guard count > 0 else { return }
        let next = Array(waiting.prefix(count))
        waiting.removeFirst(count)
        if state.queuedCount.subtract(count, ordering: .sequentiallyConsistent).oldValue
            >= HandshakeWorker.maxQueued
        {
            finished.wakeup.signal()
        }
        for request in next { if Self.hasHungUp(request.copy) { reject(request) } else { start(request) } }
    }

    /// A client that has given up must not cost a signature.
    private static func hasHungUp(_ socket: Int32) -> Bool {
        // POLLRDHUP, which Swift does not import.
        let peerClosed: Int16 = 0x2000
        var entry: pollfd = pollfd(fd: socket, events: peerClosed, revents: 0)
        return poll(&entry, 1, 0) > 0
    }

    private mutating func start(_ request: HandshakeRequest) {
        guard let session = secrets.makeSession() else { return reject(request) }
        if inProgress.count == HandshakeWorker.maxInProgress, let oldest = inProgress.keys.min() {
            finish(oldest, nil)
        }
        session.use(request.copy)
        if request.offersHTTP2 { session.offerHTTP2() }
        lastToken += 1
        inProgress[lastToken] = ActiveHandshake(request, session)
        do throws(SystemError) {
            try poller.add(number: request.copy, token: lastToken, for: .read)
            advance(lastToken)
        } catch {
            finish(lastToken, nil)
        }
    }

    /// Yields the CPU during a flood of handshakes, instead of running for a whole time slice. With a low
    /// priority as well, new clients of a busy node would time out.
    private mutating func yieldDuringFlood() {
        let now = Clock.now()
        if now >= second.end { second = (now + .seconds(1), 0) }
        second.steps += 1
        if second.steps > Self.floodThreshold { sched_yield() }
    }

    private mutating func advance(_ token: UInt64) {
        yieldDuringFlood()
        guard let handshake = inProgress[token], let session = handshake.session.take() else { return }
        switch session.continueHandshake() {
        case .done:
            session.use(handshake.request.socket)
            let certificate = identify(session, from: handshake.host)
            finish(token, certificate, SessionBox(session))
        case .failed(let reason):
            if let reason {
                failures.log("TLS handshake from \(handshake.host) failed: \(reason)", at: Clock.now())
            }
            finish(token, nil)
        case .wantsRead: wait(token, for: .read, handshake, session)
        case .wantsWrite: wait(token, for: .write, handshake, session)
        }
    }

    private mutating func identify(_ session: borrowing TLSSession, from host: String) -> ClientCertificate? {
        guard let (leaf, identity) = session.register(in: &open) else { return nil }
        if identity == nil, secrets.files.identifiesPeers, !secrets.files.hasClusterKey,
            !leaf.namesClusterAuthority
        {
            failures.log(
                "the TLS certificate from \(host) (\(leaf.displayName)) identifies neither a node nor a "
                    + "user: see --tls-peer-name, --tls-ca and --tls-client-ca", at: Clock.now())
        }
        return identity
    }

    private mutating func wait(
        _ token: UInt64, for interest: Poller.Interest, _ handshake: ActiveHandshake,
        _ session: consuming TLSSession
    ) {
        handshake.session = consume session
        do throws(SystemError) {
            try poller.change(handshake.socket, token: token, to: interest)
        } catch {
            finish(token, nil)
        }
    }

    private mutating func finish(
        _ token: UInt64, _ certificate: ClientCertificate?, _ sessionBox: SessionBox? = nil
    ) {
        guard let handshake = inProgress.removeValue(forKey: token) else { return }
        // Remove the socket from the poller before closing this duplicate descriptor. Closing alone would
        // leave the epoll registration, because the server's original descriptor keeps the socket open.
        poller.remove(handshake.socket)
        report(handshake.request, certificate, sessionBox)
    }

    private func reject(_ request: HandshakeRequest) {
        close(request.copy)
        report(request, nil, nil)
    }

    private func report(
        _ request: HandshakeRequest, _ certificate: ClientCertificate?, _ sessionBox: SessionBox?
    ) {
        _ = finished.post(
            HandshakeWorker.Completion(
                connection: request.connection, certificate: certificate, sessionBox: sessionBox))
    }
}

import Glibc
public import Platform
import Primitives
import Synchronization

/// Does the handshakes of new connections on a thread of its own, which gives way to the others: one takes up
/// to a millisecond of work, and nobody else should wait for it.
public final class Handshakes: Sendable {
    /// A handshake that has ended.
    public struct Ended: Sendable {
        /// What the owner calls the connection.
        public let connection: UInt64
        /// Who the client is, if it has shown a certificate.
        public let certificate: ClientCertificate?
        fileprivate let parcel: Parcel?

        /// The connection's encryption, for the first who asks; nil if the handshake failed.
        public func takeSession() -> TLSSession? { parcel?.take() }
    }

    /// How many may wait for the thread; who comes then is turned away.
    static let most = 512
    /// How many may wait for their clients. With one more the oldest is given up: who begins and falls silent
    /// must not keep out others.
    static let mostUnderWay = 1_024
    /// How many descriptors all of them may have, besides those of their connections.
    public static let descriptors = 2 * most + mostUnderWay

    /// Where the ends are told.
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
        // Whatever can be under way fits, even if the owner takes long to look.
        ended = try Mailbox(capacity: 8 * Self.most)
        isStopping = Flag()
        let loop = try HandshakeLoop(secrets, inbox, ended, isStopping, hasWithdrawals, FailureLog(log))
        thread = Mutex(try startThread(named: "handshakes", owning: loop) { $0.run() })
    }

    /// Begins a handshake on a socket that the owner keeps, and leaves alone until ``ended`` has told how it
    /// ended. To give it up, shut the socket down. False: too many wait.
    public func begin(on socket: borrowing Descriptor, connection: UInt64) -> Bool {
        let number = socket.number
        // A second descriptor, so that the first can be closed at any time.
        let copy = fcntl(number, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return false }
        guard inbox.post(Begun(connection: connection, socket: number, copy: copy)) else {
            close(copy)
            return false
        }
        return true
    }

    /// Whether certificates of open connections have become invalid since the last call. The bell of
    /// ``ended`` rings for that, too.
    public func takeWithdrawals() -> Bool {
        hasWithdrawals.value.exchange(false, ordering: .acquiringAndReleasing)
    }

    /// Ends the thread and waits for it.
    public func stop() {
        isStopping.value.store(true, ordering: .releasing)
        inbox.bell.ring()
        thread.withLock { $0.take() }?.join()
    }

    deinit { stop() }
}

/// A connection on its way to the thread.
private struct Begun: Sendable {
    let connection: UInt64
    let socket, copy: Int32
}

/// Carries an encryption from thread to thread.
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
    /// How many are begun before those under way have their turn again.
    private static let atATime = 8

    /// More steps than so many in a second are a flood.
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

    /// In a flood, whoever waits for this core goes first: a lower priority alone lets this thread finish its
    /// slice of some milliseconds.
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
        // Before it is closed: the owner's descriptor keeps the socket open, and with it its place here.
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

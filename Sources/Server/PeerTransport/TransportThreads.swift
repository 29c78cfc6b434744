import Platform
import Primitives
import Synchronization

/// Threads that many ``PeerTransport``s share. A transport never blocks, so they take turns.
///
/// The threads start on demand, and end when this object has been released and their transports have stopped.
public final class TransportThreads {
    private static let maxPendingSessions: Int = 4_096

    private let name: String
    private let maxThreads: Int
    private let stop: StopFlag = StopFlag()
    private var inboxes: [Mailbox<TransportSession>] = []
    private var nextThread: Int = 0

    /// Creates a group of up to `maxThreads` threads.
    public init(named name: String, maxThreads: Int) {
        precondition(maxThreads > 0, "transports need a thread")
        self.name = name
        self.maxThreads = maxThreads
    }

    deinit {
        stop.flag.store(true, ordering: .releasing)
        for inbox in inboxes { inbox.wakeup.signal() }
    }

    func add(_ session: TransportSession) throws(SystemError) {
        if nextThread == inboxes.count {
            let inbox: Mailbox<TransportSession> = try Mailbox(capacity: Self.maxPendingSessions)
            _ = try startThread(named: name, owning: try SessionLoop(inbox: inbox, stop: stop)) { $0.run() }
            inboxes.append(inbox)
        }
        while !inboxes[nextThread].post(session) { CurrentThread.sleep(for: SessionLoop.retryInterval) }
        nextThread = (nextThread + 1) % maxThreads
    }
}

/// One shared thread. Its poller watches the pollers of its sessions, whose tokens are their slots.
private struct SessionLoop: ~Copyable {
    private struct Slot {
        var session: TransportSession?
        var deadline: Instant = .never
        var isRegistered: Bool = false
    }

    static let retryInterval: Instant.TimeAmount = .milliseconds(5)
    private static let inboxToken: UInt64 = .max

    private let inbox: Mailbox<TransportSession>
    private let stop: StopFlag
    private var poller: Poller
    private var slots: [Slot] = []

    init(inbox: Mailbox<TransportSession>, stop: StopFlag) throws(SystemError) {
        let poller: Poller = try Poller()
        try poller.add(inbox.wakeup.descriptor, token: Self.inboxToken, for: .read)
        self.poller = poller
        self.inbox = inbox
        self.stop = stop
    }

    consuming func run() {
        var ready: [Poller.Ready] = []
        repeat {
            let deadline: Instant = slots.reduce(.never) { min($0, $1.deadline) }
            poller.wait(until: deadline, into: &ready)
            for event in ready {
                if event.token == Self.inboxToken {
                    accept()
                } else {
                    slots[Int(event.token)].deadline = .zero
                }
            }
            let now: Instant = Clock.now()
            for index in slots.indices where slots[index].deadline <= now { turn(index) }
        } while !isDone()
    }

    private mutating func isDone() -> Bool {
        guard stop.flag.load(ordering: .acquiring) else { return false }
        accept()
        return slots.allSatisfy { $0.session == nil }
    }

    private mutating func accept() {
        var sessions: [TransportSession] = []
        inbox.drain(into: &sessions)
        for session in sessions {
            let slot: Slot = Slot(session: session, deadline: .zero)
            if let free = slots.firstIndex(where: { $0.session == nil }) {
                slots[free] = slot
            } else {
                slots.append(slot)
            }
        }
    }

    private mutating func turn(_ index: Int) {
        guard let session = slots[index].session, session.turn(waitingUntil: .zero) else {
            // Closing the session's poller also unregisters it.
            slots[index] = Slot()
            return
        }
        if !slots[index].isRegistered {
            slots[index].isRegistered = (try? session.register(with: poller, token: UInt64(index))) != nil
        }
        // While the kernel has no memory for the registration, the session is polled.
        slots[index].deadline =
            slots[index].isRegistered ? session.deadline : Clock.now() + Self.retryInterval
    }
}

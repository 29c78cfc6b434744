public import Platform
public import Primitives
import Synchronization

/// An event loop of the application that takes its turns on an I/O thread, between those of the connections.
public protocol NestedLoop: AnyObject, Sendable {
    /// Adds a descriptor that is readable when the loop has input.
    func register(with poller: borrowing Poller, token: UInt64)
    /// Runs one turn without waiting for input, and returns when the next is due.
    func turn() -> Instant
}

/// The threads that serve the client connections of any number of servers.
public final class IOThreadPool: Sendable {
    let threads: [IOThread]

    /// Starts `count` threads. Without any, the servers keep their connections.
    public init(count: Int) throws(SystemError) {
        var started: [IOThread] = []
        do throws(SystemError) {
            for number in 0..<count { started.append(try IOThread(name: "io \(number + 1)")) }
        } catch {
            for thread in started { thread.stop() }
            throw error
        }
        threads = started
    }

    deinit { stop() }

    /// The number of threads.
    public var count: Int { threads.count }

    /// Returns the number of descriptors that a pool needs.
    public static func descriptors(threads: Int, servers: Int) -> Int {
        threads == 0 ? 0 : IOThread.descriptors * threads + servers
    }

    /// Runs a loop on a thread until that stops. A thread has at most one.
    public func run(_ loop: any NestedLoop, onThread index: Int) { threads[index].add(loop) }

    /// Writes the output that the servers have flushed, closes the connections, and waits for the threads.
    public func stop() { for thread in threads { thread.stop() } }
}

/// The handle of one thread.
final class IOThread: Sendable {
    /// A wake-up and two pollers.
    static let descriptors: Int = 3

    let wakeup: Wakeup
    private let isStopping: Atomic<Bool> = Atomic(false)
    private let newWorkers: Mutex<[@Sendable () -> ConnectionWorker]> = Mutex([])
    private let newLoop: Mutex<(any NestedLoop)?> = Mutex(nil)
    private let thread: Mutex<OwnedThread?> = Mutex(nil)

    init(name: String) throws(SystemError) {
        wakeup = try Wakeup()
        let pollers: Pollers = Pollers(all: try Poller(batch: IOLoop.eventsPerTurn), paused: try Poller())
        try pollers.all.add(wakeup.event.descriptor, token: IOLoop.wakeupToken, for: .read)
        try pollers.paused.add(wakeup.event.descriptor, token: IOLoop.wakeupToken, for: .read)
        var started: OwnedThread? = try startThread(named: name, owning: pollers) { [self] in
            var loop: IOLoop = IOLoop(thread: self, pollers: $0)
            loop.run()
        }
        thread.withLock { $0 = started.take() }
    }

    /// Creates a worker on the thread.
    func add(_ makeWorker: @escaping @Sendable () -> ConnectionWorker) {
        newWorkers.withLock { $0.append(makeWorker) }
        wakeup.signal()
    }

    func add(_ loop: any NestedLoop) {
        newLoop.withLock { $0 = loop }
        wakeup.signal()
    }

    func stop() {
        isStopping.store(true, ordering: .releasing)
        wakeup.signal()
        thread.withLock { $0.take() }?.join()
    }

    fileprivate var shouldStop: Bool { isStopping.load(ordering: .acquiring) }

    fileprivate func takeLoop() -> (any NestedLoop)? { newLoop.withLock { $0.take() } }

    fileprivate func takeWorkers() -> [ConnectionWorker] {
        newWorkers.withLock { exchange(&$0, with: []) }.map { $0() }
    }
}

private struct Pollers: ~Copyable {
    let all: Poller
    /// It lacks the connections, and keeps the nested loop running while they are not read.
    let paused: Poller
}

/// The event loop of an I/O thread.
private struct IOLoop: ~Copyable {
    /// Few enough that the server's thread gets work early.
    static let eventsPerTurn: Int = 64
    /// No server has the tag 0.
    static let wakeupToken: UInt64 = 0
    static let nestedToken: UInt64 = 1

    private let thread: IOThread
    private var poller: Poller
    private var pausedPoller: Poller
    private var workers: [ConnectionWorker] = []
    private var nested: (any NestedLoop)?
    private var nestedDeadline: Instant = .never
    private var ready: [Poller.Ready] = []

    init(thread: IOThread, pollers: consuming Pollers) {
        self.thread = thread
        poller = pollers.all
        pausedPoller = pollers.paused
    }

    mutating func run() {
        while turn() {}
        for worker in workers { worker.writeRemainingOutput(at: Clock.now(), on: poller) }
    }

    /// Returns false after the last turn.
    private mutating func turn() -> Bool {
        let isPaused: Bool = workers.contains { $0.isPaused }
        if isPaused {
            pausedPoller.wait(until: nestedDeadline, into: &ready)
        } else {
            poller.wait(until: workers.reduce(nestedDeadline) { min($0, $1.deadline) }, into: &ready)
        }
        let now: Instant = Clock.now()
        var shouldStop: Bool = false
        if ready.contains(where: { $0.token == Self.wakeupToken }) {
            thread.wakeup.reset()
            shouldStop = thread.shouldStop
            workers += thread.takeWorkers()
            if let loop = thread.takeLoop() {
                loop.register(with: poller, token: Self.nestedToken)
                loop.register(with: pausedPoller, token: Self.nestedToken)
                nested = loop
                nestedDeadline = .zero
            }
            for worker in workers { worker.performCommands(at: now, on: poller) }
        }
        if !isPaused {
            for worker in workers { worker.read(ready, at: now, on: poller) }
        }
        for worker in workers { worker.write(at: now, on: poller) }
        // Its event may be behind thousands of connections in the poller's queue.
        let isSaturated: Bool = ready.count == Self.eventsPerTurn
        if let nested,
            isSaturated || nestedDeadline <= now || ready.contains(where: { $0.token == Self.nestedToken })
        {
            nestedDeadline = nested.turn()
        }
        return !shouldStop
    }
}

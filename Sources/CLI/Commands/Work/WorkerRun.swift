// Runs a command for each task that the cluster assigns.
//
// The worker stays registered while it is alive, so its tasks are reassigned soon after it dies. Each claim
// is renewed through any available node while its command runs. A task's outcome is retried under one
// idempotency key until a node accepts it, so it is applied once despite failures.

import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// The worker's main thread, which handles signals and renews the registration.
struct WorkerRun: ~Copyable {
    private let control: WorkerControl
    private let signals: SignalSource
    private var poller: Poller
    private var client: ClusterClient<CurlTransport>
    private var renewAt = Instant.zero
    /// Whether the current outage has been reported.
    private var isCutOff = false
    private var signal: Int32?
    /// The lease of this worker's registration. Another process with the same name has a different lease.
    private var lease = ""
    private var isReplaced = false

    private var settings: WorkerSettings { control.settings }
    private var interval: Instant.Span { .milliseconds(Int(settings.timeToLive.milliseconds / 3)) }

    /// Works until a signal arrives or no work is left, and returns the exit code.
    static func run(
        _ settings: WorkerSettings, _ client: consuming ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> Int32 {
        let signals = try system("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try system("cannot create a poller") { () throws(SystemError) in try Poller() }
        let control = try system("cannot start the worker") { () throws(SystemError) in
            try WorkerControl(settings)
        }
        try system("cannot wait for signals") { () throws(SystemError) in
            try poller.add(signals.descriptor, token: 0, for: .read)
            try poller.add(control.wakeUp.bell.descriptor, token: 1, for: .read)
        }
        var run = WorkerRun(control: control, signals: signals, poller: poller, client: client)
        return try run.run()
    }

    private init(
        control: WorkerControl, signals: consuming SignalSource, poller: consuming Poller,
        client: consuming ClusterClient<CurlTransport>
    ) {
        self.control = control
        self.signals = signals
        self.poller = poller
        self.client = client
    }

    private mutating func run() throws(CommandFailure) -> Int32 {
        guard try takeName() else { return 128 + (signal ?? SIGTERM) }
        // A renewal must time out early enough to try other nodes before the registration expires.
        client.timeout = min(interval, .seconds(2))
        for number in 0..<settings.parallel {
            try system("cannot start a thread") { () throws(SystemError) in
                try WorkerSlot.start(number, control)
            }
        }
        var ready: [Poller.Ready] = []
        while !control.isOver {
            poller.wait(until: renewAt, into: &ready)
            control.wakeUp.bell.silence()
            hearSignals()
            if Clock.now() >= renewAt { keep() }
        }
        goodbye()
        return try finish()
    }

    private mutating func hearSignals() {
        while let signal = signals.next() {
            guard signal != .childEnded else {
                control.wakeAll()
                continue
            }
            self.signal = self.signal ?? signal.number
            control.stop()
        }
    }

    /// Registers the worker once an earlier registration of its name has expired. Throws if that process is
    /// alive. Returns false if a signal arrived.
    private mutating func takeName() throws(CommandFailure) -> Bool {
        let name = settings.name
        while true {
            let known = try calling { () throws(ClientError) in try client.lease(ofWorker: name) }
            if let known {
                var rival = Rival(name: name, lease: known)
                while try rival.isThere(&client) {
                    var ready: [Poller.Ready] = []
                    poller.wait(until: Clock.now() + Rival.pause, into: &ready)
                    hearSignals()
                    if signal != nil { return false }
                }
            }
            let key = "worker-" + hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
            if try calling({ () throws(ClientError) in try register(key: key) }) { return true }
        }
    }

    /// Registers or renews the worker. Returns whether the registration is new.
    @discardableResult
    private mutating func register(key: String? = nil) throws(ClientError) -> Bool {
        let asked = Clock.now()
        let known = try client.register(
            worker: settings.name, timeToLive: settings.timeToLive, capacity: settings.parallel,
            labels: settings.labels, key: key)
        if known.isNew { lease = known.lease }
        isReplaced = known.lease != lease
        control.knownUntil = asked + settings.timeToLive
        renewAt = asked + interval
        return known.isNew
    }

    private mutating func keep() {
        do throws(ClientError) {
            try register()
            if isCutOff { Terminal.write("parley: the cluster is reachable again\n", to: STDERR_FILENO) }
            isCutOff = false
            if isReplaced {
                let message = "another process has the name \(settings.name)"
                control.stop(.init(message: message, code: ExitStatus.lost.rawValue))
            }
        } catch {
            if !isCutOff {
                Terminal.write("parley: the cluster is unreachable: \(error)\n", to: STDERR_FILENO)
            }
            isCutOff = true
            renewAt = Clock.now() + .milliseconds(500)
        }
    }

    /// Removes the registration, which releases any task claimed at the last moment.
    private mutating func goodbye() {
        guard !isReplaced else { return }
        do throws(ClientError) {
            try client.remove(worker: settings.name)
        } catch {
            Terminal.write(
                "parley: \(settings.name) stays registered until its lease expires: \(error)\n",
                to: STDERR_FILENO)
        }
    }

    private func finish() throws(CommandFailure) -> Int32 {
        if let failure = control.failure {
            Terminal.write("parley: \(failure.message)\n", to: STDERR_FILENO)
            return leave(with: failure.code)
        }
        if let signal { return leave(with: 128 + signal) }
        guard settings.isOnce else { return leave(with: 0) }
        guard let code = control.code else {
            throw CommandFailure(.notFound, "there was no task")
        }
        return code
    }

    /// Skips the exit handlers if threads are still polling for tasks, since those would tear down state that
    /// the threads use.
    private func leave(with code: Int32) -> Int32 {
        if !control.isQuiet { _exit(code) }
        return code
    }
}

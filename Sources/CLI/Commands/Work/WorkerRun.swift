// A command that runs for each task that the cluster hands out.
//
// The worker is known to the cluster for as long as it lives, so that its tasks go to others soon after it
// died; each claim is prolonged while its command runs, by whichever node answers. What became of a task is
// told until a node has heard it, under one idempotency key: so it counts once, whatever dies meanwhile.

import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// The thread that hears signals and keeps the worker known.
struct WorkerRun: ~Copyable {
    private let control: WorkerControl
    private let signals: SignalSource
    private var poller: Poller
    private var client: ClusterClient<CurlTransport>
    private var renewAt = Instant.zero
    /// Whether it was said that the cluster does not answer.
    private var isCutOff = false
    private var signal: Int32?
    /// What the worker is known by: another one under its name has another.
    private var lease = ""
    private var isReplaced = false

    private var settings: WorkerSettings { control.settings }
    private var interval: Instant.Span { .milliseconds(Int(settings.timeToLive.milliseconds / 3)) }

    /// Works until a signal comes or there is nothing more to do; the exit code.
    static func run(
        _ settings: WorkerSettings, _ client: consuming ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> Int32 {
        let signals = try system("cannot take signals") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try system("cannot wait") { () throws(SystemError) in try Poller() }
        let control = try system("cannot wait") { () throws(SystemError) in try WorkerControl(settings) }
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
        // Renewals must leave time for others to be tried before the worker's time is over.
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

    /// Becomes known under the worker's name, after an earlier process under it has gone. Throws if that
    /// lives; false if a signal came.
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

    /// Whether it was not known before.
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
            if isCutOff { Terminal.write("parley: the cluster answers again\n", to: STDERR_FILENO) }
            isCutOff = false
            if isReplaced {
                let message = "another process has the name \(settings.name)"
                control.stop(.init(message: message, code: ExitStatus.lost.rawValue))
            }
        } catch {
            if !isCutOff {
                Terminal.write("parley: the cluster does not answer: \(error)\n", to: STDERR_FILENO)
            }
            isCutOff = true
            renewAt = Clock.now() + .milliseconds(500)
        }
    }

    /// Whatever was claimed at the last moment goes back.
    private mutating func goodbye() {
        guard !isReplaced else { return }
        do throws(ClientError) {
            try client.remove(worker: settings.name)
        } catch {
            Terminal.write(
                "parley: \(settings.name) ends when its time is over: \(error)\n", to: STDERR_FILENO)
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

    /// Threads that still ask for tasks must not see how the process is taken down around them.
    private func leave(with code: Int32) -> Int32 {
        if !control.isQuiet { _exit(code) }
        return code
    }
}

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
    private var isDisconnected = false
    private var signal: Int32?
    /// The lease of this worker's registration. Another process with the same name has a different lease.
    private var lease = ""
    private var isReplaced = false

    private var settings: WorkerSettings { control.settings }
    private var interval: Instant.TimeAmount { settings.timing.renewalInterval }

    /// Works until a signal arrives or no work is left, and returns the exit code.
    static func run(
        _ settings: WorkerSettings, _ client: consuming ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> Int32 {
        let signals = try withSystemErrors("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try withSystemErrors("cannot create a poller") { () throws(SystemError) in try Poller() }
        let control = try withSystemErrors("cannot start the worker") { () throws(SystemError) in
            try WorkerControl(settings)
        }
        try withSystemErrors("cannot wait for signals") { () throws(SystemError) in
            try poller.add(signals.descriptor, token: 0, for: .read)
            try poller.add(control.wakeUp.event.descriptor, token: 1, for: .read)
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
        guard try acquireName() else { return 128 + (signal ?? SIGTERM) }
        for number in 0..<settings.parallel {
            try withSystemErrors("cannot start a thread") { () throws(SystemError) in
                try WorkerSlot.start(number, control)
            }
        }
        var ready: [Poller.Ready] = []
        // A poll that is abandoned may just have claimed a task, so the threads finish theirs.
        while !control.haveThreadsExited {
            poller.wait(until: renewAt, into: &ready)
            control.wakeUp.event.reset()
            handleSignals()
            if Clock.now() >= renewAt { renewRegistration() }
        }
        deregister()
        return try finish()
    }

    private mutating func handleSignals() {
        while let signal = signals.next() {
            guard signal != .childEnded else {
                control.wakeAll()
                continue
            }
            self.signal = self.signal ?? signal.number
            control.stop()
        }
    }

    /// Registers the worker, after waiting for any earlier registration with the same name to expire. Throws
    /// if the process that made the earlier registration is still alive. Returns false if a signal arrived.
    private mutating func acquireName() throws(CommandFailure) -> Bool {
        let name = settings.name
        while true {
            let existing = try withClientErrors { () throws(ClientError) in try client.lease(ofWorker: name) }
            if let existing {
                var holder = CurrentHolder(name: name, lease: existing)
                while try holder.hasLease(&client) {
                    var ready: [Poller.Ready] = []
                    poller.wait(until: Clock.now() + CurrentHolder.pollInterval, into: &ready)
                    handleSignals()
                    if signal != nil { return false }
                }
            }
            let key = "worker-" + hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
            if try withClientErrors({ () throws(ClientError) in try register(key: key) }) { return true }
        }
    }

    /// Registers or renews the worker. Returns whether the registration is new.
    @discardableResult
    private mutating func register(key: String? = nil) throws(ClientError) -> Bool {
        let requestedAt = Clock.now()
        let remaining: Instant.TimeAmount =
            lease.isEmpty ? client.timeout : max(control.registeredUntil - requestedAt, interval)
        let registration = try client.renewing(within: remaining) { [settings] client throws(ClientError) in
            try client.register(
                worker: settings.name, timeToLive: settings.timeToLive, capacity: settings.parallel,
                labels: settings.labels, idempotencyKey: key)
        }
        if registration.isNew { lease = registration.lease }
        isReplaced = registration.lease != lease
        control.registeredAt = requestedAt
        renewAt = requestedAt + interval
        return registration.isNew
    }

    private mutating func renewRegistration() {
        do throws(ClientError) {
            try register()
            if isDisconnected {
                Terminal.write("parley: the cluster is reachable again\n", to: STDERR_FILENO)
            }
            isDisconnected = false
            if isReplaced {
                let message = "another process has the name \(settings.name) now and has replaced this worker"
                control.stop(.init(message: message, code: ExitStatus.lost.rawValue))
            }
        } catch {
            if !isDisconnected {
                Terminal.write("parley: the cluster is unreachable: \(error)\n", to: STDERR_FILENO)
            }
            isDisconnected = true
            renewAt = Clock.now() + .milliseconds(500)
        }
    }

    /// Removes the worker's registration, and with it any claim whose response was lost.
    private mutating func deregister() {
        guard !isReplaced else { return }
        do throws(ClientError) {
            // The name may belong to a successor by now, but the lease cannot.
            var request: ParleyRequest = ParleyRequest("DELETE", ParleyRequest.path("/leases", lease))
            request.isIdempotent = true
            let response: ParleyResponse = try client.perform(request)
            // A user may lack the permission for the lease.
            if response.status >= 300, response.status != 404 { try client.remove(worker: settings.name) }
        } catch {
            Terminal.write(
                """
                parley: could not deregister the worker \(settings.name): \(error); it stays registered \
                until its lease expires\n
                """,
                to: STDERR_FILENO)
        }
    }

    private func finish() throws(CommandFailure) -> Int32 {
        if let failure = control.failure {
            Terminal.write("parley: \(failure.message)\n", to: STDERR_FILENO)
            return failure.code
        }
        if let signal { return 128 + signal }
        guard settings.isOnce else { return 0 }
        guard let code = control.code else {
            throw CommandFailure(.notFound, "no task was available")
        }
        return code
    }

}

import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Renews a lease or lock through any available node while this program or its command runs. It reports the
/// loss before the lease can have expired.
struct Keeper: ~Copyable {
    enum End {
        /// The command exited with this shell exit code.
        case ended(Int32)
        /// The lease or lock was lost, and the command was stopped.
        case lost
    }

    var client: ClusterClient<CurlTransport>
    private let timeToLive: Instant.Span
    private let signals: SignalSource
    private var poller: Poller
    private var renewAt = Instant.zero
    /// Why the last renewal failed, if it did.
    private var lastFailure: String?
    private var outage = OutageReporter()
    /// The time until which the lease is certain not to have expired.
    private(set) var safeUntil = Instant.zero

    private var interval: Instant.Span { min(.milliseconds(Int(timeToLive.milliseconds / 3)), .seconds(3)) }

    /// Takes over signal handling for the process.
    init(_ client: ClusterClient<CurlTransport>, timeToLive: Instant.Span) throws(CommandFailure) {
        let signals = try system("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try system("cannot create a poller") { () throws(SystemError) in try Poller() }
        try system("cannot wait for signals") { () throws(SystemError) in
            try poller.add(signals.descriptor, token: 1, for: .read)
        }
        self.signals = signals
        self.poller = poller
        self.client = client
        self.timeToLive = timeToLive
    }

    /// Starts renewing; `requestedAt` is when the lease was requested. With `isUrgent`, a command depends on
    /// the lease, so renewals time out early enough to try other nodes.
    mutating func begin(since asked: Instant, isUrgent: Bool = true) {
        renewed(at: asked)
        guard isUrgent else { return }
        client = ClusterClient(endpoints: client.endpoints, timeout: interval, carrier: CurlTransport())
    }

    private mutating func renewed(at asked: Instant) {
        safeUntil = asked + timeToLive
        renewAt = asked + interval
    }

    /// Renews if a renewal is due or `isDue` is set. Throws if the renewal is rejected or the lease may have
    /// expired.
    mutating func keep(
        isDue: Bool = false,
        _ renew: (inout ClusterClient<CurlTransport>) throws(ClientError) -> Void
    ) throws(CommandFailure) {
        let asked = Clock.now()
        guard isDue || asked >= renewAt else { return }
        // After a long pause, such as a suspended machine, stop without contacting the cluster first.
        guard asked < safeUntil else {
            throw CommandFailure(
                .unavailable, "it was not renewed in time: \(lastFailure ?? "this process was paused")")
        }
        do throws(ClientError) {
            try renew(&client)
            outage.succeeded()
            lastFailure = nil
            renewed(at: asked)
        } catch {
            if case .refused(let problem) = error, problem.status != 429 { throw CommandFailure(error) }
            let now = Clock.now()
            guard !isDue, now < safeUntil else { throw CommandFailure(error) }
            outage.failed(error)
            lastFailure = CommandFailure(error).message
            renewAt = min(now + .milliseconds(200), safeUntil)
        }
    }

    /// Returns the pending termination signal, if any.
    func stopSignal() -> Int32? {
        while let signal = signals.next() { if signal != .childEnded { return signal.number } }
        return nil
    }

    /// Waits for a signal, or until `instant`.
    mutating func pause(until instant: Instant) {
        var ready: [Poller.Ready] = []
        poller.wait(until: instant, into: &ready)
    }

    /// Waits for a signal, or until it is time to renew.
    mutating func pause() { pause(until: min(renewAt, safeUntil)) }

    /// Runs a command while renewing the lease or lock called `name`.
    mutating func run(
        _ words: [String], environment: ChildEnvironment, grace: Instant.Span,
        guardian: Guardian,
        keeping name: String,
        _ renew: (inout ClusterClient<CurlTransport>) throws(ClientError) -> Void
    ) -> End {
        // On a terminal, the command stays in the foreground process group with this program.
        let isOnTerminal = isatty(STDIN_FILENO) == 1
        var command: StartedCommand
        do throws(SystemError) {
            command = try StartedCommand(
                words, environment: environment, hasOwnGroup: !isOnTerminal, guardian: guardian)
        } catch {
            Terminal.write("parley: \(words[0]): \(error)\n", to: STDERR_FILENO)
            return .ended(error.shellCode)
        }
        while true {
            if command.isStopping { pause(until: command.killAt) } else { pause() }
            while let signal = signals.next() {
                guard signal != .childEnded else { continue }
                // The terminal's own signals have reached the command already.
                command.pass(signal.number, wasHeard: isOnTerminal && signal == .interrupt)
            }
            if let ending = command.look() { return command.isStopping ? .lost : .ended(ending.shellCode) }
            if command.isStopping { continue }
            do throws(CommandFailure) {
                try keep(renew)
            } catch {
                Terminal.write("parley: \(name) was lost: \(error.message)\n", to: STDERR_FILENO)
                command.stop(after: grace)
            }
        }
    }
}

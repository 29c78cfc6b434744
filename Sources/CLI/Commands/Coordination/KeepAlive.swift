import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Renews a lease or lock through any available node while this program or its command runs. If renewals keep
/// failing, it reports the lease as lost in time for the command to stop before the lease can expire.
struct KeepAlive: ~Copyable {
    enum Outcome {
        /// The command exited with this shell exit code.
        case exited(Int32)
        /// The lease or lock was lost, and the command was stopped.
        case lost
    }

    var client: ClusterClient<CurlTransport>
    let timing: HoldTiming
    private var signals: SignalWaiter
    private var renewAt = Instant.zero
    /// Why the last renewal failed, if it did.
    private var lastFailure: String?
    private var outage = OutageReporter()
    /// When the last successful request was sent.
    private var renewedAt: Instant = .zero

    /// When the lease counts as lost.
    var validUntil: Instant { renewedAt + timing.validity }

    /// Takes over signal handling for the process.
    init(_ client: ClusterClient<CurlTransport>, timing: HoldTiming) throws(CommandFailure) {
        signals = try SignalWaiter()
        self.client = client
        self.timing = timing
    }

    /// Starts renewing a lease that was requested at `requestedAt`.
    mutating func begin(since requestedAt: Instant) {
        recordRenewal(at: requestedAt)
    }

    private mutating func recordRenewal(at requestedAt: Instant) {
        renewedAt = requestedAt
        renewAt = requestedAt + min(timing.renewalInterval, .seconds(3))
    }

    /// Renews the lease if its renewal time has come, or immediately if `isDue` is true. Throws if the
    /// renewal is rejected or the lease may have expired.
    mutating func renewIfDue(
        isDue: Bool = false,
        _ renew: (inout ClusterClient<CurlTransport>) throws(ClientError) -> Void
    ) throws(CommandFailure) {
        let requestedAt = Clock.now()
        guard isDue || requestedAt >= renewAt else { return }
        // The lease may already have expired, for example while the machine was suspended. Fail at once
        // instead of waiting for the cluster.
        guard requestedAt < validUntil else {
            throw CommandFailure(
                .unavailable, "the lease was not renewed in time: \(lastFailure ?? "this process was paused")"
            )
        }
        do throws(ClientError) {
            try client.renewing(within: validUntil - requestedAt, renew)
            outage.succeeded()
            lastFailure = nil
            recordRenewal(at: requestedAt)
        } catch {
            if case .refused(let problem) = error, problem.status != 429 { throw CommandFailure(error) }
            let now = Clock.now()
            guard !isDue, now < validUntil else { throw CommandFailure(error) }
            outage.failed(error)
            lastFailure = CommandFailure(error).message
            renewAt = min(now + .milliseconds(200), validUntil)
        }
    }

    /// Returns the pending termination signal, if any.
    func stopSignal() -> Int32? { signals.next() }

    /// Waits for a signal, or until `instant`.
    mutating func pause(until instant: Instant) { signals.wait(until: instant) }

    /// Waits for a signal, or until it is time to renew.
    mutating func pause() { pause(until: min(renewAt, validUntil)) }

    /// Runs a command while renewing the lease or lock called `name`.
    mutating func run(
        _ arguments: [String], environment: ChildEnvironment, grace: Instant.TimeAmount,
        reaper: ProcessReaper,
        keeping name: String,
        _ renew: (inout ClusterClient<CurlTransport>) throws(ClientError) -> Void
    ) -> Outcome {
        // On a terminal, keep the command in this program's foreground process group, so that Ctrl-C reaches
        // it.
        let isOnTerminal = isatty(STDIN_FILENO) == 1
        var command: SupervisedCommand
        do throws(SystemError) {
            command = try SupervisedCommand(
                arguments, environment: environment, hasOwnGroup: !isOnTerminal, reaper: reaper)
        } catch {
            Terminal.write("parley: \(arguments[0]): \(error)\n", to: STDERR_FILENO)
            return .exited(error.shellExitCode)
        }
        while true {
            if !command.isStopping { command.deadline = renewedAt + timing.deadline }
            if command.isStopping { pause(until: command.killAt) } else { pause() }
            while let signal = signals.next() {
                // On a terminal, Ctrl-C has already sent SIGINT to the command, so it is not sent again.
                command.forward(signal, wasDelivered: isOnTerminal && signal == SIGINT)
            }
            if let termination = command.poll() {
                return command.isStopping ? .lost : .exited(termination.shellExitCode)
            }
            if command.isStopping { continue }
            do throws(CommandFailure) {
                try renewIfDue(renew)
            } catch {
                command.stop(after: grace)
                Terminal.write("parley: \(name) was lost: \(error.message)\n", to: STDERR_FILENO)
            }
        }
    }
}

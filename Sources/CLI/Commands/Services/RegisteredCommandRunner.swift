import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// Keeps an instance registered while a command runs. A registration excludes no other process, so the
/// command keeps running whatever happens to it.
struct RegisteredCommandRunner {
    /// The notes of the TTL check, which tell this process's registration from a successor's.
    static let notes: String = "registration " + String(Entropy.seed(), radix: 16)

    private var client: ClusterClient<CurlTransport>
    private let requests: RegistrationRequests
    private let lookup: ParleyRequest
    private let interval: Instant.TimeAmount
    private let timeout: Instant.TimeAmount
    /// Nil after the deregistration.
    private var nextHeartbeat: Instant?
    private var outage = OutageReporter()

    init(
        _ client: ClusterClient<CurlTransport>, _ instance: AsyncParley.ServiceInstance,
        _ requests: RegistrationRequests, ttl: Instant.TimeAmount
    ) {
        self.client = client
        lookup = .instance("GET", instance.service, instance.id)
        self.requests = requests
        interval = RegistrationRequests.heartbeatInterval(ttl: ttl)
        timeout = RegistrationRequests.heartbeatTimeout(ttl: ttl)
    }

    /// Returns the command's shell exit code.
    mutating func run(_ arguments: [String], environment: ChildEnvironment) throws(CommandFailure) -> Int32 {
        var signals = try SignalWaiter()
        let reaper = try startReaper()
        _ = try withClientErrors { () throws(ClientError) in try client.sendChecked(requests.register) }
        nextHeartbeat = Clock.now() + interval
        defer { deregister() }
        if let signal = signals.next() { return 128 + signal }
        // On a terminal, the command shares the foreground process group, and gets Ctrl-C by itself.
        let isOnTerminal = isatty(STDIN_FILENO) == 1
        var command: SupervisedCommand
        do throws(SystemError) {
            command = try .init(
                arguments, environment: environment, hasOwnGroup: !isOnTerminal, reaper: reaper)
        } catch {
            warn("\(arguments[0]): \(error)")
            return error.shellExitCode
        }
        while true {
            signals.wait(until: nextHeartbeat ?? .never)
            while let signal = signals.next() {
                // Clients should stop coming before the command stops serving them.
                if signal != SIGHUP { deregister() }
                command.forward(signal, wasDelivered: isOnTerminal && signal == SIGINT)
            }
            if let termination = command.poll() { return termination.shellExitCode }
            if let nextHeartbeat, nextHeartbeat <= Clock.now() { sendHeartbeat() }
        }
    }

    private mutating func sendHeartbeat() {
        nextHeartbeat = Clock.now() + interval
        do throws(ClientError) {
            if try !send(requests.heartbeat) {
                _ = try client.sendChecked(requests.register)
                warn("the instance was removed, and is now registered again")
            }
            outage.succeeded()
        } catch { outage.failed(error) }
    }

    private mutating func deregister() {
        guard nextHeartbeat.take() != nil else { return }
        do { if try !hasSuccessor() { _ = try send(requests.deregister) } } catch {
            warn("the instance is left to expire: \(error)")
        }
    }

    /// Throws in an outage, so that the command does not wait for a second timeout.
    private mutating func hasSuccessor() throws(ClientError) -> Bool {
        let body: [UInt8] = try client.renewing(within: timeout) { [lookup] client throws(ClientError) in
            try client.perform(lookup).body
        }
        let checks: [JSONValue] = (try? JSONValue(parsing: body))?["checks"]?.elements ?? []
        return !checks.isEmpty && !checks.contains { $0["notes"]?.string == Self.notes }
    }

    /// Returns false if the instance or its check does not exist.
    private mutating func send(_ request: ParleyRequest) throws(ClientError) -> Bool {
        do {
            _ = try client.renewing(within: timeout) { client throws(ClientError) in
                try client.sendChecked(request)
            }
            return true
        } catch {
            guard case .refused(let problem) = error, problem.status == 404 else { throw error }
            return false
        }
    }

    private func warn(_ text: String) { Terminal.write("parley: \(text)\n", to: STDERR_FILENO) }
}

import Curl
import NodeSettings
import Platform
import Primitives
package import Store

/// The outcome of one HTTP or TCP probe.
package struct ProbeReport: Sendable {
    package let version: UInt64
    /// Nil if this node could not run the probe.
    package var status: HealthStatus?
    package var output: String
    package var isBlocked: Bool

    package init(version: UInt64, status: HealthStatus? = nil, output: String = "", isBlocked: Bool = false) {
        self.version = version
        self.status = status
        self.output = output
        self.isBlocked = isBlocked
    }

    package static func blocked(_ version: UInt64) -> ProbeReport {
        ProbeReport(
            version: version, output: "the address is not in --check-networks",
            isBlocked: true)
    }
}

/// The thread that runs probes. Releasing it cancels them.
package final class ProbeThread {
    /// Returns false if it must be called again later.
    package typealias ReportHandler = @Sendable ([ProbeReport]) -> Bool

    enum Command: Sendable {
        case open(session: UInt64, ReportHandler)
        case start(HealthCheck, session: UInt64)
        case close(session: UInt64)
        case stop
    }

    private static let maxCommands: Int = 16_384

    private let inbox: Mailbox<Command>
    private var thread: OwnedThread?

    init(networks: CheckNetworks) throws(SystemError) {
        inbox = try Mailbox(capacity: Self.maxCommands)
        thread = try startThread(named: "health checks", owning: inbox) { inbox in
            var loop: ProbeLoop = ProbeLoop(networks: networks)
            loop.run(inbox)
        }
    }

    deinit {
        send(.stop)
        thread.take()?.join()
    }

    func send(_ command: Command) { inbox.deliver(command) }
}

/// The state of a ``ProbeThread``.
private struct ProbeLoop {
    /// Batches network events, each of which would otherwise cost a pass over all probes and a loop turn.
    private static let pause = Instant.TimeAmount.milliseconds(5)

    private let runner: ProbeRunner
    private var handlers: [UInt64: ProbeThread.ReportHandler] = [:]
    /// The running probes by ID. The versions of checks are unique only within a namespace.
    private var running: [UInt64: (session: UInt64, version: UInt64)] = [:]
    private var lastProbe: UInt64 = 0
    /// The undelivered reports by session.
    private var reports: [UInt64: [ProbeReport]] = [:]

    init(networks: CheckNetworks) { runner = ProbeRunner(allows: networks.allows) }

    mutating func run(_ inbox: Mailbox<ProbeThread.Command>) {
        while true {
            var commands: [ProbeThread.Command] = []
            inbox.drain(into: &commands)
            for command in commands {
                switch command {
                case .open(let session, let handler): handlers[session] = handler
                case .start(let check, let session): start(check, in: session)
                case .close(let session): close(session)
                case .stop: return
                }
            }
            for (id, result) in runner.poll(wakeup: inbox.wakeup.descriptor.number) {
                guard let probe = running.removeValue(forKey: id) else { continue }
                reports[probe.session, default: []].append(Self.report(probe.version, result))
            }
            for (session, batch) in reports.sorted(by: { $0.key < $1.key })
            where handlers[session]?(batch) == true {
                reports[session] = nil
            }
            CurrentThread.sleep(for: Self.pause)
        }
    }

    private mutating func start(_ check: HealthCheck, in session: UInt64) {
        assert(handlers[session] != nil, "the session is not open")
        lastProbe += 1
        running[lastProbe] = (session, check.version)
        runner.start(Self.probe(of: check, id: lastProbe))
    }

    private mutating func close(_ session: UInt64) {
        handlers[session] = nil
        reports[session] = nil
        running = running.filter { $0.value.session != session }
        runner.cancel { running[$0] == nil }
    }

    private static func probe(of check: HealthCheck, id: UInt64) -> Probe {
        let definition = check.definition
        let url = definition.kind == .tcp ? "http://\(definition.target)" : definition.target
        var probe = Probe(id: id, url: url, timeoutMilliseconds: Int(definition.timeout))
        if definition.kind == .http { probe.method = definition.method }
        // libcurl drops a header that ends in a colon, and sends `Name;` as an empty one.
        probe.headers = definition.headers.map { $0.name + ($0.value.isEmpty ? ";" : ": " + $0.value) }
        probe.skipsTLSVerification = definition.skipsTLSVerification
        return probe
    }

    private static func report(_ version: UInt64, _ result: Probe.Result) -> ProbeReport {
        switch result {
        case .connected: ProbeReport(version: version, status: .passing, output: "connected")
        case .responded(let code):
            ProbeReport(
                version: version, status: 200..<300 ~= code ? .passing : code == 429 ? .warning : .critical,
                output: "HTTP \(code)")
        case .failed(let reason): ProbeReport(version: version, status: .critical, output: reason)
        case .blocked: .blocked(version)
        case .aborted: ProbeReport(version: version)
        }
    }
}

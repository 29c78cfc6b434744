import Curl
import Platform
import Primitives
import Store

/// The outcome of one HTTP or TCP probe.
struct ProbeReport: Sendable {
    let version: UInt64
    /// Nil if this node could not run the probe.
    var status: HealthStatus?
    var output = ""
    var isBlocked = false

    static func blocked(_ version: UInt64) -> ProbeReport {
        ProbeReport(
            version: version, output: "the address is not in --check-networks",
            isBlocked: true)
    }
}

/// The thread that runs a leader's probes. Releasing it cancels them.
final class ProbeThread {
    static let maxProbes = 512
    /// Batches network events, each of which would otherwise cost a pass over all probes and a loop turn.
    private static let pause = Instant.TimeAmount.milliseconds(5)

    /// A nil element stops the thread.
    private let inbox: Mailbox<HealthCheck?>
    private var thread: OwnedThread?

    /// `report` returns false if it must be called again later.
    init(networks: CheckNetworks, report: @escaping @Sendable ([ProbeReport]) -> Bool) throws(SystemError) {
        inbox = try Mailbox(capacity: Self.maxProbes + 1)
        thread = try startThread(named: "health checks", owning: inbox) { inbox in
            let runner = ProbeRunner(allows: networks.allows)
            var reports: [ProbeReport] = []
            while true {
                var checks: [HealthCheck?] = []
                inbox.drain(into: &checks)
                for check in checks {
                    guard let check else { return }
                    runner.start(Self.probe(of: check))
                }
                reports += runner.poll(wakeup: inbox.wakeup.descriptor.number).map(Self.report)
                if !reports.isEmpty, report(reports) { reports = [] }
                CurrentThread.sleep(for: Self.pause)
            }
        }
    }

    deinit {
        inbox.deliver(nil)
        thread.take()?.join()
    }

    func start(_ check: HealthCheck) { inbox.deliver(check) }

    private static func probe(of check: HealthCheck) -> Probe {
        let definition = check.definition
        let url = definition.kind == .tcp ? "http://\(definition.target)" : definition.target
        var probe = Probe(id: check.version, url: url, timeoutMilliseconds: Int(definition.timeout))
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

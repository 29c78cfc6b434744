import Curl
import NodeSettings
import Platform
import Primitives
package import Replication
import Store

/// The outcome of one probe.
package struct ProbeReport: Sendable {
    package let id: UInt64
    package let result: ProbeResult
}

/// The thread that runs probes. Releasing it cancels them.
package final class ProbeThread {
    /// Returns false if it must be called again later.
    package typealias ReportHandler = @Sendable ([ProbeReport]) -> Bool

    enum Command: Sendable {
        case open(session: UInt64, ReportHandler)
        case start(CheckDefinition, id: UInt64, session: UInt64)
        case close(session: UInt64)
        case stop
    }

    private static let maxCommands: Int = 16_384

    private let inbox: Mailbox<Command>
    private var thread: OwnedThread?

    init(networks: CheckNetworks, authorities: String?) throws(SystemError) {
        inbox = try Mailbox(capacity: Self.maxCommands)
        thread = try startThread(named: "health checks", owning: inbox) { inbox in
            var loop: ProbeLoop = ProbeLoop(networks: networks, authorities: authorities)
            loop.run(inbox)
        }
    }

    deinit { send(.stop) }

    /// An event loop releases this object, so someone else must join the thread.
    func takeHandle() -> OwnedThread? { thread.take() }

    func send(_ command: Command) { inbox.deliver(command) }
}

/// The state of a ``ProbeThread``.
private struct ProbeLoop {
    /// Batches network events, each of which would otherwise cost a pass over all probes and a loop turn.
    private static let pause = Instant.TimeAmount.milliseconds(5)

    private let runner: ProbeRunner
    private let authorities: String?
    private var handlers: [UInt64: ProbeThread.ReportHandler] = [:]
    /// The running probes by ID. The callers' IDs are unique only within a session.
    private var running: [UInt64: (session: UInt64, id: UInt64)] = [:]
    private var lastProbe: UInt64 = 0
    /// The undelivered reports by session.
    private var reports: [UInt64: [ProbeReport]] = [:]

    init(networks: CheckNetworks, authorities: String?) {
        runner = ProbeRunner(allows: networks.allows)
        self.authorities = authorities
    }

    mutating func run(_ inbox: Mailbox<ProbeThread.Command>) {
        while true {
            var commands: [ProbeThread.Command] = []
            inbox.drain(into: &commands)
            for command in commands {
                switch command {
                case .open(let session, let handler): handlers[session] = handler
                case .start(let check, let id, let session): start(check, id: id, in: session)
                case .close(let session): close(session)
                case .stop: return
                }
            }
            for (id, result) in runner.poll(wakeup: inbox.wakeup.descriptor.number) {
                guard let probe = running.removeValue(forKey: id) else { continue }
                reports[probe.session, default: []].append(
                    ProbeReport(id: probe.id, result: ProbeResult(result)))
            }
            for (session, batch) in reports.sorted(by: { $0.key < $1.key })
            where handlers[session]?(batch) == true {
                reports[session] = nil
            }
            CurrentThread.sleep(for: Self.pause)
        }
    }

    private mutating func start(_ check: CheckDefinition, id: UInt64, in session: UInt64) {
        invariant(handlers[session] != nil, "the session is not open")
        lastProbe += 1
        running[lastProbe] = (session, id)
        var probe: Probe = Probe(check, id: lastProbe)
        probe.authorities = authorities
        runner.start(probe)
    }

    private mutating func close(_ session: UInt64) {
        handlers[session] = nil
        reports[session] = nil
        running = running.filter { $0.value.session != session }
        runner.cancel { running[$0] == nil }
    }
}

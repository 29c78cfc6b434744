import Platform
import Primitives
import Synchronization

/// The part of a ``PeerTransport`` that runs on a thread. After its creation, only that thread uses it.
final class TransportSession: @unchecked Sendable {
    private let commands: Mailbox<PeerCommand>
    private let stop: StopFlag
    private let report: @Sendable (PeerReport) -> Void
    private var loop: TransportLoop
    private var batch: [PeerCommand] = []
    private var reports: [PeerReport] = []

    init(
        loop: consuming TransportLoop, commands: Mailbox<PeerCommand>, stop: StopFlag,
        report: @escaping @Sendable (PeerReport) -> Void
    ) {
        self.loop = loop
        self.commands = commands
        self.stop = stop
        self.report = report
    }

    var deadline: Instant { loop.deadline }

    /// Makes `poller` report `token` while there are commands or ready sockets.
    func register(with poller: borrowing Poller, token: UInt64) throws(SystemError) {
        try loop.register(with: poller, token: token)
    }

    /// Runs one iteration. Returns false once the transport has stopped and reported its pending transfers.
    func turn(waitingUntil deadline: Instant) -> Bool {
        if loop.wait(until: deadline).isWoken { commands.drain(into: &batch) }
        for command in batch {
            if case .stop = command {
                stop.flag.store(true, ordering: .releasing)
                break
            }
            loop.perform(command)
        }
        batch.removeAll(keepingCapacity: true)
        loop.advance()
        let isStopping: Bool = stop.flag.load(ordering: .acquiring)
        if isStopping {
            commands.drain(into: &batch)
            loop.finish(batch)
        }
        loop.takeReports(into: &reports)
        reports.forEach(report)
        return !isStopping
    }
}

import Curl
import Platform
import Primitives

/// Does what would delay an event loop: it opens channels, and sends the requests to peers that have none.
final class CurlThread {
    struct Transfer: Sendable {
        let url: String
        let address: String?
        let headers: [String]
        /// Nil for a GET.
        let body: [UInt8]?
        /// For how long it may make no progress. Without a timeout, its parts must be acknowledged.
        let timeout: Instant.TimeAmount?
        /// No connection from before this time may be used.
        var stalledAt: Instant?
    }

    enum Command: Sendable {
        case openChannel(UInt64, url: String, address: String?, request: [UInt8])
        case start(UInt64, Transfer)
        case acknowledge(UInt64, count: Int)
        /// Closes a transfer's connection without a report.
        case cancel(UInt64)
        /// Has no effect while a transfer runs.
        case closeIdleConnections
        case stop
    }

    enum Report: Sendable {
        case channel(UInt64, ChannelHandshake.Outcome)
        case transfer(UInt64, CallReport)
    }

    /// The calls and their windows bound this queue, and that of the reports.
    private let commands: Mailbox<Command>
    private var thread: OwnedThread?

    init(named name: String, limits: PeerLimits, files: ClientFiles, reports: Mailbox<Report>)
        throws(SystemError)
    {
        commands = try Mailbox(capacity: .max)
        let loop: CurlLoop = try CurlLoop(limits, files, commands: commands, reports: reports)
        thread = try startThread(named: name, owning: loop) { $0.run() }
    }

    deinit {
        post(.stop)
        thread.take()?.join()
    }

    func post(_ command: Command) { _ = commands.post(command) }
}

private struct CurlLoop: ~Copyable {
    private struct Running {
        let number: UInt64
        let address: String?
        let timeout: Instant.TimeAmount?
        let startedAt: Instant
        var progressAt: Instant
        var progress: Int64 = 0
    }

    private static let wakeupToken: UInt64 = .max

    private let limits: PeerLimits
    private let files: ClientFiles
    private let commands: Mailbox<CurlThread.Command>
    private let reports: Mailbox<CurlThread.Report>
    private var poller: Poller
    private var multi: MultiHandle
    private var sockets: CurlSockets = CurlSockets()
    private var handshakes: [ChannelHandshake] = []
    private var queues: [String?: TransferQueue] = [:]
    private var slots: [UInt64: Int] = [:]
    private var running: [Int: Running] = [:]
    private var output: [CurlThread.Report] = []
    private var nextCheck: Instant = .never

    init(
        _ limits: PeerLimits, _ files: ClientFiles, commands: Mailbox<CurlThread.Command>,
        reports: Mailbox<CurlThread.Report>
    ) throws(SystemError) {
        let poller: Poller = try Poller()
        try poller.add(commands.wakeup.descriptor, token: Self.wakeupToken, for: .read)
        var settings: MultiHandle.Settings = MultiHandle.Settings()
        settings.files = files
        settings.idleConnections = limits.idleConnections
        // An idle connection proves nothing. This outlasts the heartbeat interval of a quiescent group.
        settings.idleConnectionAge = .seconds(8)
        // libcurl has one timeout for both handshakes, so `failStalled` enforces TCP's.
        settings.connectTimeout = limits.handshakeTimeout
        self.limits = limits
        self.files = files
        self.commands = commands
        self.reports = reports
        self.poller = poller
        multi = MultiHandle(settings)
    }

    consuming func run() {
        var ready: [Poller.Ready] = []
        var batch: [CurlThread.Command] = []
        while true {
            poller.wait(
                until: handshakes.reduce(min(multi.deadline, nextCheck)) { min($0, $1.deadline) },
                into: &ready)
            let now: Instant = Clock.now()
            for event in ready {
                if event.token == Self.wakeupToken {
                    commands.drain(into: &batch)
                } else {
                    multi.act(on: event, at: now)
                }
            }
            for command in batch where !perform(command, at: now) { return }
            batch.removeAll(keepingCapacity: true)
            if multi.deadline <= now { multi.timeout(at: now) }
            while let finished = multi.takeFinished() { report(finished) }
            while let (slot, part) = multi.takePart() { report(part, in: slot, at: now) }
            if nextCheck <= now { failStalled(at: now) }
            startWaiting(at: now)
            sockets.update(poller, from: &multi)
            advanceHandshakes(at: now)
            _ = reports.post(contentsOf: output)
            output.removeAll(keepingCapacity: true)
        }
    }

    /// Returns false for the stop command.
    private mutating func perform(_ command: CurlThread.Command, at now: Instant) -> Bool {
        switch command {
        case .openChannel(let number, let url, let address, let request):
            let stream: CurlStream = CurlStream(url: url, via: address, files: files)
            handshakes.append(ChannelHandshake(number: number, stream: stream, request: request, at: now))
        case .start(let number, let transfer):
            let deadline: Instant = now + (transfer.timeout ?? limits.handshakeTimeout)
            queues[transfer.address, default: TransferQueue()].waiting.append(
                TransferQueue.Entry(number: number, transfer: transfer, deadline: deadline))
            nextCheck = min(nextCheck, now + limits.checkInterval)
        case .acknowledge(let number, let count):
            if let slot = slots[number] { multi.acknowledge(count, in: slot, at: now) }
        case .cancel(let number):
            guard let slot = slots.removeValue(forKey: number) else {
                for address in Array(queues.keys) {
                    queues[address]?.waiting.removeAll { $0.number == number }
                }
                break
            }
            running[slot] = nil
            _ = multi.cancel(slot)
        case .closeIdleConnections:
            guard running.isEmpty else { break }
            // libcurl has no call that empties its pool.
            sockets.update(poller, from: &multi)
            multi = MultiHandle(multi.settings)
            sockets = CurlSockets()
            for address in Array(queues.keys) { queues[address]?.idleConnections = 0 }
        case .stop: return false
        }
        return true
    }

    private mutating func startWaiting(at now: Instant) {
        for address in queues.keys.sorted(by: { $0 ?? "" < $1 ?? "" }) {
            guard var queue = queues.removeValue(forKey: address) else { continue }
            queue.connecting.removeAll { slots[$0].map { multi.phase(of: $0) == .request } ?? true }
            while let entry = queue.takeNext() { start(entry.transfer, as: entry.number, at: now) }
            if !queue.isUnused { queues[address] = queue }
        }
    }

    private mutating func start(_ transfer: CurlThread.Transfer, as number: UInt64, at now: Instant) {
        let slot: Int = multi.start(
            transfer.url, via: transfer.address, headers: transfer.headers, body: transfer.body,
            maxConnectionAge: transfer.stalledAt.map { now - $0 }, at: now)
        slots[number] = slot
        running[slot] = Running(
            number: number, address: transfer.address, timeout: transfer.timeout, startedAt: now,
            progressAt: now)
    }

    private mutating func fail(_ entry: TransferQueue.Entry, _ reason: String, wasQueued: Bool = false) {
        var report: CallReport = CallReport()
        report.end = .failure(.init(reason: reason, reached: false, wasQueued: wasQueued))
        output.append(.transfer(entry.number, report))
    }

    private mutating func advanceHandshakes(at now: Instant) {
        for handshake in exchange(&handshakes, with: []) {
            if handshake.deadline <= now, let outcome = handshake.advance(limits, at: now) {
                output.append(.channel(handshake.number, outcome))
            } else {
                handshakes.append(handshake)
            }
        }
    }

    private mutating func failStalled(at now: Instant) {
        nextCheck = .never
        for (address, queue) in queues where !queue.waiting.isEmpty {
            nextCheck = now + limits.checkInterval
            for entry in queues[address]?.takeExpired(at: now) ?? [] {
                fail(entry, "timed out waiting for a connection to the peer", wasQueued: true)
            }
        }
        for (slot, transfer) in running {
            let timeout: Instant.TimeAmount? =
                switch multi.phase(of: slot) {
                case .connect: limits.connectTimeout
                case .handshake: limits.handshakeTimeout
                case .request: transfer.timeout
                }
            guard let timeout else { continue }
            nextCheck = now + limits.checkInterval
            var progress: Int64 = multi.progress(of: slot)
            if isPlanted(.endsMovingBatch) { progress = 0 }
            if progress != transfer.progress, now - transfer.startedAt < limits.sendLimit {
                running[slot]?.progress = progress
                running[slot]?.progressAt = now
            } else if now - transfer.progressAt >= timeout {
                report(multi.failWithTimeout(slot))
            }
        }
    }

    private mutating func report(_ finished: MultiHandle.Finished) {
        guard let transfer = running.removeValue(forKey: finished.slot) else { return }
        slots[transfer.number] = nil
        var report: CallReport = CallReport(
            head: finished.lastPart?.head, body: finished.lastPart?.body ?? [])
        report.end = finished.outcome.map { _ in }.mapError { .init(reason: $0.reason, reached: $0.reached) }
        output.append(.transfer(transfer.number, report))
        switch finished.outcome {
        case .success: queues[transfer.address, default: TransferQueue()].idleConnections += 1
        case .failure(let error) where !error.reached:
            queues[transfer.address]?.idleConnections = 0
            for entry in queues[transfer.address]?.takeExpired(at: .never) ?? [] { fail(entry, error.reason) }
        case .failure: break
        }
    }

    private mutating func report(_ part: MultiHandle.Part, in slot: Int, at now: Instant) {
        guard let transfer = running[slot] else { return }
        output.append(.transfer(transfer.number, CallReport(head: part.head, body: part.body)))
        if transfer.timeout != nil { multi.acknowledge(part.body.count, in: slot, at: now) }
    }
}

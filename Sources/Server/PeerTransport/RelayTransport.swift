package import Curl
package import Platform
import Primitives

/// A command to a ``RelayTransport``'s thread.
package enum RelayCommand: Sendable {
    /// POSTs a body to the numeric `address`, and streams the response. The request is sent at most once.
    case send(id: UInt64, url: String, address: String, body: [UInt8])
    /// Confirms that this many bytes of the response were consumed, so that more may follow.
    case acknowledge(id: UInt64, count: Int)
    /// Closes a transfer's connection without a report.
    case cancel(id: UInt64)
    case setHeaders([String])
    case stop
}

/// The next part of a relayed request's response.
package struct RelayReport: Sendable {
    package struct Failure: Error {
        package let reason: String
        /// Whether any part of the request may have been sent.
        package let reached: Bool
    }

    package let id: UInt64
    /// The status and the field lines, in the first report only.
    package var head: (status: Int, lines: [UInt8])?
    package var body: [UInt8] = []
    /// Set in the last report.
    package var end: Result<Void, Failure>?
}

/// Relays client requests to other nodes, on a thread of its own, so that client traffic delays no Raft
/// message.
package final class RelayTransport {
    /// The transfers and their windows bound both queues.
    package let reports: Mailbox<RelayReport>
    private let commands: Mailbox<RelayCommand>
    private var thread: OwnedThread?

    package init(files: ClientFiles, idleConnections: Int) throws(SystemError) {
        (reports, commands) = (try Mailbox(capacity: .max), try Mailbox(capacity: .max))
        var settings = MultiHandle.Settings()
        (settings.files, settings.idleConnections, settings.streamsResponses) = (files, idleConnections, true)
        let loop = try RelayLoop(settings, commands: commands, reports: reports)
        thread = try startThread(named: "relay", owning: loop) { $0.run() }
    }

    package func post(_ batch: [RelayCommand]) { _ = commands.post(contentsOf: batch) }

    package func stop() {
        post([.stop])
        thread.take()?.join()
    }
}

private struct RelayLoop: ~Copyable {
    private static let wakeupToken = UInt64.max

    private let commands: Mailbox<RelayCommand>
    private let reports: Mailbox<RelayReport>
    private var poller: Poller
    private var multi: MultiHandle
    private var sockets = CurlSockets()
    private var slots: [UInt64: Int] = [:]
    private var ids: [Int: UInt64] = [:]
    private var output: [RelayReport] = []

    init(_ settings: MultiHandle.Settings, commands: Mailbox<RelayCommand>, reports: Mailbox<RelayReport>)
        throws(SystemError)
    {
        let poller = try Poller(batch: 256)
        try poller.add(commands.wakeup.descriptor, token: Self.wakeupToken, for: .read)
        (self.commands, self.reports) = (commands, reports)
        self.poller = poller
        multi = MultiHandle(settings)
    }

    consuming func run() {
        var (ready, batch): ([Poller.Ready], [RelayCommand]) = ([], [])
        while true {
            poller.wait(until: multi.deadline, into: &ready)
            let now = Clock.now()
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
            while let (slot, part) = multi.takePart() { report(part, in: slot, end: nil) }
            _ = reports.post(contentsOf: output)
            output.removeAll(keepingCapacity: true)
            sockets.update(poller, from: &multi)
        }
    }

    /// Returns false for the stop command.
    private mutating func perform(_ command: RelayCommand, at now: Instant) -> Bool {
        switch command {
        case .send(let id, let url, let address, let body):
            let slot = multi.post(url, via: address, body: body, timeout: nil, responseLimit: 0, at: now)
            (slots[id], ids[slot]) = (slot, id)
        case .acknowledge(let id, let count):
            if let slot = slots[id] { multi.acknowledge(count, in: slot, at: now) }
        case .cancel(let id):
            guard let slot = slots.removeValue(forKey: id) else { break }
            ids[slot] = nil
            _ = multi.cancel(slot)
        case .setHeaders(let headers):
            multi.setHeaders(post: ["Content-Type: application/octet-stream", "Accept:"] + headers, get: [])
        case .stop: return false
        }
        return true
    }

    private mutating func report(_ finished: MultiHandle.Finished) {
        report(finished.lastPart ?? MultiHandle.Part(), in: finished.slot, end: finished.outcome.map { _ in })
        if let id = ids.removeValue(forKey: finished.slot) { slots[id] = nil }
    }

    private mutating func report(_ part: MultiHandle.Part, in slot: Int, end: Result<Void, CurlError>?) {
        guard let id = ids[slot] else { return }
        let end = end?.mapError { RelayReport.Failure(reason: $0.reason, reached: $0.reached) }
        output.append(RelayReport(id: id, head: part.head, body: part.body, end: end))
    }
}

import HTTP
import Platform
import Primitives

/// Serves the connections that a server has moved to one I/O thread: reads, decrypts and parses their
/// requests, and writes the responses.
final class ConnectionWorker {
    /// The maximum delay of a non-urgent report, which saves it a wake-up of its own.
    private static let reportDelay: Instant.TimeAmount = .milliseconds(10)
    /// The application may wait for the progress of a stream, or of a larger response than this.
    private static let smallOutput: Int = 4 << 10

    private struct Entry {
        let originalID: ConnectionID
        var reported: ConnectionProgress
        var acceptedBytes: Int = 0
        /// Whether the last response was an error. A rejected client must not cost the parsing of bodies.
        var hasFailed: Bool = false
    }

    private let channel: WorkerChannel
    private let tunnels: (any TunnelHandler)?
    private let parse: HTTPServer.RequestParser?
    private var server: HTTPServer
    /// By the slot in ``server``. ``Entry/reported`` has the total of transferred bytes.
    private var entries: [Entry?] = []
    /// The IDs in ``server``, by the slot of the original ID.
    private var localIDs: [ConnectionID?] = []
    private var inbox: [Inbound] = []
    private var reports: [WorkerReport] = []
    private var requestCount: Int = 0
    private var requestBytes: Int = 0
    private var reportsDue: Instant = .never

    init(
        server: consuming HTTPServer, channel: WorkerChannel, tunnels: (any TunnelHandler)?,
        parse: HTTPServer.RequestParser?
    ) {
        self.server = server
        self.channel = channel
        self.tunnels = tunnels
        self.parse = parse
    }

    var isPaused: Bool { channel.isFull }
    var deadline: Instant { min(server.deadline, reportsDue, tunnels?.deadline ?? .never) }

    // MARK: Commands

    func performCommands(at now: Instant, on poller: borrowing Poller) {
        for batch in channel.takeCommands() {
            for command in batch {
                switch command {
                case .connection(let id, let command): perform(command, on: id, at: now)
                case .adopt(let id, let connection): adopt(connection, as: id, on: poller)
                case .dropReaders(let span): server.dropReaders(stalledFor: span, at: now, into: &inbox)
                case .dropWithdrawnCertificates: server.dropWithdrawnCertificates(into: &inbox)
                case .finishConnections: server.finishConnections(at: now)
                case .tunnel(let value): tunnels?.perform(value, on: &server, at: now)
                }
            }
        }
    }

    private func adopt(_ connection: MovedConnection, as id: ConnectionID, on poller: borrowing Poller) {
        // The connection may get the slot of one whose close has not been reported yet.
        collectEvents(on: poller)
        guard let slot = connection.take() else { return }
        let local: ConnectionID = server.adopt(slot, originalID: id, on: poller)
        while entries.count <= local.slot { entries.append(nil) }
        while localIDs.count <= id.slot { localIDs.append(nil) }
        localIDs[Int(id.slot)] = local
        var reported: ConnectionProgress = state(of: local)
        // The server's copy of the other values is from before the move.
        reported.unsentBytes = server.outputCount(of: local) > 0 ? .max : 0
        entries[Int(local.slot)] = Entry(originalID: id, reported: reported)
    }

    private func perform(_ command: ConnectionCommand, on original: ConnectionID, at now: Instant) {
        // The server reuses a slot only after the close was reported, so the slot identifies the connection.
        guard let id = localIDs[Int(original.slot)], server.isOpen(id) else { return }
        entries[Int(id.slot)]?.acceptedBytes += command.outputBytes
        switch command {
        case .respond(let response):
            entries[Int(id.slot)]?.hasFailed = response.status >= 400
            server.respond(to: id, response, at: now, into: &inbox)
        case .render(let response):
            entries[Int(id.slot)]?.hasFailed = false
            server.respond(to: id, response.render(), at: now, into: &inbox)
        case .beginStream(let head, let length, let isFinite):
            _ = server.beginStream(id, head, length: length, isFinite: isFinite, at: now)
        case .write(let bytes, let mayBatch):
            // The application was told that the bytes fit.
            _ = server.write(id, bytes, mayBatch: mayBatch, ignoresLimit: true, at: now)
        case .renderChunk(_, let render): _ = server.write(id, render(), ignoresLimit: true, at: now)
        case .endStream(let last): server.endStream(id, last, at: now, into: &inbox)
        case .reportDrain: server.reportDrain(of: id)
        case .limitUnsent(let bytes): server.limitUnsent(id, to: bytes)
        case .watch(let isWatched): server.watch(id, isWatched)
        case .beginLongPoll: server.beginLongPoll(on: id)
        case .enableKeepalive(let timeout): server.enableKeepalive(on: id, timeout: timeout)
        case .rejectArriving(let response): server.rejectArriving(on: id, response, at: now)
        case .close: server.closeAfterWriting(id, at: now)
        }
    }

    // MARK: A turn

    func read(_ ready: [Poller.Ready], at now: Instant, on poller: borrowing Poller) {
        if tunnels?.wantsInput != false {
            for event in ready where server.owns(event.token) {
                server.handle(event, at: now, on: poller, into: &inbox)
            }
        }
        server.decrypt(into: &inbox)
        if server.deadline <= now { server.expire(at: now, on: poller, into: &inbox) }
        tunnels?.receive(from: &server, at: now)
        collectEvents(on: poller)
        // The server's thread can begin while this one writes.
        sendReports(at: now)
    }

    func write(at now: Instant, on poller: borrowing Poller) {
        tunnels?.flush(to: &server, at: now)
        server.flush(at: now, on: poller, into: &inbox)
        for id in server.flushed where server.isOpen(id) { reportProgress(of: id) }
        server.flushed.removeAll(keepingCapacity: true)
        collectEvents(on: poller)
        sendReports(at: now)
    }

    /// Gives each connection a last write.
    func writeRemainingOutput(at now: Instant, on poller: borrowing Poller) {
        while server.deadline == .zero { server.flush(at: now, on: poller, into: &inbox) }
    }

    // MARK: Reports

    private func collectEvents(on poller: borrowing Poller) {
        for event in inbox {
            switch event {
            case .request(let id, let request):
                guard let entry = entries[Int(id.slot)] else { continue }
                requestCount += 1
                requestBytes += request.body.count
                let parsed: (any ParsedRequest)? =
                    entry.hasFailed && !request.body.isEmpty ? nil : parse?(request)
                reportNow(.request(entry.originalID, request, parsed, takeProgress(of: id)))
            case .drained(let id) where server.isTunnel(id): tunnels?.connectionDrained(id)
            case .drained(let id):
                if let original = entries[Int(id.slot)]?.originalID { reportNow(.drained(original)) }
            case .closed: break
            }
        }
        inbox.removeAll(keepingCapacity: true)
        for id in server.hasLargeBodies ? server.takeLargeBodies() : [] {
            guard let original = entries[Int(id.slot)]?.originalID, let head = server.arriving(on: id)
            else { continue }
            reportNow(.largeBody(original, head))
        }
        while let (id, socket) = server.removed.popLast() {
            poller.remove(socket.descriptor)
            tunnels?.connectionClosed(id)
            let progress: ConnectionProgress = takeProgress(of: id)
            guard let original = entries[Int(id.slot)].take()?.originalID else { continue }
            localIDs[Int(original.slot)] = nil
            reportNow(.closed(original, progress, socket))
        }
    }

    private func state(of id: ConnectionID) -> ConnectionProgress {
        ConnectionProgress(
            transferredBytes: server.slotBytes[Int(id.slot)], unsentBytes: server.outputCount(of: id),
            bufferedBytes: server.bufferedOutput(of: id))
    }

    private func takeProgress(of id: ConnectionID) -> ConnectionProgress {
        guard var entry = entries[Int(id.slot)] else { return ConnectionProgress() }
        var progress: ConnectionProgress = state(of: id)
        progress.transferredBytes -= exchange(&entry.reported, with: progress).transferredBytes
        progress.acceptedBytes = exchange(&entry.acceptedBytes, with: 0)
        entries[Int(id.slot)] = entry
        return progress
    }

    private func reportProgress(of id: ConnectionID) {
        guard let entry = entries[Int(id.slot)] else { return }
        let progress: ConnectionProgress = takeProgress(of: id)
        let hasUnsentChanged: Bool = progress.unsentBytes != entry.reported.unsentBytes
        guard hasUnsentChanged || progress.acceptedBytes > 0 || progress.transferredBytes > 0 else { return }
        reports.append(.progress(entry.originalID, progress))
        let isAwaited: Bool = progress.acceptedBytes > (server.isStreaming(id) ? 0 : Self.smallOutput)
        if hasUnsentChanged || isAwaited { reportsDue = .zero }
    }

    private func reportNow(_ report: WorkerReport) {
        reports.append(report)
        reportsDue = .zero
    }

    private func sendReports(at now: Instant) {
        let isTunnelUrgent: Bool? = tunnels?.isReportUrgent
        guard !reports.isEmpty || isTunnelUrgent != nil else { return }
        reportsDue = min(reportsDue, now + Self.reportDelay)
        guard reportsDue <= now || isTunnelUrgent == true else { return }
        if isTunnelUrgent != nil, let report = tunnels?.takeReport() {
            reports.append(.tunnel(report.value))
            requestCount += report.requests
            requestBytes += report.bytes
        }
        let counters: HTTPServer.Counters = exchange(&server.counters, with: HTTPServer.Counters())
        reports.append(.traffic(received: counters.bytesReceived, sent: counters.bytesSent))
        let weight: Int = WorkerChannel.weight(requests: requestCount, bytes: requestBytes)
        channel.send(reports.takeBatch(), weight: weight)
        requestCount = 0
        requestBytes = 0
        reportsDue = .never
    }
}

extension Array {
    /// Removes and returns the elements, and leaves room for as many.
    package mutating func takeBatch() -> Self {
        let batch: Self = exchange(&self, with: [])
        reserveCapacity(batch.count)
        return batch
    }
}

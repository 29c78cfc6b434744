import HTTP
import Platform
import Primitives

/// Owns the connections that a server has moved to one I/O thread: reads, decrypts and parses their
/// requests, and writes the responses of any event loop.
final class ConnectionWorker {
    /// The maximum delay of a non-urgent report, which saves it a wake-up of its own.
    private static let reportDelay: Instant.TimeAmount = .milliseconds(10)

    private let channel: WorkerChannel
    private let tunnels: (any TunnelHandler)?
    private let parse: HTTPServer.RequestParser?
    private var server: HTTPServer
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
                case .connection(let handle, let command): perform(command, on: handle, at: now)
                case .adopt(let connection): adopt(connection, on: poller)
                case .dropReaders(let span): server.dropReaders(stalledFor: span, at: now, into: &inbox)
                case .dropWithdrawnCertificates: server.dropWithdrawnCertificates(into: &inbox)
                case .finishConnections: server.finishConnections(at: now)
                case .tunnel(let value): tunnels?.perform(value, on: &server, at: now)
                }
            }
        }
    }

    private func adopt(_ connection: MovedConnection, on poller: borrowing Poller) {
        guard let slot = connection.take(), let original = slot.handle?.id else { return }
        while localIDs.count <= original.slot { localIDs.append(nil) }
        localIDs[Int(original.slot)] = server.adopt(slot, on: poller)
    }

    private func perform(_ command: ConnectionCommand, on handle: ConnectionHandle, at now: Instant) {
        // The command may be for an earlier connection in the same slot.
        guard let id = localIDs[Int(handle.id.slot)], server.originalID(of: id) == handle.id else { return }
        switch command {
        case .close: break
        default: server.perform(command, on: id, at: now, into: &inbox)
        }
        handle.output.update(buffered: server.outputCount(of: id), dequeued: command.outputBytes)
        if handle.completeCommand() { server.perform(.close, on: id, at: now, into: &inbox) }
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
        // The server's thread can begin while this one writes.
        sendReports(at: now, on: poller)
    }

    func write(at now: Instant, on poller: borrowing Poller) {
        tunnels?.flush(to: &server, at: now)
        server.flush(at: now, on: poller, into: &inbox)
        sendReports(at: now, on: poller)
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
                guard let original = server.originalID(of: id) else { continue }
                requestCount += 1
                requestBytes += request.body.count
                // A rejected client must not cost the parsing of bodies.
                let isParsed: Bool = request.body.isEmpty || !server.hasFailed(id)
                reports.append(.request(original, request, isParsed ? parse?(request) : nil))
            case .drained(let id) where server.isTunnel(id): tunnels?.connectionDrained(id)
            case .drained(let id):
                if let original = server.originalID(of: id) { reports.append(.drained(original)) }
            case .closed: break
            }
        }
        inbox.removeAll(keepingCapacity: true)
        for id in server.hasLargeBodies ? server.takeLargeBodies() : [] {
            guard let original = server.originalID(of: id), let head = server.arriving(on: id) else {
                continue
            }
            reports.append(.largeBody(original, head))
        }
        while let (id, original, socket) = server.removed.popLast() {
            poller.remove(socket.descriptor)
            tunnels?.connectionClosed(id)
            reports.append(.closed(original, socket))
        }
    }

    private func sendReports(at now: Instant, on poller: borrowing Poller) {
        collectEvents(on: poller)
        let isTunnelUrgent: Bool? = tunnels?.isReportUrgent
        let traffic: HTTPServer.Counters = server.counters
        guard !reports.isEmpty || isTunnelUrgent != nil || traffic.bytesReceived + traffic.bytesSent > 0
        else { return }
        reportsDue = min(reportsDue, now + Self.reportDelay)
        guard !reports.isEmpty || isTunnelUrgent == true || reportsDue <= now else { return }
        if isTunnelUrgent != nil, let report = tunnels?.takeReport() {
            reports.append(.tunnel(report.value))
            requestCount += report.requests
            requestBytes += report.bytes
        }
        server.counters = HTTPServer.Counters()
        reports.append(.traffic(received: traffic.bytesReceived, sent: traffic.bytesSent))
        let weight: Int = WorkerChannel.weight(requests: requestCount, bytes: requestBytes)
        channel.send(reports.takeBatch(), weight: weight)
        requestCount = 0
        requestBytes = 0
        reportsDue = .never
    }
}

extension Array {
    /// Removes and returns the elements, and leaves room for as many.
    @inlinable package mutating func takeBatch() -> Self {
        let batch: Self = exchange(&self, with: [])
        reserveCapacity(batch.count)
        return batch
    }
}

import EtcdAPI
import HTTP
import Platform
import Primitives
import Reservations
import Transport

/// Runs an etcd port's HTTP/2 sessions on an I/O thread, and connects their streams to ``RemoteStreams``.
final class StreamWorker {
    private final class Entry {
        let id: StreamID
        let stream: GRPCStream
        let connection: ConnectionID
        let output: UnsentBytes
        /// The method of a gRPC call, until its first message has arrived.
        var method: EtcdMethod?
        var hasErrorStatus: Bool = false
        /// Whether the entry is in `changed`, or in `blocked`.
        var isChanged: Bool = false
        var isBlocked: Bool = false

        init(_ id: StreamID, _ stream: GRPCStream, _ connection: ConnectionID, _ output: UnsentBytes) {
            self.output = output
            self.id = id
            self.stream = stream
            self.connection = connection
        }
    }

    private let sessions: HTTP2Sessions
    private let decoder: KVRequestDecoder
    private let responses: BufferPool
    private var entries: [Entry?] = []
    private var freeSlots: [UInt32] = []
    /// The streams whose output may differ from their count.
    private var changed: [Entry] = []
    private var reports: [StreamReport] = []
    /// The streams whose output waits for their client.
    private var blocked: [ConnectionID: [Entry]] = [:]
    /// The connections whose last response was an error. A rejected client must not cost any decoding.
    private var failed: Set<ConnectionID> = []
    private var generation: UInt64 = 0
    private var isUrgent: Bool = false
    private var requestCount: Int = 0
    private var requestBytes: Int = 0

    init(budget: GRPCBudget, decoder: KVRequestDecoder, responses: BufferPool) {
        self.responses = responses
        self.decoder = decoder
        sessions = HTTP2Sessions(budget: budget)
        sessions.onProgress = { [unowned self] id in
            guard !blocked.isEmpty else { return }
            for entry in blocked.removeValue(forKey: id) ?? [] {
                entry.isBlocked = false
                markChanged(entry)
            }
        }
    }

    private func add(_ stream: GRPCStream, of method: EtcdMethod?, on session: HTTP2Sessions.Session)
        -> Entry
    {
        if freeSlots.isEmpty {
            freeSlots.append(UInt32(entries.count))
            entries.append(nil)
        }
        generation += 1
        let id: StreamID = StreamID(slot: freeSlots.removeLast(), generation: generation)
        let entry: Entry = Entry(id, stream, session.id, UnsentBytes(total: responses))
        entries[Int(id.slot)] = entry
        entry.method = method
        stream.context = entry
        return entry
    }

    private func entry(_ id: StreamID) -> Entry? { entries[Int(id.slot)].flatMap { $0.id == id ? $0 : nil } }

    private func remove(_ id: StreamID) {
        entries[Int(id.slot)]?.stream.context = nil
        entries[Int(id.slot)]?.output.close()
        entries[Int(id.slot)] = nil
        freeSlots.append(id.slot)
        reports.append(.closed(id))
    }

    private func send(_ message: [UInt8], countedAs bytes: Int, on id: StreamID) {
        guard let entry = entry(id) else { return }
        entry.stream.send(message)
        entry.output.update(buffered: entry.stream.unsentBytes, dequeued: bytes)
        markChanged(entry)
    }

    private func markChanged(_ entry: Entry) {
        if !entry.isChanged { changed.append(entry) }
        entry.isChanged = true
    }

    private func reportNow(_ report: StreamReport) {
        reports.append(report)
        isUrgent = true
    }

    private func recordProgress(of entry: Entry) {
        entry.isChanged = false
        guard self.entry(entry.id) != nil else { return }
        let unsent: Int = entry.stream.unsentBytes
        entry.output.update(buffered: unsent)
        guard entry.stream.isOpen || unsent > 0 else { return remove(entry.id) }
        guard unsent > 0, !entry.isBlocked else { return }
        entry.isBlocked = true
        blocked[entry.connection, default: []].append(entry)
    }
}

extension StreamWorker: TunnelHandler {
    var deadline: Instant { changed.isEmpty ? sessions.deadline : .zero }
    var wantsInput: Bool { sessions.wantsInput }
    var isReportUrgent: Bool? { reports.isEmpty ? nil : isUrgent }

    func perform(_ command: any Sendable, on server: inout HTTPServer, at now: Instant) {
        for command in (command as? StreamBatch<StreamCommand>)?.messages ?? [] {
            switch command {
            case .sendHead(let id, let status, let fields):
                entry(id)?.hasErrorStatus = status >= 400
                entry(id)?.stream.sendHead(status: status, fields: fields)
            case .send(let id, let message): send(message, countedAs: message.count, on: id)
            case .encode(let id, let bytes, let encode): send(encode(), countedAs: bytes, on: id)
            case .render(let id, let pending):
                let response: Response = pending.render()
                entry(id)?.stream.sendHead(of: response)
                send(response.body, countedAs: pending.bodyBytes, on: id)
            case .setReceiving(let id, let isReceiving): entry(id)?.stream.setReceiving(isReceiving)
            case .finish(let id, let status):
                // A stream that is not open was cancelled, and its event is on the way.
                guard let entry = entry(id), entry.stream.isOpen else { continue }
                entry.stream.finish(status)
                if entry.hasErrorStatus || status.code != 0 {
                    failed.insert(entry.connection)
                } else if !failed.isEmpty {
                    failed.remove(entry.connection)
                }
                markChanged(entry)
            case .control(let control): sessions.perform(control, on: &server, at: now)
            }
        }
    }

    func receive(from server: inout HTTPServer, at now: Instant) {
        sessions.receive(from: &server, at: now)
        sessions.deliverEvents(to: self, at: now)
    }

    func flush(to server: inout HTTPServer, at now: Instant) {
        sessions.flush(to: &server, at: now)
        sessions.deliverEvents(to: self, at: now)
        while let entry = changed.popLast() { recordProgress(of: entry) }
    }

    func connectionClosed(_ id: ConnectionID) {
        failed.remove(id)
        sessions.connectionClosed(id)
    }

    func connectionDrained(_ id: ConnectionID) { sessions.connectionDrained(id) }

    func takeReport() -> (value: any Sendable, requests: Int, bytes: Int) {
        isUrgent = false
        return (
            StreamBatch(messages: reports.takeBatch()), exchange(&requestCount, with: 0),
            exchange(&requestBytes, with: 0)
        )
    }
}

extension StreamWorker: HTTP2Consumer {
    func open(_ stream: GRPCStream, _ head: CallHead, on session: HTTP2Sessions.Session) {
        // A unary call is counted with its message.
        if head.method.streamsRequests { requestCount += 1 }
        let entry: Entry = add(stream, of: head.method, on: session)
        reportNow(.opened(entry.id, head, session.origin, entry.output))
    }

    func serve(_ request: Request?, _ stream: GRPCStream, on session: HTTP2Sessions.Session) {
        requestCount += 1
        requestBytes += request?.body.count ?? 0
        let decoded: DecodedRequest? = failed.contains(session.id) ? nil : request.flatMap(decoder.decode)
        let entry: Entry = add(stream, of: nil, on: session)
        reportNow(.request(entry.id, request, decoded, session.origin, entry.output))
    }

    func receive(_ message: [UInt8], context: AnyObject) {
        guard let entry = context as? Entry else { return }
        requestCount += 1
        requestBytes += message.count
        if failed.contains(entry.connection) { entry.method = nil }
        let decoded: DecodedRequest? = entry.method.take().flatMap {
            decoder.decode(message, of: $0, .protobuf)
        }
        reportNow(.message(entry.id, message, decoded))
    }

    func halfClose(context: AnyObject) {
        if let entry = context as? Entry { reportNow(.halfClosed(entry.id)) }
    }

    func cancel(context: AnyObject) {
        guard let id = (context as? Entry)?.id, entry(id) != nil else { return }
        isUrgent = true
        remove(id)
    }
}

// The binary encoding of peer messages. It calls the writer and reader itself, because every put is sent in
// these messages, and `Consensus` does not know `FieldCodable`.

import Consensus
import Primitives

/// The first byte of a message, which identifies its type. Values are never reused.
private enum Tag: UInt8 {
    case append = 1
    case appendResponse = 2
    case heartbeat = 3
    case heartbeatResponse = 4
    case voteRequest = 5
    case voteResponse = 6
    case installSnapshot = 7
    case timeoutNow = 8
    case readIndexRequest = 9
    case readIndexResponse = 10
    case forward = 32
    case forwardRejected = 33
    case inbox = 34
    case transfer = 35
    case tracedForward = 36
    case tracedInbox = 37
    case digest = 110
    case quiesce = 111
    case wake = 112
    case checkHeartbeats = 113
    case probe = 114
    case padding = 120
    case linkFailures = 121
    case checkReport = 195
}

extension PeerMessage {
    /// The approximate size of the binary encoding, in bytes.
    public var encodedSizeHint: Int {
        switch self {
        case .consensus(let message):
            guard case .append(let append) = message.body else { return 48 }
            return append.entries.reduce(64) { $0 + $1.payload.count + 16 }
        case .forward(let forward):
            let commands = forward.commands.reduce(32) { $0 + $1.count + 8 }
            return forward.traces.reduce(commands) { $0 + $1.trace.state.utf8.count + 32 }
        case .forwardRejected(let rejection): return 32 + 16 * rejection.requests.count
        case .inbox(let note):
            return 128 + note.body.count + (note.trace.map { $0.state.utf8.count + 32 } ?? 0)
        case .transfer, .quiesce, .wake, .linkFailures: return 16
        case .padding(let count): return 16 + count
        case .digest: return 128
        case .checkHeartbeats(let versions): return 16 + 10 * versions.count
        case .probe(let bytes), .checkReport(let bytes): return 16 + bytes.count
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .consensus(let message): Self.encode(message, into: &writer)
        case .forward(let forward):
            writer.byte(forward.traces.isEmpty ? Tag.forward.rawValue : Tag.tracedForward.rawValue)
            writer.counter(forward.term)
            writer.varint(UInt64(forward.commands.count))
            for command in forward.commands { writer.sized(command) }
            guard !forward.traces.isEmpty else { return }
            writer.varint(UInt64(forward.traces.count))
            for traced in forward.traces {
                writer.varint(UInt64(traced.index))
                writer.trace(traced.trace)
            }
        case .forwardRejected(let rejection):
            writer.byte(Tag.forwardRejected.rawValue)
            writer.counter(rejection.term)
            writer.byte(rejection.reason.rawValue)
            writer.varint(UInt64(rejection.requests.count))
            for request in rejection.requests { writer.request(request) }
        case .transfer(let target):
            writer.byte(Tag.transfer.rawValue)
            writer.counter(target ?? .zero)
        case .quiesce: writer.byte(Tag.quiesce.rawValue)
        case .wake: writer.byte(Tag.wake.rawValue)
        case .checkHeartbeats(let versions):
            writer.byte(Tag.checkHeartbeats.rawValue)
            writer.varint(UInt64(versions.count))
            for version in versions { writer.varint(version) }
        case .padding(let count):
            writer.byte(Tag.padding.rawValue)
            writer.sized([UInt8](repeating: 0, count: count))
        case .linkFailures(let count):
            writer.byte(Tag.linkFailures.rawValue)
            writer.byte(count)
        case .probe(let bytes):
            writer.byte(Tag.probe.rawValue)
            writer.sized(bytes)
        case .checkReport(let bytes):
            writer.byte(Tag.checkReport.rawValue)
            writer.sized(bytes)
        case .digest(let message):
            writer.byte(Tag.digest.rawValue)
            message.encode(into: &writer)
        case .inbox(let note):
            writer.byte(note.trace == nil ? Tag.inbox.rawValue : Tag.tracedInbox.rawValue)
            writer.string(note.sender)
            writer.string(note.recipient)
            writer.string(note.channel)
            writer.request(note.id)
            writer.sized(note.body)
            if let trace = note.trace { writer.trace(trace) }
        }
    }

    private static func encode(_ message: Message, into writer: inout ByteWriter) {
        func begin(_ tag: Tag) {
            writer.byte(tag.rawValue)
            writer.counter(message.term)
        }
        switch message.body {
        case .append(let append):
            begin(.append)
            writer.position(append.previous)
            writer.counter(append.commit)
            var entries = append.entries
            if isPlanted(.packsLargeEntriesWrongly) { entries.removeAll { $0.payload.count >= 256 } }
            writer.varint(UInt64(entries.count))
            // Entry indexes are not encoded, because they are consecutive after `previous`.
            for entry in entries {
                writer.counter(entry.term)
                writer.byte(entry.kind.rawValue)
                writer.sized(entry.payload)
            }
        case .appendResponse(let response):
            begin(.appendResponse)
            writer.position(response.previous)
            switch response.outcome {
            case .matched(let index):
                writer.bool(true)
                writer.counter(index)
            case .rejected(let hint, let last):
                writer.bool(false)
                writer.position(hint)
                writer.counter(last)
            }
        case .heartbeat(let heartbeat):
            begin(.heartbeat)
            writer.counter(heartbeat.commit)
            writer.varint(heartbeat.round)
            writer.counter(heartbeat.leaderCommit)
        case .heartbeatResponse(let round):
            begin(.heartbeatResponse)
            writer.varint(round)
        case .voteRequest(let request):
            begin(.voteRequest)
            writer.position(request.last)
            writer.bool(request.isPreVote)
            writer.bool(request.isTransfer)
        case .voteResponse(let response):
            begin(.voteResponse)
            writer.bool(response.granted)
            writer.bool(response.isPreVote)
        case .installSnapshot(let reference):
            begin(.installSnapshot)
            writer.position(reference.position)
            reference.configuration.encode(into: &writer)
        case .timeoutNow:
            begin(.timeoutNow)
        case .readIndexRequest(let token):
            begin(.readIndexRequest)
            writer.varint(token)
        case .readIndexResponse(let token, let index):
            begin(.readIndexResponse)
            writer.varint(token)
            writer.bool(index != nil)
            if let index { writer.counter(index) }
        }
    }

    init(from reader: inout ByteReader, sender: NodeID, recipient: NodeID) throws(ByteReaderError) {
        guard let tag = Tag(rawValue: try reader.byte()) else { throw .malformed }
        switch tag {
        case .forward, .tracedForward:
            let term = try reader.counter(Term.self)
            let count = try reader.count()
            var forward = Forward(term: term, commands: [])
            for _ in 0..<count { forward.commands.append(Array(try reader.sized())) }
            if tag == .tracedForward { forward.traces = try reader.traces(ofCommands: count) }
            self = .forward(forward)
        case .forwardRejected:
            let term = try reader.counter(Term.self)
            guard let reason = ForwardRejection.Reason(rawValue: try reader.byte()) else { throw .malformed }
            let count = try reader.count()
            var requests: [RequestID] = []
            for _ in 0..<count { requests.append(try reader.request()) }
            self = .forwardRejected(ForwardRejection(term: term, reason: reason, requests: requests))
        case .transfer:
            let target = try reader.counter(NodeID.self)
            self = .transfer(to: target == .zero ? nil : target)
        case .quiesce: self = .quiesce
        case .wake: self = .wake
        case .checkHeartbeats:
            var versions: [UInt64] = []
            for _ in 0..<(try reader.varint()) { versions.append(try reader.varint()) }
            self = .checkHeartbeats(versions)
        case .padding:
            let bytes: [UInt8] = [UInt8](try reader.sized())
            guard bytes.allSatisfy({ $0 == 0 }) else { throw .malformed }
            self = .padding(bytes.count)
        case .linkFailures: self = .linkFailures(try reader.byte())
        case .probe: self = .probe([UInt8](try reader.sized()))
        case .checkReport: self = .checkReport([UInt8](try reader.sized()))
        case .digest: self = .digest(try DigestMessage(reading: &reader))
        case .inbox, .tracedInbox:
            self = .inbox(
                InboxMessage(
                    sender: try reader.string(), recipient: try reader.string(), channel: try reader.string(),
                    id: try reader.request(), body: Array(try reader.sized()),
                    trace: tag == .tracedInbox ? try reader.trace() : nil))
        default:
            let term = try reader.counter(Term.self)
            let body = try Self.body(tag, from: &reader)
            self = .consensus(Message(from: sender, to: recipient, term: term, body: body))
        }
    }

    private static func body(_ tag: Tag, from reader: inout ByteReader) throws(ByteReaderError)
        -> Message.Body
    {
        switch tag {
        case .append: return .append(try append(from: &reader))
        case .appendResponse:
            let previous = try reader.position()
            if try reader.bool() {
                return .appendResponse(
                    AppendResponse(previous: previous, outcome: .matched(upTo: try reader.counter())))
            }
            let outcome = AppendResponse.Outcome.rejected(
                hint: try reader.position(), last: try reader.counter())
            return .appendResponse(AppendResponse(previous: previous, outcome: outcome))
        case .heartbeat:
            return .heartbeat(
                Heartbeat(
                    commit: try reader.counter(), round: try reader.varint(),
                    leaderCommit: try reader.counter()))
        case .heartbeatResponse: return .heartbeatResponse(round: try reader.varint())
        case .voteRequest:
            return .voteRequest(
                VoteRequest(
                    last: try reader.position(), isPreVote: try reader.bool(), isTransfer: try reader.bool()))
        case .voteResponse:
            return .voteResponse(VoteResponse(granted: try reader.bool(), isPreVote: try reader.bool()))
        case .installSnapshot:
            return .installSnapshot(
                SnapshotReference(
                    position: try reader.position(), configuration: try Configuration(from: &reader)))
        case .timeoutNow: return .timeoutNow
        case .readIndexRequest: return .readIndexRequest(token: try reader.varint())
        case .readIndexResponse:
            let token = try reader.varint()
            return .readIndexResponse(token: token, index: try reader.bool() ? try reader.counter() : nil)
        case .forward, .forwardRejected, .inbox, .transfer, .tracedForward, .tracedInbox, .digest, .quiesce,
            .wake, .checkHeartbeats, .checkReport, .probe, .padding, .linkFailures:
            throw .malformed
        }
    }

    private static func append(from reader: inout ByteReader) throws(ByteReaderError) -> Append {
        let previous = try reader.position()
        let commit = try reader.counter(LogIndex.self)
        let count = try reader.count()
        // Reject an entry count that would overflow the log index.
        guard previous.index.rawValue < .max - UInt64(count) else { throw .malformed }
        var entries: [Entry] = []
        entries.reserveCapacity(min(count, 4096))
        var index = previous.index
        for _ in 0..<count {
            index = index.next
            let term = try reader.counter(Term.self)
            guard let kind = Entry.Kind(rawValue: try reader.byte()) else { throw .malformed }
            entries.append(Entry(index: index, term: term, kind: kind, payload: Array(try reader.sized())))
        }
        return Append(previous: previous, entries: entries, commit: commit)
    }
}

extension ByteWriter {
    fileprivate mutating func position(_ position: LogPosition) {
        counter(position.index)
        counter(position.term)
    }

    fileprivate mutating func request(_ request: RequestID) {
        fixed(request.high)
        fixed(request.low)
    }

    fileprivate mutating func trace(_ trace: TraceContext) {
        fixed(trace.traceHigh)
        fixed(trace.traceLow)
        fixed(trace.span)
        bool(trace.isSampled)
        string(trace.state)
    }
}

extension ByteReader {
    fileprivate mutating func position() throws(ByteReaderError) -> LogPosition {
        LogPosition(index: try counter(), term: try counter())
    }

    fileprivate mutating func request() throws(ByteReaderError) -> RequestID {
        RequestID(high: try fixed(), low: try fixed())
    }

    fileprivate mutating func trace() throws(ByteReaderError) -> TraceContext {
        guard
            let trace = TraceContext(
                traceHigh: try fixed(), traceLow: try fixed(), span: try fixed(), isSampled: try bool(),
                state: try string())
        else { throw .malformed }
        return trace
    }

    /// Reads the trace contexts of a message that forwards writes. There is at least one context, and each
    /// belongs to a different command.
    fileprivate mutating func traces(ofCommands count: Int) throws(ByteReaderError) -> [Forward.TracedCommand]
    {
        let traceCount = try self.count()
        guard traceCount > 0 else { throw .malformed }
        var traces: [Forward.TracedCommand] = []
        for _ in 0..<traceCount {
            let index = try self.count()
            guard index < count, traces.last.map({ $0.index < index }) ?? true else { throw .malformed }
            traces.append(Forward.TracedCommand(index: index, trace: try trace()))
        }
        return traces
    }
}

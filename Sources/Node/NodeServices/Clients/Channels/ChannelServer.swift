import HTTP
import Primitives
import Reservations
import Transport

/// Turns the frames of the peers' channels into requests, and responses into frames.
final class ChannelServer {
    private static let maxBodyBytes: Int = 65 << 20
    /// Raft messages may exceed the limits of relayed requests by this factor.
    private static let raftAllowance: Int = 4
    private static let maxFields: Int = 100
    /// A peer pings an idle channel at least every 9 s.
    private static let maxSilence: Instant.TimeAmount = .seconds(15)
    private static let receiptInterval: Instant.TimeAmount = .milliseconds(100)

    /// The most relayed requests at a time.
    var maxStreams: Int = 1 << 16
    var events: [Inbound] = []
    private(set) var streams: StreamTable = StreamTable()
    private(set) var bufferedOutput: Int = 0
    private(set) var byConnection: [ConnectionID: ServerChannel] = [:]
    let local: ServerChannel = ServerChannel(
        connection: nil, peer: ConnectionID(slot: .max, generation: 0), info: ConnectionInfo())
    private let clock: LoopClock
    private let buffers: BufferBudget
    private var peers: [UInt64: ConnectionID] = [:]
    private var lastPeer: UInt32 = 0
    private var unflushed: [ServerChannel] = []
    private var responseHead: ByteWriter = ByteWriter()
    private(set) var isGoingAway: Bool = false

    init(clock: LoopClock, buffers: BufferBudget) {
        self.buffers = buffers
        self.clock = clock
    }

    // Channels and their streams retain each other.
    deinit { for channel in byConnection.values + [local] { channel.streams = [:] } }

    var needsTurn: Bool { !events.isEmpty || !unflushed.isEmpty || local.frames.hasOutput }

    // MARK: Channels

    func open(_ connection: ConnectionID, from process: UInt64, _ info: ConnectionInfo) {
        lastPeer &+= 1
        let peer: ConnectionID = peers[process] ?? ConnectionID(slot: .max, generation: lastPeer)
        peers[process] = peer
        byConnection[connection] = ServerChannel(connection: connection, peer: peer, info: info)
    }

    func isConnected(_ peer: ConnectionID) -> Bool { peers.values.contains(peer) }

    /// Ends the streams of a closed connection. Returns their peer if it has no channel left.
    func close(_ connection: ConnectionID) -> ConnectionID? {
        guard let channel = byConnection.removeValue(forKey: connection) else { return nil }
        for (_, stream) in channel.streams.sorted(by: { $0.key < $1.key }) { cancel(stream) }
        _ = channel.frames.takeOutput(at: clock.now)
        count(channel)
        guard !byConnection.values.contains(where: { $0.peer == channel.peer }) else { return nil }
        peers = peers.filter { $0.value != channel.peer }
        return channel.peer
    }

    /// The channels that their peers have given up, although a proxy keeps them open.
    var silentConnections: [ConnectionID] {
        byConnection.filter { $0.value.expectsPings && clock.now - $0.value.heardAt >= Self.maxSilence }.keys
            .sorted { $0.slot < $1.slot }
    }

    /// Asks the peers to relay no further requests.
    func goAway() {
        isGoingAway = true
        for channel in byConnection.values {
            channel.frames.send(.goAway, on: 0)
            touch(channel)
        }
    }

    func touch(_ channel: ServerChannel) {
        count(channel)
        if channel !== local, !exchange(&channel.needsFlush, with: true) { unflushed.append(channel) }
    }

    func flush(to server: inout HTTPServer) {
        while let channel = unflushed.popLast(), let connection = channel.connection {
            channel.needsFlush = false
            if server.outputCount(of: connection) < Multiplexer.batchBytes / 2 {
                server.writeTunnel(connection, takeOutput(of: channel), isLast: false, at: clock.now)
            }
            if channel.frames.hasOutput { server.reportDrain(of: connection) }
        }
    }

    func takeOutput(of channel: ServerChannel) -> [UInt8] {
        var drained: [UInt64] = []
        let bytes: [UInt8] = channel.frames.takeOutput(at: clock.now) { drained.append($0) }
        for number in drained { if let stream = channel.streams[number] { settle(stream) } }
        count(channel)
        return bytes
    }

    private func count(_ channel: ServerChannel) {
        let bytes: Int = channel.frames.bufferedBytes
        bufferedOutput += bytes - exchange(&channel.countedBytes, with: bytes)
        channel.outputMemory.hold(bytes, in: buffers.responses)
    }

    // MARK: Requests

    func receive(_ bytes: [UInt8], on channel: ServerChannel, newSlot: () -> UInt32) throws(ByteReaderError) {
        try channel.frames.receive(bytes) { frame throws(ByteReaderError) in
            // A stream may have ended while its frames were in transit.
            let stream: ChannelStream? = channel.streams[frame.stream]
            switch frame.kind {
            case .template: channel.templates[frame.stream] = try Self.request(in: frame)
            case .head:
                guard stream == nil else { throw .malformed }
                try begin(frame, on: channel, newSlot)
            case .data: if let stream { try append(frame.payload, isLast: frame.isLast, to: stream, newSlot) }
            case .credit:
                var reader: ByteReader = ByteReader(frame.payload)
                if let stream { channel.frames.addCredit(try reader.count(), to: stream.response) }
                touch(channel)
            case .reset, .clientClosed:
                stream?.hasClientClosed = frame.kind == .clientClosed
                if let stream { cancel(stream) }
            case .goAway: throw .malformed
            }
        }
        channel.heardAt = clock.now
        // On a slow link, a ping can wait behind a large request for seconds.
        guard channel.frames.hasPartialFrame, channel.nextReceipt <= clock.now else { return }
        channel.nextReceipt = clock.now + Self.receiptInterval
        channel.frames.send(.data, on: Frame.receiptStream)
        touch(channel)
    }

    private static func request(in frame: Frame) throws(ByteReaderError) -> Request {
        let template: RequestTemplate = try RequestTemplate(decoding: frame)
        guard template.target.hasPrefix("/peer/"), template.headers.count <= maxFields,
            frame.payload.count <= UInt16.max
        else { throw .malformed }
        let fields: [(name: String, value: String)] = template.headers.map { line in
            (
                String(line.prefix { $0 != ":" }),
                String(line.drop { $0 != ":" }.dropFirst().drop { $0 == " " })
            )
        }
        return Request(method: template.isGet ? .get : .post, target: template.target, fields: fields)
    }

    private func begin(_ frame: Frame, on channel: ServerChannel, _ newSlot: () -> UInt32)
        throws(ByteReaderError)
    {
        var (head, body) = try frame.splitHead()
        guard let request = channel.templates[try head.varint()] else { throw .malformed }
        let stream: ChannelStream = ChannelStream(
            on: channel, response: OutgoingStream(number: frame.stream, credit: try head.count()),
            isRelayed: request.hasPathPrefix("/peer/relay"))
        if request.method == .get, request.path.elementsEqual(ChannelUpgrade.pingPath.utf8) {
            channel.expectsPings = true
            return send(Response(status: 204), isLast: true, on: stream)
        }
        stream.partialRequest = request
        channel.streams[frame.stream] = stream
        guard max(streams.count, channel.streams.count) < maxStreams * allowance(of: stream) else {
            return reject(stream, "it serves too many requests of other nodes")
        }
        try append(body, isLast: frame.isLast, to: stream, newSlot)
    }

    private func append(
        _ bytes: ArraySlice<UInt8>, isLast: Bool, to stream: ChannelStream, _ newSlot: () -> UInt32
    )
        throws(ByteReaderError)
    {
        guard var request = stream.partialRequest.take() else { throw .malformed }
        let count: Int = stream.partialBody.count + bytes.count
        guard count <= Self.maxBodyBytes else { throw .malformed }
        guard reserve(count, isComplete: isLast, for: stream) else {
            return reject(stream, "it receives too many large requests at a time")
        }
        stream.partialBody += bytes
        guard isLast else { return stream.partialRequest = request }
        request.body = exchange(&stream.partialBody, with: [])
        request.reservation = stream.memory.token
        stream.state = .waiting
        events.append(.request(streams.insert(stream, newSlot: newSlot), request))
    }

    /// A complete Raft message is never refused. The node's own calls have the reservation of their client.
    private func reserve(_ bytes: Int, isComplete: Bool, for stream: ChannelStream) -> Bool {
        guard stream.channel !== local, stream.isRelayed || !isComplete else {
            stream.memory.release()
            return true
        }
        return stream.memory.resize(to: bytes, in: stream.isRelayed ? buffers.requests : buffers.peerRequests)
    }

    private func allowance(of stream: ChannelStream) -> Int { stream.isRelayed ? 1 : Self.raftAllowance }

    private func reject(_ stream: ChannelStream, _ detail: StaticString) {
        let body: [UInt8] = Array(#"{"detail":"\#(detail)","applied":"no"}"#.utf8)
        send(Response(status: 503, body: body), isLast: true, on: stream)
    }

    // MARK: Responses

    func share(_ stream: ChannelStream, as id: ConnectionID) -> ConnectionHandle {
        let handle: ConnectionHandle =
            stream.handle ?? ConnectionHandle(stream: id, info: stream.channel.info, total: buffers.responses)
        stream.handle = handle
        return handle
    }

    /// Returns false if the stream can't take the command now, or it concerns only sockets.
    func perform(_ command: ConnectionCommand, on stream: ChannelStream) -> Bool {
        switch command {
        case .respond(let response) where stream.isWaiting: send(response, isLast: true, on: stream)
        case .beginStream(let head, let length, _) where stream.isWaiting:
            send(head, length: length, isLast: false, on: stream)
        case .write(let bytes, _) where stream.state == .streaming: write(bytes, isLast: false, on: stream)
        case .endStream(let last) where stream.state == .streaming: write(last, isLast: true, on: stream)
        case .reportDrain:
            stream.reportsDrain = true
            settle(stream)
        case .close: reset(stream)
        default: return false
        }
        return true
    }

    /// Begins a response. `length` is that of the whole body, if it is known.
    private func send(_ response: Response, length: Int? = nil, isLast: Bool, on stream: ChannelStream) {
        let frames: Multiplexer = stream.channel.frames
        responseHead.clear()
        responseHead.varint(UInt64(response.status))
        responseHead.raw(response.fieldLines)
        let isSplit: Bool = isLast && !frames.fits(response.body.count, in: stream.response)
        if let length = isSplit ? response.body.count : length {
            responseHead.raw("Content-Length: \(length)\r\n".utf8)
        }
        stream.hasResponseBegun = true
        stream.memory.release()
        write(head: responseHead.bytes, response.body, isLast: isLast, on: stream)
    }

    private func write(head: [UInt8]? = nil, _ bytes: [UInt8], isLast: Bool, on stream: ChannelStream) {
        stream.state = isLast ? .responded : .streaming
        stream.channel.frames.write(head: head, bytes, isLast: isLast, to: stream.response, at: clock.now)
        touch(stream.channel)
        settle(stream)
    }

    /// Aborts a response. A `.closed` event follows only if `reports` is set.
    private func reset(_ stream: ChannelStream, reports: Bool = false) {
        guard stream.state != .closed else { return }
        stream.channel.frames.send(.reset, on: stream.response.number)
        touch(stream.channel)
        if !reports { stream.state = .responded }
        cancel(stream)
    }

    func dropReaders(stalledFor duration: Instant.TimeAmount) {
        for stream in (byConnection.values + [local]).flatMap(\.streams.values)
        where stream.response.unsentBytes > 0 && clock.now - stream.response.progressAt >= duration {
            reset(stream, reports: true)
        }
    }

    /// Frees the slot of a stream whose `.closed` event has been handled.
    func release(_ stream: ChannelStream) { streams.remove(stream) }

    private func settle(_ stream: ChannelStream) {
        guard stream.response.unsentBytes == 0 else { return }
        stream.handle?.output.update(buffered: 0)
        if exchange(&stream.reportsDrain, with: false), let id = stream.id { events.append(.drained(id)) }
        if stream.state == .responded { cancel(stream) }
    }

    private func cancel(_ stream: ChannelStream) {
        if stream.isWaiting, let id = stream.id { events.append(.closed(id)) } else { streams.remove(stream) }
        stream.state = .closed
        stream.channel.streams[stream.response.number] = nil
        stream.channel.frames.discard(stream.response)
        stream.partialRequest = nil
        stream.partialBody = []
        stream.memory.release()
        count(stream.channel)
    }
}

import Curl
import Platform
import Primitives

/// The end of a channel that sends requests.
final class ClientChannel {
    /// The bytes of a response that may be unacknowledged.
    private static let window: Int = 64 << 10
    private static let minCredit: Int = window / 4
    /// The most bytes that one turn reads, and that it writes.
    private static let bytesPerTurn: Int = 512 << 10

    /// Nil in a node's channel to itself.
    let stream: CurlStream?
    let address: String?
    let frames: Multiplexer = Multiplexer()
    weak var slot: ChannelSlot?
    var awaitsWritability: Bool = false
    private(set) var usedAt: Instant
    private let queue: ReportQueue
    private var calls: [UInt64: PeerCall] = [:]
    private var templates: [UInt64: RequestTemplate] = [:]
    private var head: ByteWriter = ByteWriter()
    private var timedCount: Int = 0
    private var isGoingAway: Bool = false
    /// The frames that are being written. They stay in place, as TLS requires.
    private var sending: ArraySlice<UInt8> = []
    private var writtenBytes: Int = 0
    private var acknowledgedBytes: Int = 0
    private var acknowledgedAt: Instant
    private(set) var liveness: ChannelLiveness
    /// Counts down, because the numbers of calls count up.
    private var nextPing: UInt64 = .max

    init(
        _ stream: CurlStream?, address: String?, queue: ReportQueue, roundTrip: Instant.TimeAmount = .zero,
        at now: Instant
    ) {
        liveness = ChannelLiveness(roundTrip: roundTrip, at: now)
        self.stream = stream
        self.address = address
        self.queue = queue
        usedAt = now
        acknowledgedAt = now
        guard let stream else { return }
        // Nothing can overtake the data that waits in the kernel. The socket stays libcurl's.
        let socket: Descriptor = Descriptor(owning: stream.socket)
        socket.limitUnsent(to: Int32(Multiplexer.batchBytes))
        _ = socket.release()
    }

    var hasCalls: Bool { !calls.isEmpty }
    var hasOutput: Bool { !sending.isEmpty || frames.hasOutput }
    var needsChecks: Bool {
        timedCount > 0 || acknowledgedBytes < writtenBytes || liveness.waitingSince != nil
    }

    // MARK: Calls

    func open(_ call: PeerCall, at now: Instant) {
        // A stopping node needs Raft messages until its end.
        if isGoingAway, call.timeout == nil { return queue.fail(call, "it is shutting down") }
        send(
            call.template, exchange(&call.body, with: []), on: call.request,
            window: call.timeout == nil ? Self.window : Int(Int32.max), at: now)
        liveness.recordCall(at: now)
        call.isSent = true
        call.channel = self
        call.progressAt = now
        calls[call.number] = call
        usedAt = now
        if call.timeout != nil { timedCount += 1 }
        recordEnd(of: call)
    }

    /// A ping is an ordinary request, so that a peer of any release responds to it.
    func pingIfDue(with template: RequestTemplate, _ limits: PeerLimits, at now: Instant) {
        guard liveness.needsPing(hasCalls: hasCalls, limits, at: now) else { return }
        nextPing -= 1
        send(template, [], on: OutgoingStream(number: nextPing), window: Self.window, at: now)
        liveness.recordPing(endingAt: writtenBytes + sending.count + frames.framedBytes, at: now)
    }

    private func send(
        _ template: RequestTemplate, _ body: [UInt8], on request: OutgoingStream, window: Int, at now: Instant
    ) {
        if templates[template.key] !== template {
            templates[template.key] = template
            frames.send(.template, on: template.key, template.encode())
        }
        head.clear()
        head.varint(template.key)
        head.varint(UInt64(window))
        frames.write(head: head.bytes, body, isLast: true, to: request, at: now)
    }

    func acknowledge(_ count: Int, of call: PeerCall) {
        call.credit += count
        guard call.credit >= Self.minCredit else { return }
        var payload: ByteWriter = ByteWriter()
        payload.varint(UInt64(exchange(&call.credit, with: 0)))
        frames.send(.credit, on: call.number, payload.take())
    }

    func reset(_ call: PeerCall, clientClosed: Bool = false) {
        remove(call)
        frames.send(clientClosed ? .clientClosed : .reset, on: call.number)
    }

    /// Fails the calls that carry Raft messages, which keep further heartbeats from being sent.
    func failBatches() {
        for call in calls.values.filter(\.template.isBatch).sorted(by: { $0.number < $1.number }) {
            reset(call)
            queue.fail(call, PeerCall.silenceReason)
        }
    }

    func failCalls(_ reason: String) {
        for call in calls.values.sorted(by: { $0.number < $1.number }) {
            remove(call)
            queue.fail(call, reason)
        }
    }

    private func remove(_ call: PeerCall) {
        calls[call.number] = nil
        call.channel = nil
        frames.discard(call.request)
        if call.timeout != nil { timedCount -= 1 }
    }

    private func recordEnd(of call: PeerCall) {
        guard call.endOffset == nil, call.request.unsentBytes == 0 else { return }
        call.endOffset = writtenBytes + sending.count + frames.framedBytes
    }

    // MARK: Input and output

    func write(at now: Instant) throws {
        guard let stream else { return }
        if acknowledgedBytes == writtenBytes { acknowledgedAt = now }
        let limit: Int = writtenBytes + Self.bytesPerTurn
        while hasOutput, writtenBytes < limit {
            if sending.isEmpty { sending = frames.takeOutput(at: now)[...] }
            guard !sending.isEmpty else { return }
            let count: Int = try sending.withUnsafeBytes { try stream.send($0) }
            guard count > 0 else { return }
            writtenBytes += count
            sending = count == sending.count ? [] : sending.dropFirst(count)
        }
    }

    /// Returns whether input is left that the socket may not report.
    func read(through buffer: UnsafeMutableRawBufferPointer, at now: Instant) throws -> Bool {
        var total: Int = 0
        while let stream, total < Self.bytesPerTurn {
            let count: Int = try stream.receive(into: buffer)
            guard count > 0 else { return false }
            total += count
            try receive(Array(UnsafeRawBufferPointer(rebasing: buffer[..<count])), at: now)
            if count < buffer.count, !stream.isEncrypted { return false }
        }
        return total > 0
    }

    func receive(_ bytes: [UInt8], at now: Instant) throws(ByteReaderError) {
        if !bytes.isEmpty { liveness.recordInput(bytes.count, at: now) }
        try frames.receive(bytes) { frame throws(ByteReaderError) in
            if frame.kind == .goAway { isGoingAway = true }
            if frame.kind == .head || frame.kind == .data && frame.stream == Frame.receiptStream {
                liveness.recordProof(at: now)
            }
            // The call may have been reset meanwhile.
            guard let call = calls[frame.stream] else { return }
            usedAt = now
            var report: CallReport = CallReport(end: frame.isLast ? .success(()) : nil)
            switch frame.kind {
            case .head:
                var (head, body) = try frame.splitHead()
                let status: Int = try head.count()
                guard (200..<600).contains(status) else { throw .malformed }
                report.head = (status, Array(head.rest))
                report.body = Array(body)
            case .data: report.body = Array(frame.payload)
            case .reset: report.end = .failure(.init(reason: "it aborted the response", reached: true))
            case .template, .credit, .clientClosed, .goAway: throw .malformed
            }
            call.progressAt = now
            if report.end != nil { remove(call) }
            queue.reports.append((call, report))
        }
    }

    // MARK: Timeouts

    /// Fails the calls that make no progress. Returns false if the whole connection makes none.
    func checkProgress(_ limits: PeerLimits, at now: Instant) -> Bool {
        guard let stream, needsChecks else { return true }
        let before: Int = acknowledgedBytes
        acknowledgedBytes = max(before, writtenBytes - stream.unacknowledgedBytes)
        let isMoving: Bool = acknowledgedBytes > before
        if isMoving { liveness.recordAcknowledgement(upTo: acknowledgedBytes, at: now) }
        if isMoving || acknowledgedBytes == writtenBytes { acknowledgedAt = now }
        for call in timedCount > 0 ? Array(calls.values) : [] {
            guard let timeout = call.timeout else { continue }
            recordEnd(of: call)
            if isMoving, before < call.endOffset ?? .max {
                call.progressAt = now
            }
            guard now - call.progressAt >= timeout || now - call.startedAt >= limits.sendLimit else {
                continue
            }
            reset(call)
            queue.fail(call, PeerCall.timeoutReason)
        }
        return now - acknowledgedAt < limits.sendTimeout
    }
}

import CCurl

/// Collects a streamed response until the caller takes it, and pauses the transfer if the caller falls
/// behind.
final class StreamSink {
    /// The slots whose sinks have data that has not been taken.
    final class ReadySlots { var slots: [Int] = [] }

    /// How many bytes may be delivered and not yet acknowledged.
    private static let window = 64 << 10
    /// Fits the cursor of the longest key in several fields.
    private static let maxHeadBytes: Int = 256 << 10

    private let slot: Int
    private let ready: ReadySlots
    let tls: TLSHookState?
    private var head: [UInt8] = [], body: [UInt8] = []
    private var hasNewHead = false, isReady = false, isPaused = false
    private var unacknowledged = 0
    /// Whether libcurl has begun to send the request.
    private(set) var hasStarted = false
    /// Whether a response ends when its server's certificate expires or is revoked.
    var rechecksServer: Bool = false

    init(slot: Int, ready: ReadySlots, tls: TLSHookState?, for easy: borrowing EasyHandle) {
        (self.slot, self.ready, self.tls) = (slot, ready, tls)
        let context = UnsafeRawPointer(Unmanaged.passUnretained(self).toOpaque())
        for option in [CURLOPT_HEADERDATA, CURLOPT_WRITEDATA, CURLOPT_PREREQDATA] {
            easy.set(option, context)
        }
        easy.set(CURLOPT_HEADERFUNCTION) { data, size, count, context in
            StreamSink.from(context)?.appendHead(UnsafeRawBufferPointer(start: data, count: size * count))
                ?? 0
        }
        easy.set(CURLOPT_WRITEFUNCTION) { data, size, count, context in
            StreamSink.from(context)?.appendBody(UnsafeRawBufferPointer(start: data, count: size * count))
                ?? 0
        }
        easy.setPrerequest { context, _, _, _, _ in
            StreamSink.from(context)?.mayStart() == true ? parley_curl_go_on() : parley_curl_abort()
        }
        easy.set(CURLOPT_BUFFERSIZE, 16 << 10)
        easy.enableKeepalive()
    }

    private static func from(_ context: UnsafeMutableRawPointer?) -> StreamSink? {
        context.map { Unmanaged<StreamSink>.fromOpaque($0).takeUnretainedValue() }
    }

    func reset() {
        (head, body, unacknowledged) = ([], [], 0)
        (hasNewHead, isReady, isPaused, hasStarted) = (false, false, false, false)
    }

    /// Returns what has arrived since the last call; nil if nothing has.
    func take() -> (head: [UInt8]?, body: [UInt8])? {
        guard isReady else { return nil }
        defer { (head, body, hasNewHead, isReady) = ([], [], false, false) }
        return (hasNewHead ? head : nil, body)
    }

    /// Returns whether the transfer must be resumed.
    func acknowledge(_ count: Int) -> Bool {
        unacknowledged -= count
        guard isPaused, unacknowledged < Self.window else { return false }
        isPaused = false
        return true
    }

    /// libcurl repeats a request if a reused connection closes without a response. The server may have
    /// executed it, so only the first attempt is allowed.
    private func mayStart() -> Bool {
        guard !hasStarted, tls?.acceptsServer() ?? true else { return false }
        hasStarted = true
        return true
    }

    private func appendHead(_ line: UnsafeRawBufferPointer) -> Int {
        guard head.count + line.count <= Self.maxHeadBytes else { return 0 }
        head += line
        if line.count <= 2 {
            hasNewHead = true
            markReady()
        }
        return line.count
    }

    private func appendBody(_ bytes: UnsafeRawBufferPointer) -> Int {
        if rechecksServer, tls?.acceptsServer() == false { return 0 }
        guard unacknowledged < Self.window else {
            isPaused = true
            return Int(CURL_WRITEFUNC_PAUSE)
        }
        body += bytes
        unacknowledged += bytes.count
        markReady()
        return bytes.count
    }

    private func markReady() {
        if !isReady { ready.slots.append(slot) }
        isReady = true
    }
}

package import Admission
package import Primitives
import Store

/// The transport of one call: a gRPC stream, or a request to the JSON gateway.
package protocol CallChannel: AnyObject {
    var unsentBytes: Int { get }
    func send(_ message: [UInt8])
    /// Sends a message of about `bytes`, and encodes it on the thread of the connection.
    func send(bytes: Int, encode: @escaping @Sendable () -> [UInt8])
    /// Ends the call after the messages sent so far.
    func finish(_ error: EtcdError?)
    /// Ends the call, and limits its caller's concurrent calls of the same method.
    func shed(_ error: EtcdError)
    /// Stops or resumes the client's requests by flow control.
    func setReceiving(_ isReceiving: Bool)
}

extension CallChannel {
    package func send(bytes _: Int, encode: @escaping @Sendable () -> [UInt8]) { send(encode()) }
    package func setReceiving(_: Bool) {}
    package func shed(_ error: EtcdError) { finish(error) }
}

/// One call of an etcd method, from its first request message to its status.
package final class EtcdCall: Ticket {
    private enum DeferredMessage {
        case encoded([UInt8])
        case events(EventMessage)
    }

    /// A stream gets no further events while this much is unsent.
    private static let maxUnsentBytes = 64 << 10
    /// A stream's client is paused while its unhandled requests take this much memory.
    private static let maxQueuedBytes: Int = 64 << 10
    private static let requestOverheadBytes: Int = 48

    package let method: EtcdMethod
    package let encoding: MessageEncoding
    package let channel: any CallChannel
    package var token: [UInt8]?
    /// Whether the client wants an error while there is no leader.
    package var requiresLeader = false
    package var socketWait: Instant.TimeAmount = .zero
    package var occupiesConnection: Bool = false
    package private(set) var messageCount: Int = 0
    package private(set) var receivedBytes: Int = 0
    private(set) var hasSent: Bool = false
    package private(set) var isFinished = false
    /// Called once, with the call's status.
    package var onFinish: ((EtcdCall, EtcdError?) -> Void)?
    /// Called for a denial that the call's status does not show, such as that of one watch on a stream.
    package var onDenial: ((EtcdCall, EtcdError) -> Void)?

    /// The unread requests of a stream.
    private var requests = FIFO<[UInt8]>()
    private var queuedBytes = 0
    /// The unread request of a unary call, if another thread has decoded it.
    private(set) var decoded: DecodedRequest?
    /// The request of a unary call.
    private(set) var request: [UInt8] = []
    private var hasUnreadRequest: Bool = false
    /// The messages that wait until the client has read the earlier ones.
    private var deferred: FIFO<DeferredMessage> = FIFO()
    /// Whether the message before those is being encoded.
    private var isEncoding: Bool = false
    /// The size of those that are encoded already.
    private var deferredBytes: Int = 0
    private(set) var isHalfClosed = false
    /// Called when a request has arrived, or the client has sent its last.
    var onInput: (() -> Void)?
    /// Releases what the call holds in its service. The argument is whether the client cancelled the call.
    var cleanUp: ((Bool) -> Void)?

    package init(
        _ method: EtcdMethod, _ encoding: MessageEncoding, from client: ClientInfo,
        on channel: any CallChannel
    ) {
        self.method = method
        self.encoding = encoding
        self.channel = channel
        super.init(client: client)
        // These calls have no token, and would take their connection out of its user's account.
        if method.isPublic { metering = .unmetered }
    }

    package override var operationName: String { "etcd \(method.rawValue)" }
    package override var firstKey: [UInt8]? { method.route.service == .kv ? super.firstKey : nil }

    // MARK: Input from the transport

    package func receive(_ message: [UInt8], decoded: DecodedRequest? = nil) {
        guard !isFinished else { return }
        if let decoded { self.decoded = decoded }
        queuedBytes += message.count + Self.requestOverheadBytes
        receivedBytes += message.count
        charge(bytes: message.count)
        if method.streamsRequests {
            requests.append(message)
        } else if messageCount == 0 {
            request = message
            hasUnreadRequest = true
        }
        messageCount += 1
        onInput?()
        if method.streamsRequests, queuedBytes > Self.maxQueuedBytes { channel.setReceiving(false) }
    }

    package func halfClose() {
        isHalfClosed = true
        onInput?()
    }

    /// Ends the call because its client is gone.
    package func cancel() { end(EtcdError(.canceled, "context canceled"), isCancelled: true) }

    /// Ends the call at its deadline, because the client's cancellation may never arrive.
    func expire() {
        let error: EtcdError = EtcdError(.deadlineExceeded, "context deadline exceeded")
        if !isFinished { channel.finish(error) }
        end(error, isCancelled: true)
    }

    // MARK: Services

    func nextRequest() throws(EtcdError) -> MessageReader? {
        if exchange(&hasUnreadRequest, with: false) { return try MessageReader(request, encoding) }
        guard let message = requests.next() else { return nil }
        queuedBytes -= message.count + Self.requestOverheadBytes
        if queuedBytes <= Self.maxQueuedBytes / 2 { channel.setReceiving(true) }
        return try MessageReader(message, encoding)
    }

    /// Replaces ``nextRequest()`` unless it returns nil.
    func takeDecodedRequest() -> KVRequest? {
        guard let decoded = decoded.take(), exchange(&hasUnreadRequest, with: false) else { return nil }
        return decoded.request
    }

    var unreadRequest: [UInt8]? { hasUnreadRequest ? request : nil }

    var unsentBytes: Int { channel.unsentBytes + deferredBytes }
    var hasCapacity: Bool { !hasDeferred && channel.unsentBytes < Self.maxUnsentBytes }
    var hasDeferred: Bool { (isEncoding || !deferred.isEmpty) && !isFinished }
    var canSendDeferred: Bool { hasDeferred && !isEncoding && channel.unsentBytes < Self.maxUnsentBytes }

    /// Queues events for ``beginEncoding()``. Later messages wait behind them.
    func sendLater(_ events: EventMessage) { deferred.append(.events(events)) }

    /// Sends the waiting messages, up to one that the caller must encode.
    func beginEncoding() -> EventMessage? {
        while canSendDeferred, let next = deferred.next() {
            switch next {
            case .encoded(let message):
                deferredBytes -= message.count
                transmit(message)
            case .events(let events):
                isEncoding = true
                return events
            }
        }
        return nil
    }

    func finishEncoding(_ message: [UInt8]) {
        isEncoding = false
        transmit(message)
    }

    func send(_ message: [UInt8]) {
        guard hasDeferred else { return transmit(message) }
        deferredBytes += message.count
        deferred.append(.encoded(message))
    }

    /// Sends a message of about `bytes`. Unless its exact size is needed, the connection's thread encodes it.
    func send(bytes: Int, encode: @escaping @Sendable () -> [UInt8]) {
        guard !hasLimits, !hasDeferred else { return send(encode()) }
        guard !isFinished else { return }
        hasSent = true
        channel.send(bytes: bytes, encode: encode)
    }

    private func transmit(_ message: [UInt8]) {
        guard !isFinished else { return }
        hasSent = true
        charge(bytes: message.count)
        channel.send(message)
    }

    func send(capacity: Int = 0, _ fields: (inout MessageWriter) -> Void) {
        send(MessageWriter.encode(encoding, capacity: capacity, fields))
    }

    var isGRPCWatch: Bool { method == .watch && encoding == .protobuf }

    package func refuse(_ refusal: Refusal) {
        if case .denied(.denied(_, _, _, let name)) = refusal, !isMutating, !name.isEmpty {
            auditDetails.setNames([name])
        }
        let error: EtcdError = EtcdError(refusal)
        // A transaction or a deletion may release a lock, which only admission can tell.
        if isExcess, !isFinished, method == .put || method == .range {
            channel.shed(error)
            return end(error, isCancelled: false)
        }
        let isTemporary: Bool = error == .tooManyRequests || error == .noLeader && !requiresLeader
        if !isFinished { channel.finish(isGRPCWatch && isTemporary ? error.retryable : error) }
        end(error, isCancelled: false)
    }

    package func finish(_ error: EtcdError? = nil) {
        if !isFinished { channel.finish(error) }
        end(error, isCancelled: false)
    }

    private func end(_ error: EtcdError?, isCancelled: Bool) {
        guard !isFinished else { return }
        (isFinished, onInput) = (true, nil)
        cleanUp.take()?(isCancelled)
        closeAccount()
        onFinish.take()?(self, error)
        onDenial = nil
    }
}

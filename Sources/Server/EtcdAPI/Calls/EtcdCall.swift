package import Admission
import Primitives
import Store

/// The transport of one call: a gRPC stream, or a request to the JSON gateway.
package protocol CallChannel: AnyObject {
    var unsentBytes: Int { get }
    func send(_ message: [UInt8])
    /// Ends the call after the messages sent so far.
    func finish(_ error: EtcdError?)
}

/// One call of an etcd method, from its first request message to its status.
package final class EtcdCall: Ticket {
    /// A stream gets no further events while this much is unsent.
    private static let maxUnsentBytes = 64 << 10
    /// The limits on a stream's requests that wait to be handled.
    private static let maxQueuedRequests = 10_000, maxQueuedBytes = 4 << 20

    package let method: EtcdMethod
    package let encoding: MessageEncoding
    package let channel: any CallChannel
    package var token: [UInt8]?
    /// Whether the client wants an error while there is no leader.
    package var requiresLeader = false
    package private(set) var messageCount = 0, receivedBytes = 0, sentBytes = 0
    package private(set) var isFinished = false
    /// Called once, with the call's status.
    package var onFinish: ((EtcdCall, EtcdError?) -> Void)?
    /// Called for a denial that the call's status does not show, such as that of one watch on a stream.
    package var onDenial: ((EtcdCall, EtcdError) -> Void)?

    private var requests = FIFO<[UInt8]>()
    private var queuedBytes = 0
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

    // MARK: Input from the transport

    package func receive(_ message: [UInt8]) {
        guard !isFinished else { return }
        (queuedBytes, receivedBytes) = (queuedBytes + message.count, receivedBytes + message.count)
        guard requests.count < Self.maxQueuedRequests, queuedBytes <= Self.maxQueuedBytes else {
            return finish(.tooManyRequests)
        }
        charge(bytes: message.count)
        requests.append(message)
        messageCount += 1
        onInput?()
    }

    package func halfClose() {
        isHalfClosed = true
        onInput?()
    }

    /// Ends the call because its client is gone.
    package func cancel() { end(EtcdError(.canceled, "context canceled"), isCancelled: true) }

    // MARK: Services

    func nextRequest() throws(EtcdError) -> MessageReader? {
        guard let message = requests.next() else { return nil }
        queuedBytes -= message.count
        return try MessageReader(message, encoding)
    }

    var unreadRequest: [UInt8]? {
        var copy: FIFO<[UInt8]> = requests
        return copy.next()
    }

    var hasCapacity: Bool { channel.unsentBytes < Self.maxUnsentBytes }

    func send(_ message: [UInt8]) {
        guard !isFinished else { return }
        sentBytes += message.count
        charge(bytes: message.count)
        channel.send(message)
    }

    func send(capacity: Int = 0, _ fields: (inout MessageWriter) -> Void) {
        send(MessageWriter.encode(encoding, capacity: capacity, fields))
    }

    package func refuse(_ refusal: Refusal) {
        if case .denied(.denied(_, _, _, let name)) = refusal, !isMutating, !name.isEmpty {
            auditDetails.setNames([name])
        }
        finish(EtcdError(refusal))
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
    }
}

import Admission

/// Sends watch events within their client's share of the memory. Large ones are encoded in the read pool.
final class EventSender {
    private let scheduler: CallScheduler
    /// The calls that have deferred messages.
    private var waiting: [ObjectIdentifier: EtcdCall] = [:]
    /// The last small message of this step, and its bytes once it has been repeated.
    private var last: EventMessage?
    private var lastEncoding: MessageEncoding = .protobuf
    private var lastBytes: [UInt8]?

    init(_ scheduler: CallScheduler) { self.scheduler = scheduler }

    var hasWork: Bool {
        !waiting.isEmpty && waiting.values.contains { $0.canSendDeferred || !$0.hasDeferred }
    }

    func send(_ message: EventMessage, on call: EtcdCall) {
        guard message.bytes > ResponseMemory.smallBytes else { return sendSmall(message, on: call) }
        guard message.bytes <= CallExecutor.maxInlineBytes, !call.hasDeferred,
            scheduler.hasMemory(for: call, bytes: CallExecutor.memory(of: message.bytes, for: call))
        else {
            waiting[ObjectIdentifier(call)] = call
            return call.sendLater(message)
        }
        sendNow(message, on: call)
        track(call)
    }

    /// Call it after each step of the hub.
    func sendDeferred() {
        last = nil
        guard !waiting.isEmpty else { return }
        for (key, call) in waiting {
            if let message = call.beginEncoding() { encode(message, for: call) }
            if !call.hasDeferred { waiting[key] = nil }
        }
    }

    /// The instances of an application have equal watches, which are served in a row and share an encoding.
    private func sendSmall(_ message: EventMessage, on call: EtcdCall) {
        guard call.encoding == lastEncoding, last?.isIdentical(to: message) == true else {
            last = message
            lastEncoding = call.encoding
            lastBytes = nil
            return sendNow(message, on: call)
        }
        if lastBytes == nil { lastBytes = message.encode(call.encoding) }
        if let lastBytes { call.send(lastBytes) }
    }

    private func sendNow(_ message: EventMessage, on call: EtcdCall) {
        call.send(bytes: message.bytes) { [encoding = call.encoding] in message.encode(encoding) }
    }

    private func encode(_ message: EventMessage, for call: EtcdCall) {
        let encoding: MessageEncoding = call.encoding
        var work: PoolWork<[UInt8]> = PoolWork(
            responseBytes: CallExecutor.memory(of: message.bytes, for: call)
        ) { { message.encode(encoding) } }
        // Watchers of the same keys share the events of a large revision.
        work.retainedBytes = 0
        scheduler.offload(call, work) { [self] bytes in
            call.finishEncoding(bytes)
            track(call)
        }
    }

    private func track(_ call: EtcdCall) {
        scheduler.trackResponse(of: call) { [channel = call.channel] in channel.unsentBytes }
    }
}

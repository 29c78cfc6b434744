import Admission

/// Sends watch events within their client's share of the memory. Large ones are encoded in the read pool.
final class EventSender {
    private let scheduler: CallScheduler
    /// The calls that have deferred messages.
    private var waiting: [ObjectIdentifier: EtcdCall] = [:]

    init(_ scheduler: CallScheduler) { self.scheduler = scheduler }

    var hasWork: Bool { waiting.values.contains { $0.canSendDeferred || !$0.hasDeferred } }

    func send(_ message: EventMessage, on call: EtcdCall) {
        guard message.bytes > ResponseMemory.smallBytes else { return sendNow(message, on: call) }
        guard message.bytes <= CallExecutor.maxInlineBytes, !call.hasDeferred,
            scheduler.hasMemory(for: call, bytes: CallExecutor.memory(of: message.bytes, for: call))
        else {
            waiting[ObjectIdentifier(call)] = call
            return call.sendLater(message)
        }
        sendNow(message, on: call)
        track(call)
    }

    func sendDeferred() {
        for (key, call) in waiting {
            if let message = call.beginEncoding() { encode(message, for: call) }
            if !call.hasDeferred { waiting[key] = nil }
        }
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

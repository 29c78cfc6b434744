import HTTP
import Platform
import Transport

/// An HTTP/2 stream, as the event loop uses it. For details, see `GRPCStream`.
protocol ServerStream: AnyObject {
    var unsentBytes: Int { get }
    var context: AnyObject? { get set }
    func sendHead(status: Int, fields: [(name: [UInt8], value: [UInt8])])
    func send(_ message: [UInt8])
    /// Sends a message of about `bytes`, which the stream's thread encodes.
    func send(bytes: Int, encode: @escaping @Sendable () -> [UInt8])
    /// Sends the head and the body of a plain response, which the stream's thread renders.
    func render(_ response: PendingResponse)
    func setReceiving(_ isReceiving: Bool)
    func finish(_ status: GRPCStatus)
}

extension ServerStream {
    func sendHead(of response: Response) {
        var fields: [(name: [UInt8], value: [UInt8])] = response.lowercaseFields
        fields.append((Array("content-length".utf8), Array(String(response.body.count).utf8)))
        sendHead(status: response.status, fields: fields)
    }
}

extension GRPCStream: ServerStream {
    func send(bytes _: Int, encode: @escaping @Sendable () -> [UInt8]) { send(encode()) }

    func render(_ pending: PendingResponse) {
        let response: Response = pending.render()
        sendHead(of: response)
        send(response.body)
    }
}

/// The event loop's view of the streams that one ``StreamWorker`` has.
final class RemoteStreams {
    final class Stream: ServerStream {
        var context: AnyObject?
        /// Nil once the stream is finished or closed.
        fileprivate var owner: RemoteStreams?
        private var isReceiving: Bool = true
        private let id: StreamID
        private let output: UnsentBytes

        fileprivate init(_ id: StreamID, _ output: UnsentBytes, _ owner: RemoteStreams) {
            self.output = output
            self.id = id
            self.owner = owner
        }

        var unsentBytes: Int { output.count }

        func sendHead(status: Int, fields: [(name: [UInt8], value: [UInt8])]) {
            owner?.send(.sendHead(id, status: status, fields: fields))
        }

        func send(_ message: [UInt8]) { queue(.send(id, message), bytes: message.count) }

        func send(bytes: Int, encode: @escaping @Sendable () -> [UInt8]) {
            queue(.encode(id, bytes: bytes, encode), bytes: bytes)
        }

        func render(_ response: PendingResponse) { queue(.render(id, response), bytes: response.bodyBytes) }

        private func queue(_ command: StreamCommand, bytes: Int) {
            guard let owner else { return }
            output.enqueue(bytes, by: owner.wakeup)
            owner.send(command)
        }

        func setReceiving(_ isReceiving: Bool) {
            if isReceiving != self.isReceiving { owner?.send(.setReceiving(id, isReceiving)) }
            self.isReceiving = isReceiving
        }

        func finish(_ status: GRPCStatus) {
            owner.take()?.send(.finish(id, status))
            context = nil
        }
    }

    private let wakeup: Wakeup
    private var commands: [StreamCommand] = []
    /// By slot. The worker reports a stream's close before it reuses the slot.
    private var streams: [Stream?] = []

    init(wakeup: Wakeup) { self.wakeup = wakeup }

    var hasCommands: Bool { !commands.isEmpty }

    subscript(id: StreamID) -> Stream? { streams[Int(id.slot)] }

    func send(_ command: StreamCommand) { commands.append(command) }
    func takeCommands() -> StreamBatch<StreamCommand> { StreamBatch(messages: commands.takeBatch()) }

    func open(_ id: StreamID, _ output: UnsentBytes) -> Stream {
        while streams.count <= id.slot { streams.append(nil) }
        let stream: Stream = Stream(id, output, self)
        streams[Int(id.slot)] = stream
        return stream
    }

    /// Forgets a stream, and returns its context unless it was finished.
    func close(_ id: StreamID) -> AnyObject? { streams[Int(id.slot)].take().flatMap(close) }

    /// Forgets all streams, and returns the contexts of those that were not finished.
    func closeAll() -> [AnyObject] { streams.indices.compactMap { streams[$0].take().flatMap(close) } }

    private func close(_ stream: Stream) -> AnyObject? {
        stream.owner = nil
        return stream.context.take()
    }
}

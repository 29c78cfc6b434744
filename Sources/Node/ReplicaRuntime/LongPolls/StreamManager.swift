package import API
import Admission
package import HTTP
package import NodeServices
package import Primitives
import Watches

/// Starts response streams, and sends each stream the new data from its `StreamSource`.
package final class StreamManager: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let transport: any ClientTransport
    let streams: Streams
    private let buffers: ResponseBuffers
    private let responder: Responder
    private let rateLimits: RequestAccounts
    let lockStates = LockStateCache()
    let topicChunks: TopicChunkCache = TopicChunkCache()

    init(
        environment: NodeEnvironment, streams: Streams, buffers: ResponseBuffers, responder: Responder,
        rateLimits: RequestAccounts
    ) {
        self.environment = environment
        transport = responder.transport
        self.streams = streams
        self.buffers = buffers
        self.responder = responder
        self.rateLimits = rateLimits
    }

    var deadline: Instant { streams.deadline }

    func requestClosed(_ handle: RequestHandle) { streams.remove(handle) }

    /// Starts a stream. Its first lines are sent at the end of the event loop iteration.
    package func begin(
        _ source: any StreamSource, _ head: consuming HTTP.Response, limit: Int?, wait: Instant.TimeAmount?,
        _ traits: RequestTraits, on handle: RequestHandle
    ) {
        if let problem = source.refusal {
            return responder.reject(handle, problem.code, traits, detail: problem.detail)
        }
        guard sendHead(handle, head, traits, isFull: streams.isFull) else { return }
        let format: WatchFormat = traits.flags.contains(.events) ? .events : .lines
        streams.add(handle, source, format: format, limit: limit, wait: wait, at: now)
    }

    /// Sends a stream's response head. Returns false if no body follows, because the client was rejected, has
    /// disconnected, or sent a HEAD request.
    func sendHead(
        _ handle: RequestHandle, _ head: consuming HTTP.Response, _ traits: RequestTraits, isFull: Bool
    ) -> Bool {
        let isStopping = environment.endsLongRequests
        if isStopping || isFull {
            responder.reject(handle, isStopping ? .shuttingDown : .tooManyWatchers, traits)
            return false
        }
        if traits.flags.contains(.isHead) {
            responder.send(handle, head)
            return false
        }
        guard rateLimits.mayBegin(.watch, on: handle, traits) else { return false }
        responder.recordResponse(on: handle, head)
        responder.addHeaders(to: &head, for: handle)
        guard transport.beginStream(handle, head) else { return false }
        transport.expectLife(of: handle, within: .seconds(120))
        return true
    }

    /// Sends new data to the streams that are due.
    func sendDue() {
        guard streams.deadline <= now else { return }
        lockStates.beginTurn()
        defer { topicChunks.clear() }
        for handle in streams.takeDue(at: now) {
            let step = streams.step(
                handle,
                isWritable: transport.outputCount(of: handle) <= streams.pauseThreshold(of: handle)
                    && buffers.mayBuffer(0, on: handle),
                isStopping: environment.endsLongRequests, at: now)
            guard let step else { continue }
            if !step.lines.isEmpty, !transport.write(handle, step.lines) {
                streams.remove(handle)
                transport.endStream(
                    handle, responder.api.lastLine(Problem(.slowConsumer), step.format, context: nil))
                continue
            }
            step.source.didSend()
            if step.isOver { transport.endStream(handle, step.trailer) }
        }
    }
}

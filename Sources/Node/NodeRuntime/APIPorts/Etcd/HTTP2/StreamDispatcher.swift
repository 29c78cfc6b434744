import Admission
import EtcdAPI
import HTTP
import Primitives
import Transport

/// Turns the HTTP/2 streams of any thread into calls on the event loop.
struct StreamDispatcher<Delegate: EtcdTransportDelegate>: HTTP2Consumer {
    let gateway: EtcdGateway
    let delegate: Delegate
    let now: Instant

    func handle(_ report: StreamReport, of streams: RemoteStreams) {
        switch report {
        case .opened(let id, let head, let origin, let output):
            open(streams.open(id, output), head, from: origin)
        case .request(let id, let request, let decoded, let origin, let output):
            serve(request, decoded, streams.open(id, output), from: origin)
        case .message(let id, let message, let decoded):
            if let context = streams[id]?.context { receive(message, decoded, context: context) }
        case .halfClosed(let id): if let context = streams[id]?.context { halfClose(context: context) }
        case .closed(let id): if let context = streams.close(id) { cancel(context: context) }
        }
    }

    func open(_ stream: GRPCStream, _ head: CallHead, on session: HTTP2Sessions.Session) {
        open(stream, head, from: session.origin)
    }

    func serve(_ request: Request?, _ stream: GRPCStream, on session: HTTP2Sessions.Session) {
        serve(request, nil, stream, from: session.origin)
    }

    func receive(_ message: [UInt8], context: AnyObject) { receive(message, nil, context: context) }

    private func receive(_ message: [UInt8], _ decoded: DecodedRequest?, context: AnyObject) {
        guard let call = context as? EtcdCall, call.method.streamsRequests || call.messageCount == 0
        else { return }
        call.receive(message, decoded: decoded)
        if !call.method.streamsRequests { delegate.begin(call) }
    }

    func halfClose(context: AnyObject) {
        guard let call = context as? EtcdCall else { return }
        call.halfClose()
        if !call.method.streamsRequests, call.messageCount == 0 { delegate.begin(call) }
    }

    func cancel(context: AnyObject) { (context as? EtcdCall)?.cancel() }

    private func open(_ stream: any ServerStream, _ head: CallHead, from origin: StreamOrigin) {
        let call: EtcdCall = EtcdCall(
            head.method, .protobuf, from: origin.client, on: GRPCChannel(stream, on: origin.connection))
        call.token = head.token
        call.requiresLeader = head.requiresLeader
        call.deadline = head.deadline
        call.socketWait = head.socketWait
        call.earlierRejections = head.earlierRejections
        stream.context = call
        if head.method.streamsRequests { delegate.begin(call) }
    }

    private func serve(
        _ request: Request?, _ decoded: DecodedRequest?, _ stream: any ServerStream, from origin: StreamOrigin
    ) {
        let exchange: HTTP2Exchange = HTTP2Exchange(
            stream: stream, connection: origin.connection, client: origin.client,
            omitsBody: request?.method == .head)
        guard let request else { return exchange.respond(EtcdGateway.text(501, "Not Implemented")) }
        gateway.serve(request, decoded, on: exchange, at: now, delegate)
    }
}

import ConsulAPI
import HTTP
import NodeServices
import Transport

/// The connection of one call.
final class ConsulConnection: ConsulChannel {
    let id: ConnectionID
    private unowned let listener: ConsulListener

    init(_ id: ConnectionID, _ listener: ConsulListener) {
        self.id = id
        self.listener = listener
    }

    var rendersElsewhere: Bool { listener.socket.server.isOnIOThread(id) }

    func beginLongPoll() { listener.socket.server.beginLongPoll(on: id) }
    func finish(_ call: ConsulCall, _ response: Response?) { listener.finish(call, response, on: self) }

    func finish(_ call: ConsulCall, bytes: Int, render: @escaping @Sendable () -> Response) {
        listener.finish(call, pending: PendingResponse(bodyBytes: bytes, render: render), on: self)
    }
}

extension ConsulCall {
    var connection: ConsulConnection? { channel as? ConsulConnection }
}

/// A request that the connection's I/O thread has parsed.
final class ParsedConsulRequest: ParsedRequest {
    let request: ConsulRequest

    init(_ request: Request, datacenter: String) {
        self.request = ConsulRequest(request, datacenter: datacenter, parsesBody: true)
    }
}

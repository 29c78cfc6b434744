import Admission
import EtcdAPI
import HTTP
import NodeServices
import ReplicaRuntime
import Reservations
import Transport

/// One plain HTTP request to an etcd port, in either version of the protocol.
protocol GatewayExchange {
    var connection: ConnectionID { get }
    var client: ClientInfo { get }
    var unsentBytes: Int { get }
    /// Has the call cancelled if its client goes away.
    func attach(_ call: EtcdCall, _ channel: GatewayChannel)
    func respond(_ response: Response)
    func respond(_ response: PendingResponse)
    func beginStream(_ head: Response) -> Bool
    /// Returns false if the bytes do not fit now. The channel is then asked to write its backlog later.
    func write(_ bytes: [UInt8]) -> Bool
    /// Has the connection's thread render a chunk of about `bytes`. Returns false if the caller must.
    func write(bytes: Int, render: @escaping @Sendable () -> [UInt8]) -> Bool
    /// The memory for the bytes that did not fit; nil if all do.
    var backlogPool: BufferPool? { get }
    func endStream(_ last: [UInt8])
}

struct HTTP1Exchange: GatewayExchange {
    /// A probe's response may arrive after the port has closed.
    private weak var transport: EtcdTransport?
    let connection: ConnectionID
    let client: ClientInfo

    init(transport: EtcdTransport, connection: ConnectionID) {
        self.transport = transport
        self.connection = connection
        client = ClientInfo(transport.socket.server.connectionInfo(of: connection))
    }

    var unsentBytes: Int { transport?.socket.unsentBytes(on: connection) ?? 0 }

    func attach(_ call: EtcdCall, _ channel: GatewayChannel) {
        transport?.attach(call, channel, to: connection)
    }
    func respond(_ response: Response) { transport?.respond(response, on: connection) }
    func respond(_ response: PendingResponse) { transport?.respond(response, on: connection) }
    func beginStream(_ head: Response) -> Bool { transport?.beginStream(head, on: connection) == true }
    func write(_ bytes: [UInt8]) -> Bool { transport?.write(bytes, on: connection) == true }
    func write(bytes: Int, render: @escaping @Sendable () -> [UInt8]) -> Bool {
        transport?.socket.server.write(connection, bytes: bytes, render: render) == true
    }
    var backlogPool: BufferPool? { transport?.socket.server.buffers.responses }
    func endStream(_ last: [UInt8]) { transport?.endStream(last, on: connection) }
}

struct HTTP2Exchange: GatewayExchange {
    let stream: any ServerStream
    let connection: ConnectionID
    let client: ClientInfo
    let omitsBody: Bool

    var unsentBytes: Int { stream.unsentBytes }

    func attach(_ call: EtcdCall, _: GatewayChannel) { stream.context = call }

    func respond(_ response: Response) {
        stream.sendHead(of: response)
        endStream(omitsBody ? [] : response.body)
    }

    func respond(_ response: PendingResponse) {
        stream.render(response)
        stream.finish(GRPCStatus())
    }

    func beginStream(_ head: Response) -> Bool {
        stream.sendHead(status: head.status, fields: head.lowercaseFields)
        return true
    }

    func write(_ bytes: [UInt8]) -> Bool {
        stream.send(bytes)
        return true
    }

    func write(bytes: Int, render: @escaping @Sendable () -> [UInt8]) -> Bool {
        stream.send(bytes: bytes, encode: render)
        return true
    }

    var backlogPool: BufferPool? { nil }

    func endStream(_ last: [UInt8]) {
        stream.send(last)
        stream.finish(GRPCStatus())
    }
}

extension Request {
    /// Fails if the method is unknown.
    init?(_ plain: PlainRequest) {
        func value(of name: String) -> ArraySlice<UInt8>? {
            plain.fields.first { $0.name.elementsEqual(name.utf8) }?.value
        }
        let name: String = String(decoding: value(of: ":method") ?? [], as: UTF8.self)
        guard let method = HTTP.Method.allCases.first(where: { $0.name.description == name }) else {
            return nil
        }
        let target: ArraySlice<UInt8> = value(of: ":path") ?? []
        let path: [UInt8] = Array(target.prefix { $0 != UInt8(ascii: "?") })
        var fields: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)] = plain.fields
        if let authority = value(of: ":authority") { fields.append((ArraySlice("host".utf8), authority)) }
        self.init(
            method: method, path: path, query: Array(target.dropFirst(path.count + 1)), fields: fields,
            body: plain.body)
    }
}

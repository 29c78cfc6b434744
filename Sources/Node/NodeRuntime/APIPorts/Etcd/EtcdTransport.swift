import API
import Admission
import EtcdAPI
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Reservations
import Transport

/// What an ``EtcdTransport`` passes its calls and other requests to.
protocol EtcdTransportDelegate: AnyObject {
    /// Whether a new gRPC connection is useful. If not, it is closed, so that the client picks another node.
    var acceptsConnections: Bool { get }
    func begin(_ call: EtcdCall)
    /// Serves a request that is no call, such as `/health`. Returns false if the path is unknown.
    func serve(_ request: Request, from client: ClientInfo, respond: @escaping (Response) -> Void) -> Bool
}

/// Turns the connections of an etcd port into calls, over gRPC and over the JSON gateway.
final class EtcdTransport {
    let socket: APISocket
    private let clock: LoopClock
    private let options: EtcdOptions
    private let gateway: EtcdGateway
    private let budget: GRPCBudget
    /// The HTTP/2 connections on the event loop's thread.
    private let sessions: HTTP2Sessions
    /// The streams of each I/O thread.
    private var remoteStreams: [RemoteStreams] = []
    private var acceptsCalls: Bool = false
    private var inbound: [Inbound] = []
    private var gatewayCalls: [ConnectionID: (call: EtcdCall, channel: GatewayChannel)] = [:]
    /// The gateway streams that wait for their connection's buffer to drain.
    private var blocked: Set<ConnectionID> = []

    init(_ configuration: NodeConfiguration, socket: APISocket, gateway: EtcdGateway, clock: LoopClock) {
        self.socket = socket
        self.clock = clock
        self.gateway = gateway
        options = configuration.etcdOptions
        budget = GRPCBudget(
            maxMessageBytes: options.maxMessageBytes, maxBodyBytes: options.maxBodyBytes,
            maxStreams: configuration.memory.maxStreams, buffers: socket.server.buffers)
        sessions = HTTP2Sessions(budget: budget)
    }

    private var now: Instant { clock.now }

    func distributeConnections(over pool: IOThreadPool, on poller: borrowing Poller) throws(SystemError) {
        let decoder: KVRequestDecoder = KVRequestDecoder(maxOperations: options.maxTransactionOperations)
        try socket.server.distributeConnections(
            over: pool, on: poller, parse: { decoder.decode(gateway: $0) },
            makeTunnelHandler: { [budget, total = socket.server.buffers.responses] in
                StreamWorker(budget: budget, decoder: decoder, responses: total)
            })
        guard let wakeup = socket.server.wakeup else { return }
        remoteStreams = (0..<pool.count).map { _ in RemoteStreams(wakeup: wakeup) }
    }

    // MARK: Event loop

    var deadline: Instant {
        guard inbound.isEmpty, !remoteStreams.contains(where: \.hasCommands) else { return .zero }
        return min(socket.server.deadline, sessions.deadline)
    }

    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        sessions.wantsInput
            ? socket.handle(event, at: now, on: poller, into: &inbound) : socket.server.owns(event.token)
    }

    func dispatch(to delegate: some EtcdTransportDelegate, on poller: borrowing Poller) {
        let now: Instant = self.now
        socket.server.decrypt(into: &inbound)
        if socket.server.deadline <= now { socket.server.expire(at: now, on: poller, into: &inbound) }
        setAcceptsCalls(delegate.acceptsConnections)
        guard socket.server.hasTunnelInput || !inbound.isEmpty || sessions.deadline <= now else { return }
        let dispatcher: StreamDispatcher = StreamDispatcher(gateway: gateway, delegate: delegate, now: now)
        sessions.receive(from: &socket.server, at: now)
        sessions.deliverEvents(to: dispatcher, at: now)
        for (thread, value) in socket.server.takeTunnelReports() {
            for report in (value as? StreamBatch<StreamReport>)?.messages ?? [] {
                dispatcher.handle(report, of: remoteStreams[thread])
            }
        }
        var index = 0
        // A response may append the next pipelined request.
        while index < inbound.count {
            let event = inbound[index]
            index += 1
            switch event {
            case .request(let id, let request):
                gateway.serve(
                    request, socket.server.takeParsedRequest(on: id) as? DecodedRequest,
                    on: HTTP1Exchange(transport: self, connection: id), at: now, delegate)
            case .closed(let id):
                forget(id)
                sessions.connectionClosed(id)
                sessions.deliverEvents(to: dispatcher, at: now)
                socket.continueResponse(on: id, at: now, into: &inbound)
            case .drained(let id):
                socket.continueResponse(on: id, at: now, into: &inbound)
                sessions.connectionDrained(id)
                if blocked.remove(id) != nil { gatewayCalls[id]?.channel.writeBacklog() }
            }
        }
        if index > 0 { inbound.removeAll(keepingCapacity: true) }
    }

    func flush(on poller: borrowing Poller) {
        if sessions.hasOutput { sessions.flush(to: &socket.server, at: now) }
        for (thread, streams) in remoteStreams.enumerated() where streams.hasCommands {
            socket.server.sendToTunnelHandler(streams.takeCommands(), on: thread)
        }
        socket.flush(at: now, on: poller, into: &inbound)
    }

    func dropStalledReaders() {
        socket.server.dropReaders(stalledFor: ResponseMemory.stallTimeout, at: now, into: &inbound)
        control(.resetStalledReaders)
    }

    func resetStalledStreams() { control(.resetStalledStreams) }

    /// Asks the gRPC clients to send their next calls elsewhere.
    func beginShutdown() {
        setAcceptsCalls(false)
        control(.beginShutdown)
    }

    /// Closes the connections that carry calls, and cancels those.
    func closeAll(_ delegate: some EtcdTransportDelegate) {
        let dispatcher: StreamDispatcher = StreamDispatcher(gateway: gateway, delegate: delegate, now: now)
        control(.closeAll)
        sessions.deliverEvents(to: dispatcher, at: now)
        for context in remoteStreams.flatMap({ $0.closeAll() }) { dispatcher.cancel(context: context) }
        for id in Array(gatewayCalls.keys) {
            socket.server.close(id)
            forget(id)
        }
    }

    private func setAcceptsCalls(_ accepts: Bool) {
        if exchange(&acceptsCalls, with: accepts) != accepts { control(.acceptCalls(accepts)) }
    }

    private func control(_ control: HTTP2Sessions.Control) {
        sessions.perform(control, on: &socket.server, at: now)
        for streams in remoteStreams { streams.send(.control(control)) }
    }

    private func forget(_ id: ConnectionID) {
        blocked.remove(id)
        guard let (call, channel) = gatewayCalls.removeValue(forKey: id) else { return }
        call.cancel()
        channel.discardBacklog()
    }

    // MARK: HTTP/1.1

    func attach(_ call: EtcdCall, _ channel: GatewayChannel, to id: ConnectionID) {
        gatewayCalls[id] = (call, channel)
        if [.lock, .campaign, .observe, .watch].contains(call.method) { socket.server.beginLongPoll(on: id) }
    }

    func respond(_ response: Response, on id: ConnectionID) {
        gatewayCalls[id] = nil
        socket.respond(to: id, response, at: now, into: &inbound)
    }

    func respond(_ response: PendingResponse, on id: ConnectionID) {
        gatewayCalls[id] = nil
        socket.server.respond(to: id, response, at: now, into: &inbound)
    }

    func beginStream(_ head: Response, on id: ConnectionID) -> Bool {
        socket.server.enableKeepalive(on: id, timeout: .seconds(120))
        socket.server.limitUnsent(id, to: HTTPServer.largeOutputInKernel)
        return socket.server.beginStream(id, head, at: now)
    }

    func write(_ line: [UInt8], on id: ConnectionID) -> Bool {
        if socket.server.write(id, line, at: now) { return true }
        blocked.insert(id)
        socket.server.reportDrain(of: id)
        return false
    }

    func endStream(_ last: [UInt8], on id: ConnectionID) {
        gatewayCalls[id] = nil
        socket.server.endStream(id, last, at: now, into: &inbound)
    }
}

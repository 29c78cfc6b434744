import API
import Admission
import EtcdAPI
import GRPC
import HTTP
import HTTPServer
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime

/// What an ``EtcdTransport`` passes its calls and other requests to.
protocol EtcdTransportDelegate: AnyObject {
    /// Whether a new gRPC connection is useful. If not, it is closed, so that the client picks another node.
    var acceptsConnections: Bool { get }
    func begin(_ call: EtcdCall)
    /// Serves a request that is no call, such as `/health`. Returns false if the path is unknown.
    func serve(_ request: Request, from client: ClientInfo, respond: @escaping (Response) -> Void) -> Bool
}

/// Turns the connections of an etcd port into calls, over gRPC and over the JSON gateway.
final class EtcdTransport: EnvironmentAccess {
    private final class Session {
        let id: ConnectionID, client: ClientInfo, grpc: GRPCConnection
        var isActive = false
        /// Whether the port takes no calls, and the client may yet be a probe. Nothing is sent meanwhile,
        /// because a gRPC client would consider the connection ready.
        var isUndecided: Bool = false

        init(_ id: ConnectionID, _ client: ClientInfo, _ grpc: GRPCConnection) {
            (self.id, self.client, self.grpc) = (id, client, grpc)
        }
    }

    /// A session's frames wait while the socket's buffer has this much.
    private static let maxBufferedFrames = 128 << 10
    private static let keptHeaders: [StaticString] = ["token", "authorization", "hasleader", "grpc-timeout"]
    private static let leaderHeader: Int = 2
    private static let timeoutHeader: Int = 3
    /// The HTTP/2 frames that one turn parses. Small calls take about 50 ns per byte.
    private static let inputBytesPerTurn: Int = 128 << 10
    private static let undecidedTimeout: Instant.TimeAmount = .milliseconds(200)

    let environment: NodeEnvironment
    let socket: APISocket
    private let gateway: EtcdGateway
    private let budget: GRPCBudget
    private var inbound: [Inbound] = []
    private var sessions: [ConnectionID: Session] = [:]
    /// The sessions that may have output or events.
    private var active: [Session] = []
    private var undecided: ArraySlice<(connection: ConnectionID, deadline: Instant)> = []
    private var gatewayCalls: [ConnectionID: (call: EtcdCall, channel: GatewayChannel)] = [:]
    /// The gateway streams that wait for their connection's buffer to drain.
    private var blocked: Set<ConnectionID> = []
    /// The bytes that were read, but not parsed yet. No socket is read until they are.
    private var unparsed: ArraySlice<(connection: ConnectionID, bytes: [UInt8])> = []
    private var frames: [UInt8] = []

    init(environment: NodeEnvironment, socket: APISocket, api: HTTPAPI) {
        self.environment = environment
        self.socket = socket
        gateway = EtcdGateway(api: api)
        let options: EtcdOptions = environment.configuration.etcdOptions
        budget = GRPCBudget(
            maxMessageBytes: options.maxMessageBytes, maxBodyBytes: options.maxBodyBytes,
            maxPartialBytes: environment.memoryBudget.share(of: 64 << 20))
    }

    var unsentBytes: Int {
        blocked.reduce(budget.unsentBytes + socket.unsentBytes) {
            $0 + (gatewayCalls[$1]?.channel.backlogBytes ?? 0)
        }
    }

    // MARK: Event loop

    var deadline: Instant {
        guard inbound.isEmpty, active.isEmpty, unparsed.isEmpty else { return .zero }
        return min(socket.server.deadline, undecided.first?.deadline ?? .never)
    }

    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        guard socket.server.owns(event.token) else { return false }
        if unparsed.isEmpty { socket.server.handle(event, at: now, on: poller, into: &inbound) }
        return true
    }

    func dispatch(to delegate: some EtcdTransportDelegate, on poller: borrowing Poller) {
        socket.server.decrypt(into: &inbound)
        if socket.server.deadline <= now { socket.server.expire(at: now, on: poller, into: &inbound) }
        if unparsed.isEmpty { unparsed = socket.server.takeTunnelInput()[...] }
        var budget: Int = Self.inputBytesPerTurn
        while budget > 0, let (id, bytes) = unparsed.popFirst() {
            budget -= bytes.count
            guard socket.server.isOpen(id) else { continue }
            let session: Session = sessions[id] ?? openSession(id, acceptsCalls: delegate.acceptsConnections)
            session.grpc.receive(bytes)
            let events: [GRPCConnection.Event] = session.grpc.takeEvents()
            guard admit(session, events) else { continue }
            for event in events { handle(event, of: session, delegate) }
        }
        closeUndecidedSessions()
        var index = 0
        // A response may append the next pipelined request.
        while index < inbound.count {
            let event = inbound[index]
            index += 1
            switch event {
            case .request(let id, let request):
                gateway.serve(request, on: HTTP1Exchange(transport: self, connection: id), at: now, delegate)
            case .closed(let id):
                forget(id)
                socket.continueResponse(on: id, at: now, into: &inbound)
            case .drained(let id):
                socket.continueResponse(on: id, at: now, into: &inbound)
                if let session = sessions[id] { activate(session) }
                if blocked.remove(id) != nil { gatewayCalls[id]?.channel.writeBacklog() }
            }
        }
        inbound.removeAll(keepingCapacity: true)
    }

    func flush(on poller: borrowing Poller) {
        while let session = active.popLast() {
            let room = Self.maxBufferedFrames - socket.server.outputCount(of: session.id)
            let hasMore = session.grpc.takeOutput(into: &frames, limit: room)
            let hasEnded = session.grpc.hasEnded
            socket.server.writeTunnel(session.id, frames, isLast: hasEnded, at: now)
            frames.removeAll(keepingCapacity: true)
            session.isActive = false
            if hasMore { socket.server.reportDrain(of: session.id) }
            if hasEnded { forget(session.id) } else { cancelCalls(of: session) }
        }
        socket.server.flush(at: now, on: poller, into: &inbound)
    }

    func dropStalledReaders() {
        socket.server.dropReaders(stalledFor: ResponseMemory.stallTimeout, at: now, into: &inbound)
        for session in sessions.values {
            session.grpc.resetReaders(stalledFor: ResponseMemory.stallTimeout, at: now)
        }
    }

    func resetStalledStreams() {
        for session in sessions.values { session.grpc.resetStalledStreams(at: now) }
    }

    /// Asks the gRPC clients to send their next calls elsewhere.
    func beginShutdown() { for session in sessions.values { session.grpc.beginShutdown() } }

    func closeAll() {
        for id in Array(sessions.keys) + gatewayCalls.keys { close(id) }
    }

    private func close(_ id: ConnectionID) {
        socket.server.close(id)
        forget(id)
    }

    private func forget(_ id: ConnectionID) {
        blocked.remove(id)
        gatewayCalls.removeValue(forKey: id)?.call.cancel()
        guard let session = sessions.removeValue(forKey: id) else { return }
        session.grpc.close()
        cancelCalls(of: session)
    }

    // MARK: HTTP/2

    private func openSession(_ id: ConnectionID, acceptsCalls: Bool) -> Session {
        let grpc = GRPCConnection(budget: budget, keptHeaders: Self.keptHeaders)
        let session = Session(id, ClientInfo(socket.server.connectionInfo(of: id)), grpc)
        grpc.onActivity = { [unowned self, unowned session] in activate(session) }
        sessions[id] = session
        session.isUndecided = !acceptsCalls
        if !acceptsCalls { undecided.append((id, now + Self.undecidedTimeout)) }
        socket.server.enableKeepalive(on: id, timeout: .seconds(120))
        return session
    }

    /// Returns whether a session's events are served. An undecided one gets only its plain requests answered.
    private func admit(_ session: Session, _ events: [GRPCConnection.Event]) -> Bool {
        guard session.isUndecided, let first = events.first else { return true }
        guard case .request = first else {
            close(session.id)
            return false
        }
        session.isUndecided = false
        session.grpc.beginShutdown()
        return true
    }

    private func closeUndecidedSessions() {
        while let (id, deadline) = undecided.first, deadline <= now {
            undecided.removeFirst()
            if sessions[id]?.isUndecided == true { close(id) }
        }
    }

    private func activate(_ session: Session) {
        guard !session.isActive, !session.isUndecided else { return }
        active.append(session)
        session.isActive = true
    }

    private func cancelCalls(of session: Session) {
        for case .cancelled(let call as EtcdCall) in session.grpc.takeEvents() { call.cancel() }
    }

    private func handle(
        _ event: GRPCConnection.Event, of session: Session, _ delegate: some EtcdTransportDelegate
    ) {
        switch event {
        case .opened(let stream):
            guard stream.isOpen else { return }
            guard let method = EtcdMethod.at(grpcPath: stream.path) else {
                return stream.finish(
                    GRPCStatus(
                        code: 12, message: "unknown method \(String(decoding: stream.path, as: UTF8.self))"))
            }
            let call = EtcdCall(
                method, .protobuf, from: session.client, on: GRPCChannel(stream, on: session.id))
            for (index, value) in stream.metadata {
                switch index {
                case Self.leaderHeader: call.requiresLeader = value.elementsEqual("true".utf8)
                case Self.timeoutHeader: call.setTimeout(value, at: now)
                default: call.token = value
                }
            }
            (stream.context, stream.expectsMessage) = (call, !method.streamsRequests)
            if method.streamsRequests { delegate.begin(call) }
        case .message(let stream, let message):
            guard let call = stream.context as? EtcdCall,
                call.method.streamsRequests || call.messageCount == 0
            else { return }
            stream.expectsMessage = false
            call.receive(message)
            if !call.method.streamsRequests { delegate.begin(call) }
        case .halfClosed(let stream):
            guard let call = stream.context as? EtcdCall else { return }
            call.halfClose()
            if !call.method.streamsRequests, call.messageCount == 0 { delegate.begin(call) }
        case .request(let stream, let plain):
            guard stream.isOpen else { return }
            let request: Request? = Request(plain)
            let exchange: HTTP2Exchange = HTTP2Exchange(
                stream: stream, connection: session.id, client: session.client,
                omitsBody: request?.method == .head)
            guard let request else { return exchange.respond(EtcdGateway.text(501, "Not Implemented")) }
            gateway.serve(request, on: exchange, at: now, delegate)
        case .cancelled(let context): (context as? EtcdCall)?.cancel()
        }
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

    func beginStream(_ head: Response, on id: ConnectionID) -> Bool {
        socket.server.enableKeepalive(on: id, timeout: .seconds(120))
        socket.server.limitUnsent(id, to: ResponseBuffers.largeOutputInKernel)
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

import Admission
import EtcdAPI
import HTTP
import Primitives
import ReplicaRuntime
import Transport

/// The headers with which a gRPC call begins.
struct CallHead: Sendable {
    let method: EtcdMethod
    var token: [UInt8]?
    var requiresLeader: Bool = false
    var deadline: Instant = .never
    var socketWait: Instant.TimeAmount = .zero
    var earlierRejections: Int = 0
}

/// The client of an HTTP/2 connection, and the connection's ID in the port's server.
struct StreamOrigin: Sendable {
    let connection: ConnectionID
    let client: ClientInfo
}

/// Receives the calls and requests of ``HTTP2Sessions``. A new stream must get a context, or be finished.
protocol HTTP2Consumer {
    func open(_ stream: GRPCStream, _ head: CallHead, on session: HTTP2Sessions.Session)
    func serve(_ request: Request?, _ stream: GRPCStream, on session: HTTP2Sessions.Session)
    func receive(_ message: [UInt8], context: AnyObject)
    func halfClose(context: AnyObject)
    func cancel(context: AnyObject)
}

/// The HTTP/2 connections that an etcd port has on one thread.
final class HTTP2Sessions {
    /// An instruction for the sessions of all threads.
    enum Control: Sendable {
        /// Whether a new connection is useful. If not, it is closed, so that the client picks another node.
        case acceptCalls(Bool)
        /// Asks the clients to send their next calls elsewhere.
        case beginShutdown
        case resetStalledStreams
        case resetStalledReaders
        case closeAll
    }

    final class Session {
        let id: ConnectionID
        let origin: StreamOrigin
        fileprivate let grpc: GRPCConnection
        fileprivate var isActive: Bool = false
        /// When the input that was parsed last arrived in the socket.
        fileprivate var arrivedAt: Instant = .zero
        /// Whether the port takes no calls, and the client may yet be a probe. Nothing is sent meanwhile,
        /// because a gRPC client would consider the connection ready.
        fileprivate var isUndecided: Bool = false

        fileprivate init(_ id: ConnectionID, _ origin: StreamOrigin, _ grpc: GRPCConnection) {
            self.id = id
            self.origin = origin
            self.grpc = grpc
        }
    }

    /// A session's frames wait while the socket's buffer has this much.
    private static let maxBufferedFrames: Int = 128 << 10
    private static let keptHeaders: [StaticString] = ["token", "authorization", "hasleader", "grpc-timeout"]
    private static let callerHeaders: Int = 2
    private static let leaderHeader: Int = 2
    private static let timeoutHeader: Int = 3
    /// The frames that one turn parses. Small calls take about 50 ns per byte.
    private static let inputBytesPerTurn: Int = 128 << 10
    private static let undecidedTimeout: Instant.TimeAmount = .milliseconds(200)
    private static let keepaliveTimeout: Instant.TimeAmount = .seconds(120)

    /// Called when a session's output may have become less.
    var onProgress: ((ConnectionID) -> Void)?
    private let budget: GRPCBudget
    private var acceptsCalls: Bool = false
    private var sessions: [ConnectionID: Session] = [:]
    /// The sessions that may have output or events.
    private var active: [Session] = []
    private var undecided: ArraySlice<(connection: ConnectionID, deadline: Instant)> = []
    /// The bytes that were read, but not parsed yet.
    private var unparsed: ArraySlice<TunnelInput> = []
    private var events: [(session: Session, events: [GRPCConnection.Event])] = []
    private var frames: [UInt8] = []

    init(budget: GRPCBudget) { self.budget = budget }

    var deadline: Instant {
        active.isEmpty && unparsed.isEmpty && events.isEmpty ? undecided.first?.deadline ?? .never : .zero
    }

    var hasOutput: Bool { !active.isEmpty }

    /// No socket may be read while this is false.
    var wantsInput: Bool { unparsed.isEmpty }

    func perform(_ control: Control, on server: inout HTTPServer, at now: Instant) {
        switch control {
        case .acceptCalls(let accepts): acceptsCalls = accepts
        case .beginShutdown: for session in sessions.values { session.grpc.beginShutdown() }
        case .resetStalledStreams:
            for session in sessions.values { session.grpc.resetStalledStreams(at: now) }
        case .resetStalledReaders:
            for session in sessions.values {
                session.grpc.resetReaders(stalledFor: ResponseMemory.stallTimeout, at: now)
            }
        case .closeAll: for session in Array(sessions.values) { finish(session, on: &server, at: now) }
        }
    }

    // MARK: Connections

    /// Parses a bounded part of the server's input.
    func receive(from server: inout HTTPServer, at now: Instant) {
        if unparsed.isEmpty { unparsed = server.takeTunnelInput()[...] }
        var remaining: Int = Self.inputBytesPerTurn
        while remaining > 0, let (id, bytes, arrivedAt) = unparsed.popFirst() {
            remaining -= bytes.count
            guard server.isOpen(id) else { continue }
            let session: Session = sessions[id] ?? openSession(id, on: &server, at: now)
            session.arrivedAt = min(arrivedAt, now)
            session.grpc.receive(bytes, at: now)
            let received: [GRPCConnection.Event] = session.grpc.takeEvents()
            if admit(session, received) { events.append((session, received)) } else { close(id, on: &server) }
        }
        while let (id, deadline) = undecided.first, deadline <= now {
            undecided.removeFirst()
            if sessions[id]?.isUndecided == true { close(id, on: &server) }
        }
    }

    func flush(to server: inout HTTPServer, at now: Instant) {
        while let session = active.popLast() {
            let room: Int = Self.maxBufferedFrames - server.outputCount(of: session.id)
            let hasMore: Bool = session.grpc.takeOutput(into: &frames, limit: room)
            let hasEnded: Bool = session.grpc.hasEnded
            server.writeTunnel(session.id, frames, isLast: hasEnded, at: now)
            frames.removeAll(keepingCapacity: true)
            session.isActive = false
            if hasMore { server.reportDrain(of: session.id) }
            if hasEnded { connectionClosed(session.id) } else { collectEvents(of: session) }
        }
    }

    func connectionDrained(_ id: ConnectionID) { if let session = sessions[id] { activate(session) } }

    func connectionClosed(_ id: ConnectionID) {
        guard let session = sessions.removeValue(forKey: id) else { return }
        session.grpc.close()
        collectEvents(of: session)
    }

    private func close(_ id: ConnectionID, on server: inout HTTPServer) {
        server.close(id)
        connectionClosed(id)
    }

    /// Closes a connection after the responses and statuses that are ready.
    private func finish(_ session: Session, on server: inout HTTPServer, at now: Instant) {
        guard !session.isUndecided else { return close(session.id, on: &server) }
        session.grpc.beginShutdown()
        _ = session.grpc.takeOutput(into: &frames, limit: Self.maxBufferedFrames)
        server.writeTunnel(session.id, frames, isLast: true, at: now)
        frames.removeAll(keepingCapacity: true)
        connectionClosed(session.id)
    }

    private func openSession(_ id: ConnectionID, on server: inout HTTPServer, at now: Instant) -> Session {
        let grpc: GRPCConnection = GRPCConnection(
            budget: budget, keptHeaders: Self.keptHeaders, callerHeaders: Self.callerHeaders,
            owner: server.connectionInfo(of: id).address.hashValue)
        let origin: StreamOrigin = StreamOrigin(
            connection: server.originalID(of: id) ?? id, client: ClientInfo(server.connectionInfo(of: id)))
        let session: Session = Session(id, origin, grpc)
        grpc.onActivity = { [unowned self, unowned session] in activate(session) }
        sessions[id] = session
        session.isUndecided = !acceptsCalls
        if !acceptsCalls { undecided.append((id, now + Self.undecidedTimeout)) }
        server.enableKeepalive(on: id, timeout: Self.keepaliveTimeout)
        return session
    }

    /// Returns whether a session's events are served. An undecided one gets only its plain requests answered.
    private func admit(_ session: Session, _ events: [GRPCConnection.Event]) -> Bool {
        guard session.isUndecided, let first = events.first else { return true }
        guard case .request = first else { return false }
        session.isUndecided = false
        session.grpc.beginShutdown()
        return true
    }

    private func activate(_ session: Session) {
        guard !session.isActive, !session.isUndecided else { return }
        active.append(session)
        session.isActive = true
    }

    private func collectEvents(of session: Session) {
        onProgress?(session.id)
        let collected: [GRPCConnection.Event] = session.grpc.takeEvents()
        if !collected.isEmpty { events.append((session, collected)) }
    }

    // MARK: Streams

    /// Passes on what the clients have done. It is a step of its own, because consumers may use the server.
    func deliverEvents(to consumer: some HTTP2Consumer, at now: Instant) {
        guard !events.isEmpty else { return }
        var batches: [(session: Session, events: [GRPCConnection.Event])] = exchange(&events, with: [])
        defer {
            batches.removeAll(keepingCapacity: true)
            if events.isEmpty { events = batches }
        }
        for (session, batch) in batches {
            for event in batch {
                switch event {
                case .opened(let stream):
                    guard stream.isOpen, let head = begin(stream, on: session, at: now) else { continue }
                    consumer.open(stream, head, on: session)
                case .message(let stream, let message):
                    stream.expectsMessage = false
                    if let context = stream.context { consumer.receive(message, context: context) }
                case .halfClosed(let stream):
                    if let context = stream.context { consumer.halfClose(context: context) }
                case .request(let stream, let plain):
                    guard stream.isOpen else { continue }
                    var request: Request? = Request(plain)
                    request?.socketWait = now - session.arrivedAt
                    consumer.serve(request, stream, on: session)
                case .cancelled(let context): consumer.cancel(context: context)
                }
            }
        }
    }

    /// Reads a new call's headers, or finishes the call if its method is unknown.
    private func begin(_ stream: GRPCStream, on session: Session, at now: Instant) -> CallHead? {
        guard let method = EtcdMethod.at(grpcPath: stream.path) else {
            let path: String = String(decoding: stream.path, as: UTF8.self)
            stream.finish(GRPCStatus(code: 12, message: "unknown method \(path)"))
            return nil
        }
        var head: CallHead = CallHead(method: method)
        head.socketWait = now - session.arrivedAt
        head.earlierRejections = stream.earlierRejections
        for (index, value) in stream.metadata {
            switch index {
            case Self.leaderHeader: head.requiresLeader = value.elementsEqual("true".utf8)
            case Self.timeoutHeader: head.deadline = Instant(grpcTimeout: value, after: session.arrivedAt)
            default: head.token = value
            }
        }
        stream.expectsMessage = !method.streamsRequests
        return head
    }
}

extension Instant {
    /// Creates the deadline that a `grpc-timeout` header sets.
    init(grpcTimeout header: [UInt8], after now: Instant) {
        self = TimeAmount(grpcTimeout: header).map { now + $0 } ?? .never
    }
}

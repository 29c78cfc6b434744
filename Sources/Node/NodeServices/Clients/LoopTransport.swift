package import API
package import Admission
import HTTP
package import Platform
package import Primitives
package import Reservations
package import Transport

/// A request that the main event loop passes to another one.
package struct SharedRequest: Sendable {
    let handle: RequestHandle
    let connection: ConnectionHandle
    /// See ``ClientTransport/connection(of:)``.
    let peer: ConnectionID
    let origin: RelayOrigin?
}

/// What a ``LoopTransport`` leaves to the main event loop.
package enum MainLoopCall: Sendable {
    /// For a peer's channel or connection, which that loop owns.
    case command(ConnectionHandle, ConnectionCommand)
    case prioritize(ConnectionID)
    case dropReaders(stalledFor: Instant.TimeAmount)
    indirect case audit(AuditRecord)
}

/// The ``ClientTransport`` of an event loop other than the main one. It sends each command straight to the
/// thread that owns the connection.
package final class LoopTransport {
    package let clock: LoopClock = LoopClock()
    package let buffers: BufferBudget
    let node: PublishedProcessView
    private let limits: Limits
    private let heartbeats: RelayHeartbeats
    private let writer: ConnectionWriter
    private let wakeup: Wakeup
    // The arrays are indexed by slot.
    private var requests: [SharedRequest?] = []
    /// The generation of the request whose response is not complete.
    private var unfinished: [UInt32?] = []
    private var holders: TicketHolders = TicketHolders()
    package var mainLoopCalls: [MainLoopCall] = []

    /// `wakeup` is signalled when a client has read a part of its backlog.
    package init(for http: HTTPTransport, node: PublishedProcessView, wakeup: Wakeup) {
        self.node = node
        self.wakeup = wakeup
        buffers = http.buffers
        limits = http.limits
        heartbeats = http.heartbeats
        writer = http.makeWriter(waking: wakeup)
    }

    /// Takes over a request.
    package func begin(_ request: SharedRequest) {
        let slot: Int = Int(request.handle.slot)
        while requests.count <= slot {
            requests.append(nil)
            unfinished.append(nil)
        }
        holders.release(request.handle.slot)
        requests[slot] = request
        unfinished[slot] = request.handle.generation
    }

    /// Stops serving a request, without ending its response.
    package func release(_ handle: RequestHandle) {
        guard isUnfinished(handle) else { return }
        unfinished[Int(handle.slot)] = nil
        holders.release(handle.slot)
    }

    /// Frees what is known about a closed request, unless it may still become a hold.
    package func forget(_ handle: RequestHandle) {
        if let request = self[handle], request.origin?.hold == nil { requests[Int(handle.slot)] = nil }
    }

    /// Sends the I/O threads their commands.
    package func flush() { writer.flush() }

    private subscript(handle: RequestHandle) -> SharedRequest? {
        guard handle.slot < requests.count, let request = requests[Int(handle.slot)] else { return nil }
        return request.handle == handle ? request : nil
    }

    private func isUnfinished(_ handle: RequestHandle) -> Bool {
        handle.slot < unfinished.count && unfinished[Int(handle.slot)] == handle.generation
    }

    private func openConnection(of handle: RequestHandle) -> ConnectionHandle? {
        isUnfinished(handle) ? requests[Int(handle.slot)]?.connection : nil
    }
}

extension LoopTransport: ClientTransport {
    @discardableResult
    package func send(_ command: consuming ConnectionCommand, to handle: RequestHandle) -> Bool {
        guard
            let connection = command.outlastsResponse ? self[handle]?.connection : openConnection(of: handle)
        else { return false }
        if command.endsResponse { release(handle) }
        guard connection.thread == nil else { return writer.send(command, to: connection) }
        guard connection.accept(command, from: wakeup) else { return false }
        mainLoopCalls.append(.command(connection, command))
        return true
    }

    package func fits(_ bytes: Int, on handle: RequestHandle) -> Bool {
        limits.allowsOutput(bytes, after: outputCount(of: handle))
    }

    package func isWaiting(_ handle: RequestHandle) -> Bool {
        openConnection(of: handle)?.state.awaitsResponse ?? false
    }

    package func isStreaming(_ handle: RequestHandle) -> Bool {
        openConnection(of: handle)?.state.isStreaming ?? false
    }

    package func connectionInfo(of handle: RequestHandle) -> ConnectionInfo {
        self[handle].map { $0.origin?.client ?? $0.connection.info } ?? ConnectionInfo()
    }

    package func connection(of handle: RequestHandle) -> ConnectionID? { self[handle]?.peer }
    package func origin(of handle: RequestHandle) -> RelayOrigin? { self[handle]?.origin }
    package func outputCount(of handle: RequestHandle) -> Int { self[handle]?.connection.output.count ?? 0 }

    /// If the socket has just been closed, its number may be another's. That is harmless, because the query
    /// changes nothing, and the close is about to be reported.
    package func silence(of handle: RequestHandle) -> Instant.TimeAmount {
        guard isWaiting(handle), let request = self[handle] else { return .zero }
        return max(
            request.connection.socket.map(Descriptor.silence(of:)) ?? .zero,
            heartbeats.silence(of: request.origin, at: clock.now))
    }

    package func hasClientEnded(_ handle: RequestHandle) -> Bool {
        guard let request = self[handle], request.origin == nil else { return false }
        return request.connection.socket.map(Descriptor.hasPeerEnded) ?? false
    }

    package var counters: HTTPServer.Counters { node.copy.server }
    package var openConnections: Int { node.copy.openConnections }
    package var maxConnections: Int { node.copy.maxConnections }

    package func prioritize(_ connection: ConnectionID) { mainLoopCalls.append(.prioritize(connection)) }

    package func dropReaders(stalledFor duration: Instant.TimeAmount) {
        mainLoopCalls.append(.dropReaders(stalledFor: duration))
    }
}

extension LoopTransport: ConnectionAccounting {
    package func assignConnection(of handle: RequestHandle, to account: Int) -> Bool {
        self[handle].map { $0.connection.account?.assign(to: account) ?? true } ?? false
    }

    package func closeAccount(of ticket: Ticket, after handle: RequestHandle) {
        if isWaiting(handle) { holders.insert(ticket, in: handle.slot) } else { ticket.closeAccount() }
    }
}

extension LoopTransport: AuditSink {
    package func record(_ record: consuming AuditRecord) { mainLoopCalls.append(.audit(record)) }
}

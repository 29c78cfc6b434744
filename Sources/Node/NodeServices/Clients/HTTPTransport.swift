package import API
package import Admission
package import HTTP
package import HTTPServer
package import Platform
package import Primitives

/// Owns the HTTP server, and translates between its connections and request handles.
package final class HTTPTransport {
    package enum Event {
        case request(RequestHandle, Request)
        case closed(RequestHandle)
        case drained(RequestHandle)
    }

    package let clock: LoopClock
    private var server: HTTPServer
    private var inbound: [Inbound]
    private var peerConnections: Set<ConnectionID> = []
    // No access to these tables calls back into the transport, so they need no exclusivity checks.
    @exclusivity(unchecked) private var handles = RequestHandleTable()
    @exclusivity(unchecked) private var origins = RelayOrigins()
    /// The connections whose relayed request has ended in this turn.
    @exclusivity(unchecked) private var finishedRelays: [ConnectionID] = []
    @exclusivity(unchecked) private var holders: TicketHolders = TicketHolders()
    let heartbeats: RelayHeartbeats = RelayHeartbeats()

    /// `inbound` holds the requests that arrived before the event loop started.
    package init(clock: LoopClock, server: consuming HTTPServer, inbound: [Inbound]) {
        self.clock = clock
        self.server = server
        self.inbound = inbound
    }

    private var now: Instant { clock.now }

    // MARK: Event loop

    package func distributeConnections(over pool: IOThreadPool, api: HTTPAPI, on poller: borrowing Poller)
        throws(SystemError)
    {
        try server.distributeConnections(
            over: pool, on: poller, parse: { api.isDataRequest($0) ? PlannedRequest($0, by: api) : nil })
    }

    package var deadline: Instant {
        // Sending or flushing a response can produce new input, which the next event loop iteration handles
        // without waiting.
        inbound.isEmpty ? server.deadline : .zero
    }

    /// Handles a poller event. Returns false if the event does not belong to the HTTP server.
    package func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        guard server.owns(event.token) else { return false }
        server.handle(event, at: now, on: poller, into: &inbound)
        return true
    }

    /// Ends the turn's input. Peers get further reads: all of them if events were left in the poller, and
    /// otherwise those with a large batch, which would take many turns.
    package func finishReading(readsAllPeers: Bool, on poller: borrowing Poller) {
        server.decrypt(into: &inbound)
        guard readsAllPeers || server.isReceivingBodies else { return }
        for connection in peerConnections where readsAllPeers || server.isReceivingBody(connection) {
            server.read(connection, at: now, on: poller, into: &inbound)
        }
    }

    package func expire(on poller: borrowing Poller) {
        if server.deadline <= now { server.expire(at: now, on: poller, into: &inbound) }
    }

    package func forEachEvent(_ body: (Event) -> Void) {
        var index = 0
        // Responding to a request may append the next pipelined one to the queue.
        while index < inbound.count {
            let event = inbound[index]
            index += 1
            switch event {
            case .request(let connection, let request):
                holders.release(connection.slot)
                body(.request(handles.open(on: connection), request))
            case .closed(let connection):
                peerConnections.remove(connection)
                if let handle = handles.latestHandle(on: connection) {
                    holders.release(connection.slot)
                    body(.closed(handle))
                }
            case .drained(let connection):
                if let handle = handles.latestHandle(on: connection) { body(.drained(handle)) }
            }
        }
        inbound.removeAll(keepingCapacity: true)
    }

    package func flush(on poller: borrowing Poller) {
        server.flush(at: now, on: poller, into: &inbound)
        guard !finishedRelays.isEmpty else { return }
        // An idle connection of a relaying node must not count against its last client's limit.
        for connection in finishedRelays where !server.isWaiting(connection) {
            server.assign(connection, to: 0)
        }
        finishedRelays.removeAll(keepingCapacity: true)
    }

    package func setReservedSlots(_ count: Int) { server.setReservedSlots(count) }

    // MARK: Relayed requests

    package func setOrigin(_ origin: RelayOrigin) { origins.insert(origin) }

    /// Records that a relaying node is running. Below `level` 4, it may be one that sends no heartbeats.
    package func recordRelayMessage(_ id: RelayMessage.ID, level: FormatLevel) {
        guard
            level >= .outageGrace || id.number == RelayMessage.heartbeatNumber
                || heartbeats.expects(id.process)
        else { return }
        heartbeats.record(id.process, at: now) { origins.processes }
    }

    /// Treats a relayed request as if its client had been connected to this node and had disconnected.
    package func closeRelayed(_ id: RelayMessage.ID) {
        guard let origin = origins[id], isWaiting(origin.handle),
            let connection = handles.openConnection(of: origin.handle)
        else { return }
        origin.recordClientClosed()
        server.close(connection)
        inbound.append(.closed(connection))
    }

    private func markedAsRelayed(_ response: consuming Response) -> Response {
        response.addField(RelayMessage.servedHeader, "1" as StaticString)
        return response
    }

    // MARK: Requests that other event loops serve

    var limits: Limits { server.limits }
    var accounts: AccountTable { server.accounts }

    func client(of handle: RequestHandle) -> ForwardedClient? {
        guard let connection = handles.connection(of: handle) else { return nil }
        let state: ForwardedClient.State = ForwardedClient.State(
            handle: handle, connection: connection, socket: server.socketNumber(of: connection),
            account: server.account(of: connection), outputCount: server.outputCount(of: connection),
            isWaiting: isWaiting(handle))
        return ForwardedClient(state: state, info: connectionInfo(of: handle), origin: origins[handle])
    }

    /// Writes bytes that the other loop has found room for.
    func writeForwarded(_ handle: RequestHandle, _ bytes: [UInt8], mayBatch: Bool) {
        guard let connection = handles.openConnection(of: handle) else { return }
        _ = server.write(connection, bytes, mayBatch: mayBatch, ignoresLimit: true, at: now)
    }

    func assignConnection(of handle: RequestHandle, to account: Int, countedFrom assumed: Int) {
        server.assign(handles.connection(of: handle), to: account, countedFrom: assumed)
    }

    // MARK: Statistics and shutdown

    package var meter: any ConnectionMeter { PortMeter(accounts: server.accounts, countsBytes: true) }

    package var boundAddress: SocketAddress { server.boundAddress }
    package var counters: HTTPServer.Counters { server.counters }
    package var openConnections: Int { server.openConnections }
    package var maxConnections: Int {
        get { server.maxConnections }
        set { server.maxConnections = newValue }
    }
    package var isQuiet: Bool { server.isDrained }

    package func finishConnections() { server.finishConnections(at: now) }
    package func dropNewConnections() { server.dropNewConnections() }

    // MARK: Requests whose bodies are still arriving, and which have no handle yet

    package func takeLargeBodies() -> [ConnectionID] { server.hasLargeBodies ? server.takeLargeBodies() : [] }
    package func arrivingHead(on connection: ConnectionID) -> Request? { server.arriving(on: connection) }
    package func connectionInfo(on connection: ConnectionID) -> ConnectionInfo {
        server.connectionInfo(of: connection)
    }

    package func rejectArriving(on connection: ConnectionID, _ response: Response) {
        server.rejectArriving(on: connection, response, at: now)
    }
}

extension HTTPTransport: ClientTransport {
    package func respond(to handle: RequestHandle, _ response: Response) {
        guard let connection = handles.finish(handle) else { return }
        holders.release(connection.slot)
        guard origins[handle] != nil else {
            return server.respond(to: connection, response, at: now, into: &inbound)
        }
        server.respond(to: connection, markedAsRelayed(response), at: now, into: &inbound)
        finishedRelays.append(connection)
    }

    package func takeParsedRequest(of handle: RequestHandle) -> PlannedRequest? {
        handles.connection(of: handle).flatMap { server.takeParsedRequest(on: $0) } as? PlannedRequest
    }

    package func rendersElsewhere(_ handle: RequestHandle) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.isOnIOThread(connection) && origins[handle] == nil
    }

    package func respond(to handle: RequestHandle, _ response: PendingResponse) {
        invariant(origins[handle] == nil, "a relayed response must be marked")
        guard let connection = handles.finish(handle) else { return }
        holders.release(connection.slot)
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    package func endStream(_ handle: RequestHandle, _ last: [UInt8]) {
        guard let connection = handles.finish(handle) else { return }
        holders.release(connection.slot)
        server.endStream(connection, last, at: now, into: &inbound)
        if origins[handle] != nil { finishedRelays.append(connection) }
    }

    package func beginStream(_ handle: RequestHandle, _ head: Response, length: Int?, isFinite: Bool) -> Bool
    {
        guard let connection = handles.openConnection(of: handle) else { return false }
        let head = origins[handle] == nil ? head : markedAsRelayed(head)
        if server.beginStream(connection, head, length: length, isFinite: isFinite, at: now) { return true }
        holders.release(connection.slot)
        return false
    }

    package func write(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.write(connection, bytes, at: now)
    }

    package func writeBatched(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.write(connection, bytes, mayBatch: true, at: now)
    }

    package func close(_ handle: RequestHandle) {
        guard let connection = handles.openConnection(of: handle) else { return }
        holders.release(connection.slot)
        server.close(connection)
    }

    package func isWaiting(_ handle: RequestHandle) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.isWaiting(connection)
    }

    package func isStreaming(_ handle: RequestHandle) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.isStreaming(connection)
    }

    package func origin(of handle: RequestHandle) -> RelayOrigin? { origins[handle] }

    package func connectionInfo(of handle: RequestHandle) -> ConnectionInfo {
        if let origin = origins[handle] { return origin.client }
        guard let connection = handles.connection(of: handle) else { return ConnectionInfo() }
        return server.connectionInfo(of: connection)
    }

    package var bufferedOutput: Int { server.bufferedOutput }

    package func outputCount(of handle: RequestHandle) -> Int {
        guard let connection = handles.connection(of: handle) else { return 0 }
        return server.outputCount(of: connection)
    }

    package func reportDrain(of handle: RequestHandle) {
        guard let connection = handles.connection(of: handle) else { return }
        server.reportDrain(of: connection)
    }

    package func limitUnsent(_ handle: RequestHandle, to bytes: Int32) {
        guard let connection = handles.openConnection(of: handle) else { return }
        server.limitUnsent(connection, to: bytes)
    }

    package func dropReaders(stalledFor duration: Instant.TimeAmount) {
        server.dropReaders(stalledFor: duration, at: now, into: &inbound)
    }

    package func watch(_ handle: RequestHandle, _ isWatched: Bool) {
        guard let connection = handles.connection(of: handle) else { return }
        server.watch(connection, isWatched)
    }

    package func prioritize(_ connection: ConnectionID) {
        if server.isOpen(connection) { peerConnections.insert(connection) }
    }

    package func beginLongPoll(on handle: RequestHandle) {
        guard let connection = handles.openConnection(of: handle) else { return }
        server.beginLongPoll(on: connection)
    }

    package func expectLife(of handle: RequestHandle, within timeout: Instant.TimeAmount) {
        guard let connection = handles.openConnection(of: handle) else { return }
        server.enableKeepalive(on: connection, timeout: timeout)
    }

    package func silence(of handle: RequestHandle) -> Instant.TimeAmount {
        guard let connection = handles.connection(of: handle) else { return .zero }
        return max(server.silence(of: connection), heartbeats.silence(of: origins[handle], at: now))
    }
}

extension HTTPTransport: ConnectionAccounting {
    package func connection(of handle: RequestHandle) -> ConnectionID? { handles.connection(of: handle) }

    package func assignConnection(of handle: RequestHandle, to account: Int) -> Bool {
        guard let connection = handles.connection(of: handle) else { return false }
        defer { server.assign(connection, to: account) }
        return server.account(of: connection) == account
    }

    package func closeAccount(of ticket: Ticket, after handle: RequestHandle) {
        guard isWaiting(handle) else { return ticket.closeAccount() }
        holders.insert(ticket, in: handle.slot)
    }
}

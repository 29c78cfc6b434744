package import API
package import Admission
package import HTTP
package import Platform
package import Primitives
package import Reservations
package import Transport

/// Owns the HTTP server, and translates between request handles and its connections or channel streams.
package final class HTTPTransport {
    package enum Event {
        case request(RequestHandle, Request)
        case closed(RequestHandle)
        case drained(RequestHandle)
        /// What ``ClientTransport/connection(of:)`` has returned for a peer's requests is closed.
        case peerClosed(ConnectionID)
    }

    /// A channel is read again in the same turn while it has this much input, up to this many times.
    private static let largeInputBytes: Int = 16 << 10
    private static let maxChannelReads: Int = 16

    package let clock: LoopClock
    private var server: HTTPServer
    private var inbound: [Inbound]
    private let channels: ChannelServer
    package let splitRequests: SplitRequests
    private var nextPeerCheck: Instant = .zero
    /// The connections of peers, including their channels.
    private var peerConnections: Set<ConnectionID> = []
    private var closedPeers: [ConnectionID] = []
    private var handles = RequestHandleTable()
    private var origins = RelayOrigins()
    private var holders: TicketHolders = TicketHolders()
    let heartbeats: RelayHeartbeats = RelayHeartbeats()

    /// `inbound` holds the requests that arrived before the event loop started.
    package init(clock: LoopClock, server: consuming HTTPServer, inbound: [Inbound]) {
        self.clock = clock
        channels = ChannelServer(clock: clock, buffers: server.buffers)
        splitRequests = SplitRequests(
            maxBytes: server.buffers.peerRequests.limit / 4, pool: server.buffers.requests)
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
        inbound.isEmpty && closedPeers.isEmpty && !channels.needsTurn ? server.deadline : .zero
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
        defer { readChannels(on: poller) }
        guard readsAllPeers || server.isReceivingBodies else { return }
        for connection in peerConnections where readsAllPeers || server.isReceivingBody(connection) {
            server.read(connection, at: now, on: poller, into: &inbound)
        }
    }

    package func expire(on poller: borrowing Poller) {
        if server.deadline <= now { server.expire(at: now, on: poller, into: &inbound) }
        // This needs no deadline, because gossip wakes every node that has peers.
        guard nextPeerCheck <= now else { return }
        nextPeerCheck = now + .seconds(1)
        splitRequests.expire(at: now)
        for connection in channels.silentConnections where server.isOpen(connection) {
            server.close(connection)
            inbound.append(.closed(connection))
        }
    }

    package func forEachEvent(_ body: (Event) -> Void) {
        if !channels.events.isEmpty { forEachStreamEvent(body) }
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
                if peerConnections.remove(connection) != nil {
                    let isChannel: Bool = channels.byConnection[connection] != nil
                    if let peer = isChannel ? channels.close(connection) : connection {
                        closedPeers.append(peer)
                    }
                }
                if let handle = handles.latestHandle(on: connection) {
                    holders.release(connection.slot)
                    body(.closed(handle))
                }
            case .drained(let connection):
                if let channel = channels.byConnection[connection] { channels.touch(channel) }
                if let handle = handles.latestHandle(on: connection) { body(.drained(handle)) }
            }
        }
        if index > 0 { inbound.removeAll(keepingCapacity: true) }
        guard !closedPeers.isEmpty else { return }
        forEachStreamEvent(body)
        for peer in exchange(&closedPeers, with: []) { body(.peerClosed(peer)) }
    }

    package func flush(on poller: borrowing Poller) {
        channels.flush(to: &server)
        server.flush(at: now, on: poller, into: &inbound)
    }

    package func setReservedSlots(_ count: Int) { server.setReservedSlots(count) }

    // MARK: Channels

    package var peerConnectionCount: Int { peerConnections.count }

    package func limitRelayedRequests(to count: Int) { channels.maxStreams = count }

    /// Turns a request's connection into a channel. Returns false if the request still needs a response.
    package func accept(_ upgrade: ChannelUpgrade, on handle: RequestHandle) -> Bool {
        guard !channels.isGoingAway, let connection = handles.openConnection(of: handle),
            server.upgrade(connection, to: ChannelUpgrade.protocolName, at: now)
        else { return false }
        handles.finish(handle)
        server.limitUnsent(connection, to: Int32(Multiplexer.batchBytes))
        peerConnections.insert(connection)
        channels.open(connection, from: upgrade.process, server.connectionInfo(of: connection))
        return true
    }

    package var hasLocalOutput: Bool { channels.local.frames.hasOutput }

    /// Takes the frames of this node's own requests, and returns those of their responses.
    package func exchangeLocally(_ bytes: [UInt8]) -> [UInt8] {
        do {
            try channels.receive(bytes, on: channels.local) { server.reserveSlot() }
        } catch { preconditionFailure("the node can't read its own frames") }
        return channels.takeOutput(of: channels.local)
    }

    /// Whether this node has sent the request itself.
    package func isLocal(_ handle: RequestHandle) -> Bool { stream(of: handle)?.channel === channels.local }

    package func isOnChannel(_ handle: RequestHandle) -> Bool { stream(of: handle) != nil }

    private func stream(of handle: RequestHandle) -> ChannelStream? {
        handles.connection(of: handle).flatMap { channels.streams[$0] }
    }

    private func readChannels(on poller: borrowing Poller) {
        for round in 0...Self.maxChannelReads {
            let input: [TunnelInput] = server.takeTunnelInput()
            guard !input.isEmpty else { return }
            for (connection, bytes, _) in input where server.isOpen(connection) {
                guard let channel = channels.byConnection[connection] else { continue }
                do {
                    try channels.receive(bytes, on: channel) { server.reserveSlot() }
                } catch {
                    server.close(connection)
                    inbound.append(.closed(connection))
                }
                guard bytes.count >= Self.largeInputBytes, round < Self.maxChannelReads else { continue }
                server.read(connection, at: now, on: poller, into: &inbound)
            }
        }
    }

    private func forEachStreamEvent(_ body: (Event) -> Void) {
        for event in channels.events.takeBatch() {
            switch event {
            case .request(let id, let request):
                // A request whose cancellation has arrived with it is never executed.
                if channels.streams[id]?.isWaiting == true { body(.request(handles.open(on: id), request)) }
            case .closed(let id):
                guard let stream = channels.streams[id] else { continue }
                if let handle = handles.latestHandle(on: id) {
                    if stream.hasClientClosed { origins[handle]?.recordClientClosed() }
                    holders.release(id.slot)
                    body(.closed(handle))
                    if stream.hasResponseBegun { origins.remove(handle) }
                }
                channels.release(stream)
            case .drained(let id): if let handle = handles.latestHandle(on: id) { body(.drained(handle)) }
            }
        }
    }

    // MARK: Relayed requests

    package func setOrigin(_ origin: RelayOrigin) { origins.insert(origin) }

    /// Records that a relaying node is running.
    package func recordRelayMessage(_ id: RelayMessage.ID) {
        heartbeats.record(id.process, at: now) { origins.processes }
    }

    package func report(to process: UInt64) -> RelayReport {
        RelayReport(
            process: process,
            calls: origins.monitored(by: process).filter { isWaiting($0.handle) }.map(\.progress))
    }

    /// Closes a relayed request. With `clientClosed`, it is as if the client had been connected to this node.
    package func closeRelayed(_ id: RelayMessage.ID, clientClosed: Bool = true) {
        guard id.number != RelayMessage.heartbeatNumber, let origin = origins[id], isWaiting(origin.handle),
            let connection = handles.openConnection(of: origin.handle)
        else { return }
        if clientClosed { origin.recordClientClosed() }
        server.close(connection)
        inbound.append(.closed(connection))
    }

    // MARK: Requests that other event loops serve

    var limits: Limits { server.limits }

    func makeWriter(waking wakeup: Wakeup) -> ConnectionWriter { server.makeWriter(waking: wakeup) }

    /// Returns what another loop needs to respond to a request; nil if its connection is closed.
    package func share(_ handle: RequestHandle) -> SharedRequest? {
        guard let id = handles.connection(of: handle) else { return nil }
        let stream: ChannelStream? = channels.streams[id]
        guard let connection = stream.map({ channels.share($0, as: id) }) ?? server.share(id) else {
            return nil
        }
        return SharedRequest(
            handle: handle, connection: connection, peer: stream?.channel.peer ?? id, origin: origins[handle])
    }

    /// Performs another loop's command on a connection or stream that this one owns.
    package func perform(_ command: ConnectionCommand, on connection: ConnectionHandle) {
        guard let handle = handles.latestHandle(on: connection.id) else { return }
        send(command, to: handle)
        connection.output.update(buffered: outputCount(of: handle), dequeued: command.outputBytes)
    }

    // MARK: Statistics and shutdown

    package var meter: any ConnectionMeter { PortMeter(accounts: server.accounts, countsBytes: true) }

    package var buffers: BufferBudget { server.buffers }
    package var boundAddress: SocketAddress { server.boundAddress }
    package var counters: HTTPServer.Counters { server.counters }
    package var openConnections: Int { server.openConnections }
    package var maxConnections: Int {
        get { server.maxConnections }
        set { server.maxConnections = newValue }
    }
    package var isQuiet: Bool { server.isDrained && channels.bufferedOutput == 0 }

    package func finishConnections() {
        channels.goAway()
        server.finishConnections(at: now)
    }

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
    @discardableResult
    package func send(_ command: consuming ConnectionCommand, to handle: RequestHandle) -> Bool {
        guard
            let connection = command.outlastsResponse
                ? handles.connection(of: handle) : handles.openConnection(of: handle)
        else { return false }
        if command.endsResponse {
            handles.finish(handle)
            holders.release(connection.slot)
        }
        if let stream = channels.streams[connection] { return channels.perform(command, on: stream) }
        return server.perform(command, on: connection, at: now, into: &inbound)
    }

    package func fits(_ bytes: Int, on handle: RequestHandle) -> Bool {
        limits.allowsOutput(bytes, after: outputCount(of: handle))
    }

    package func takeParsedRequest(of handle: RequestHandle) -> PlannedRequest? {
        handles.connection(of: handle).flatMap { server.takeParsedRequest(on: $0) } as? PlannedRequest
    }

    package func rendersElsewhere(_ handle: RequestHandle) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.isOnIOThread(connection) && origins[handle] == nil
    }

    package func isWaiting(_ handle: RequestHandle) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.isWaiting(connection) || channels.streams[connection]?.isWaiting == true
    }

    package func isStreaming(_ handle: RequestHandle) -> Bool {
        guard let connection = handles.openConnection(of: handle) else { return false }
        return server.isStreaming(connection) || channels.streams[connection]?.state == .streaming
    }

    package func origin(of handle: RequestHandle) -> RelayOrigin? { origins[handle] }

    package func connectionInfo(of handle: RequestHandle) -> ConnectionInfo {
        if let origin = origins[handle] { return origin.client }
        guard let connection = handles.connection(of: handle) else { return ConnectionInfo() }
        return channels.streams[connection]?.channel.info ?? server.connectionInfo(of: connection)
    }

    package func outputCount(of handle: RequestHandle) -> Int {
        guard let connection = handles.connection(of: handle) else { return 0 }
        return channels.streams[connection]?.response.unsentBytes ?? server.outputCount(of: connection)
    }

    package func dropReaders(stalledFor duration: Instant.TimeAmount) {
        channels.dropReaders(stalledFor: duration)
        server.dropReaders(stalledFor: duration, at: now, into: &inbound)
    }

    package func prioritize(_ connection: ConnectionID) {
        if server.isOpen(connection) {
            peerConnections.insert(connection)
        } else if !channels.isConnected(connection) {
            closedPeers.append(connection)
        }
    }

    package func silence(of handle: RequestHandle) -> Instant.TimeAmount {
        guard let connection = handles.connection(of: handle) else { return .zero }
        return max(server.silence(of: connection), heartbeats.silence(of: origins[handle], at: now))
    }

    package func hasClientEnded(_ handle: RequestHandle) -> Bool {
        guard origins[handle] == nil, let connection = handles.connection(of: handle) else { return false }
        return server.hasClientEnded(connection)
    }
}

extension HTTPTransport: ConnectionAccounting {
    package func connection(of handle: RequestHandle) -> ConnectionID? {
        stream(of: handle)?.channel.peer ?? handles.connection(of: handle)
    }

    package func assignConnection(of handle: RequestHandle, to account: Int) -> Bool {
        guard let connection = handles.connection(of: handle) else { return false }
        return channels.streams[connection] != nil || server.assign(connection, to: account)
    }

    package func closeAccount(of ticket: Ticket, after handle: RequestHandle) {
        guard isWaiting(handle) else { return ticket.closeAccount() }
        holders.insert(ticket, in: handle.slot)
    }
}

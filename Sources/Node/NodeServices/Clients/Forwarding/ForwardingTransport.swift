package import API
package import Admission
package import HTTP
package import HTTPServer
import Platform
package import Primitives

/// The ``ClientTransport`` of an event loop other than the main one. It answers queries from a copy of each
/// request's state, and collects the calls for the ``ForwardedRequests`` of the main loop.
///
/// The copy is late only in ways that the network also is: a client may have closed or read more.
package final class ForwardingTransport {
    package let clock: LoopClock = LoopClock()
    let node: PublishedProcessView
    private let limits: Limits
    private let accounts: AccountTable
    private let heartbeats: RelayHeartbeats
    private let ledger: ResourceLedger
    // No access calls out of this class, so these need no exclusivity checks. The arrays are indexed by slot.
    @exclusivity(unchecked) private var states: [ForwardedClient.State?] = []
    @exclusivity(unchecked) private var infos: [ConnectionInfo] = []
    @exclusivity(unchecked) private var origins: [RelayOrigin?] = []
    @exclusivity(unchecked) private var holders: TicketHolders = TicketHolders()
    @exclusivity(unchecked) private var output: ForwardedOutput = ForwardedOutput()

    package init(for http: HTTPTransport, node: PublishedProcessView, ledger: ResourceLedger) {
        self.node = node
        self.ledger = ledger
        limits = http.limits
        accounts = http.accounts
        heartbeats = http.heartbeats
    }

    /// Takes over a request.
    package func begin(_ client: ForwardedClient) {
        let slot: Int = Int(client.state.handle.slot)
        while states.count <= slot {
            states.append(nil)
            infos.append(ConnectionInfo())
            origins.append(nil)
        }
        holders.release(client.state.handle.slot)
        states[slot] = client.state
        infos[slot] = client.info
        origins[slot] = client.origin
    }

    /// Records that a connection has closed. Its last request may have been served elsewhere.
    package func recordClose(of client: ForwardedClient) {
        begin(client)
        release(client.state.handle)
    }

    /// Frees what is known about a closed request, unless it may still become a hold.
    package func forget(_ handle: RequestHandle) {
        guard self[handle] != nil, origin(of: handle)?.hold == nil else { return }
        origins[Int(handle.slot)] = nil
    }

    /// Stops serving a request, without ending its response.
    package func release(_ handle: RequestHandle) {
        guard self[handle] != nil else { return }
        states[Int(handle.slot)]?.isWaiting = false
        states[Int(handle.slot)]?.isStreaming = false
        holders.release(handle.slot)
    }

    package func record(_ progress: OutputProgress) {
        guard self[progress.handle] != nil else { return }
        states[Int(progress.handle.slot)]?.outputCount -= progress.sentBytes
    }

    package var hasOutput: Bool { !output.isEmpty }

    package func takeOutput() -> ForwardedOutput {
        ledger.addResponseBytes(output.byteCount)
        return ForwardedOutput(
            calls: output.calls.takeBatch(), audit: output.audit.takeBatch(),
            byteCount: exchange(&output.byteCount, with: 0))
    }

    private subscript(handle: RequestHandle) -> ForwardedClient.State? {
        guard handle.slot < states.count, let state = states[Int(handle.slot)] else { return nil }
        return state.handle == handle ? state : nil
    }

    private func count(_ bytes: Int, for handle: RequestHandle) {
        states[Int(handle.slot)]?.outputCount += bytes
        output.byteCount += bytes
    }

    private func write(_ handle: RequestHandle, _ bytes: [UInt8], mayBatch: Bool) -> Bool {
        guard let state = self[handle], state.isStreaming,
            limits.allowsOutput(bytes.count, after: state.outputCount)
        else { return false }
        count(bytes.count, for: handle)
        output.calls.append(.write(handle, bytes, mayBatch: mayBatch))
        return true
    }
}

extension ForwardingTransport: ClientTransport {
    package func respond(to handle: RequestHandle, _ response: Response) {
        guard isWaiting(handle) else { return }
        // The progress of a small response is not worth a message.
        let isCounted: Bool = response.body.count > ResponseMemory.smallBytes
        if isCounted { count(response.body.count, for: handle) }
        output.calls.append(.respond(handle, response, isCounted: isCounted))
        release(handle)
    }

    package func beginStream(_ handle: RequestHandle, _ head: Response, length: Int?, isFinite: Bool) -> Bool
    {
        guard isWaiting(handle) else { return false }
        states[Int(handle.slot)]?.isStreaming = true
        count(head.body.count, for: handle)
        output.calls.append(.beginStream(handle, head, length: length, isFinite: isFinite))
        return true
    }

    package func write(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool {
        write(handle, bytes, mayBatch: false)
    }

    package func writeBatched(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool {
        write(handle, bytes, mayBatch: true)
    }

    package func endStream(_ handle: RequestHandle, _ last: [UInt8]) {
        guard isWaiting(handle) else { return }
        count(last.count, for: handle)
        output.calls.append(.endStream(handle, last))
        release(handle)
    }

    package func close(_ handle: RequestHandle) {
        guard isWaiting(handle) else { return }
        output.calls.append(.close(handle))
        release(handle)
    }

    package func isWaiting(_ handle: RequestHandle) -> Bool { self[handle]?.isWaiting ?? false }
    package func isStreaming(_ handle: RequestHandle) -> Bool { self[handle]?.isStreaming ?? false }
    package func connection(of handle: RequestHandle) -> ConnectionID? { self[handle]?.connection }
    package func outputCount(of handle: RequestHandle) -> Int { max(0, self[handle]?.outputCount ?? 0) }

    package func connectionInfo(of handle: RequestHandle) -> ConnectionInfo {
        self[handle] == nil ? ConnectionInfo() : infos[Int(handle.slot)]
    }

    package func origin(of handle: RequestHandle) -> RelayOrigin? {
        self[handle] == nil ? nil : origins[Int(handle.slot)]
    }

    package var counters: HTTPServer.Counters { node.copy.server }
    package var openConnections: Int { node.copy.openConnections }
    package var maxConnections: Int { node.copy.maxConnections }
    package var bufferedOutput: Int { ledger.portBytes + output.byteCount }

    package func reportDrain(of handle: RequestHandle) { output.calls.append(.reportDrain(handle)) }
    package func beginLongPoll(on handle: RequestHandle) { output.calls.append(.beginLongPoll(handle)) }
    package func prioritize(_ connection: ConnectionID) { output.calls.append(.prioritize(connection)) }

    package func limitUnsent(_ handle: RequestHandle, to bytes: Int32) {
        output.calls.append(.limitUnsent(handle, bytes: bytes))
    }

    package func dropReaders(stalledFor duration: Instant.TimeAmount) {
        output.calls.append(.dropReaders(stalledFor: duration))
    }

    package func watch(_ handle: RequestHandle, _ isWatched: Bool) {
        output.calls.append(.watch(handle, isWatched))
    }

    package func expectLife(of handle: RequestHandle, within timeout: Instant.TimeAmount) {
        output.calls.append(.expectLife(handle, within: timeout))
    }

    /// If the socket has just been closed, its number may be another's. That is harmless, because the query
    /// changes nothing, and the close is about to be reported.
    package func silence(of handle: RequestHandle) -> Instant.TimeAmount {
        guard let state = self[handle], state.isWaiting else { return .zero }
        return max(
            state.socket.map(Descriptor.silence(of:)) ?? .zero,
            heartbeats.silence(of: origin(of: handle), at: clock.now))
    }
}

extension ForwardingTransport: ConnectionAccounting {
    package func assignConnection(of handle: RequestHandle, to account: Int) -> Bool {
        guard let previous = self[handle]?.account else { return false }
        guard previous != account, self[handle]?.socket != nil else { return true }
        // The limit on connections is checked right after this call.
        accounts.moveConnection(from: previous, to: account)
        states[Int(handle.slot)]?.account = account
        output.calls.append(.assignConnection(handle, from: previous, to: account))
        return false
    }

    package func closeAccount(of ticket: Ticket, after handle: RequestHandle) {
        if isWaiting(handle) { holders.insert(ticket, in: handle.slot) } else { ticket.closeAccount() }
    }
}

extension ForwardingTransport: AuditSink {
    package func record(_ record: consuming AuditRecord) { output.audit.append(record) }
}

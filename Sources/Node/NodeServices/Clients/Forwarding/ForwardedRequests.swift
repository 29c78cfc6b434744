import API
import Admission
import HTTP
import Primitives

/// The main event loop's end of a ``ForwardingTransport``. It performs the other loop's calls, and reports
/// how much of their output the clients have read.
package final class ForwardedRequests {
    /// The output that the other loop takes to be unsent.
    private struct Unsent {
        var handle: RequestHandle
        var bytes: Int = 0
        var isListed: Bool = false
    }

    private let http: HTTPTransport
    private let shared: SharedServices
    /// By slot.
    @exclusivity(unchecked) private var unsent: [Unsent] = []
    /// The slots that may have unsent output.
    @exclusivity(unchecked) private var listed: [Int] = []

    package init(http: HTTPTransport, shared: SharedServices) {
        self.http = http
        self.shared = shared
    }

    /// Returns what the other loop needs to serve a request, or to learn that its connection has closed.
    package func forward(_ handle: RequestHandle) -> ForwardedClient? {
        guard let client = http.client(of: handle) else { return nil }
        let slot: Int = Int(handle.slot)
        while unsent.count <= slot { unsent.append(Unsent(handle: handle)) }
        unsent[slot].handle = handle
        unsent[slot].bytes = 0
        count(client.state.outputCount, for: handle)
        return client
    }

    package func perform(_ output: consuming ForwardedOutput) {
        for record in output.audit { shared.audit.record(record) }
        for call in output.calls { perform(call) }
        guard output.byteCount > 0 else { return }
        // In this order, the other loops never miss the bytes.
        shared.ledger.portBytes = shared.scheduler.responses.portBytes
        shared.ledger.addResponseBytes(-output.byteCount)
    }

    /// Reports the requests whose clients have read output since the last call.
    package func collectProgress(_ report: (OutputProgress) -> Void) {
        guard !listed.isEmpty else { return }
        listed.removeAll { slot in
            if let progress = takeProgress(of: unsent[slot].handle) { report(progress) }
            unsent[slot].isListed = unsent[slot].bytes > 0
            return !unsent[slot].isListed
        }
    }

    package func takeProgress(of handle: RequestHandle) -> OutputProgress? {
        let slot: Int = Int(handle.slot)
        guard slot < unsent.count, unsent[slot].handle == handle else { return nil }
        let sent: Int = unsent[slot].bytes - http.outputCount(of: handle)
        guard sent > 0 else { return nil }
        unsent[slot].bytes -= sent
        return OutputProgress(handle: handle, sentBytes: sent)
    }

    private func count(_ bytes: Int, for handle: RequestHandle) {
        let slot: Int = Int(handle.slot)
        guard bytes > 0, unsent[slot].handle == handle else { return }
        unsent[slot].bytes += bytes
        if !exchange(&unsent[slot].isListed, with: true) { listed.append(slot) }
    }

    private func perform(_ call: TransportCall) {
        switch call {
        case .respond(let handle, let response, let isCounted):
            if isCounted { count(response.body.count, for: handle) }
            http.respond(to: handle, response)
        case .beginStream(let handle, let head, let length, let isFinite):
            count(head.body.count, for: handle)
            // If the client is gone, the close has been reported.
            _ = http.beginStream(handle, head, length: length, isFinite: isFinite)
        case .write(let handle, let bytes, let mayBatch):
            count(bytes.count, for: handle)
            http.writeForwarded(handle, bytes, mayBatch: mayBatch)
        case .endStream(let handle, let last):
            count(last.count, for: handle)
            http.endStream(handle, last)
        case .close(let handle): http.close(handle)
        case .reportDrain(let handle): http.reportDrain(of: handle)
        case .limitUnsent(let handle, let bytes): http.limitUnsent(handle, to: bytes)
        case .watch(let handle, let isWatched): http.watch(handle, isWatched)
        case .beginLongPoll(let handle): http.beginLongPoll(on: handle)
        case .expectLife(let handle, let timeout): http.expectLife(of: handle, within: timeout)
        case .assignConnection(let handle, let previous, let account):
            http.assignConnection(of: handle, to: account, countedFrom: previous)
        case .prioritize(let connection): http.prioritize(connection)
        case .dropReaders(let duration): http.dropReaders(stalledFor: duration)
        }
    }
}

import Platform
package import Primitives

/// Performs the ``PeerCommand``s of one replica with the node's ``PeerClient``.
package final class GroupTransport {
    private static let contentType: String = "Content-Type: application/x-parley-frames"
    /// A larger batch is bulk traffic.
    private static let maxControlBytes: Int = 32 << 10

    package var onReport: (PeerReport) -> Void = { _ in }
    private let client: PeerClient
    private let group: GroupID
    private var headers: [String] = []
    /// The last request to each node.
    private var templates: [NodeID: (url: String, template: RequestTemplate)] = [:]
    private var running: [UInt64: PeerCall] = [:]
    /// The downloads that wait for a `continueFetch` command.
    private var paused: [UInt64: Fetch] = [:]

    package init(group: GroupID, client: PeerClient) {
        self.group = group
        self.client = client
    }

    /// `node` has the replica that the command addresses. In the root group, their IDs are the same.
    package func perform(_ command: PeerCommand, on node: NodeID? = nil) {
        switch command {
        case .send(let peer, let batch, let url, let body):
            send(body, as: batch, to: peer, on: node ?? peer, at: url)
        case .fetch(let id, let peer, let url, let offset, let limit):
            guard running.count + paused.count < client.limits.fetches, limit > 0 else {
                return onReport(
                    .fetchFailed(id: id, reason: limit > 0 ? "too many fetches" : "nothing to fetch"))
            }
            fetchNext(
                Fetch(
                    id: id, node: node ?? peer, url: url, offset: offset, remaining: limit,
                    limits: client.limits))
        case .continueFetch(let id): if let fetch = paused.removeValue(forKey: id) { fetchNext(fetch) }
        case .cancelFetch(let id):
            paused[id] = nil
            if let call = running.removeValue(forKey: id) { client.cancel(call) }
        case .forget(let peer):
            templates[peer] = nil
            client.forget(peer)
        case .setHeaders(let lines):
            headers = lines
            templates = [:]
            if group == .first { client.headers = lines }
        }
    }

    private func send(_ body: [UInt8], as batch: UInt64, to peer: NodeID, on node: NodeID, at url: String) {
        let template: RequestTemplate
        if let last = templates[node], last.url == url {
            template = last.template
        } else {
            template = RequestTemplate(key: group.rawValue, url: url, headers: [Self.contentType] + headers)
            templates[node] = (url, template)
        }
        _ = client.start(
            template, body: body, to: node, as: body.count > Self.maxControlBytes ? .bulk : .control,
            .whole(maxBytes: client.limits.maxResponseBytes, timeout: client.limits.sendTimeout)
        ) { [self] report in
            if case .failure(let error)? = report.end {
                return onReport(
                    .failed(peer: peer, batch: batch, reason: error.reason, reached: error.reached))
            }
            // In a namespace, this status concerns the replica and not its node.
            if report.head?.status == 421, group == .first { client.recordMisdirection(of: node) }
            onReport(
                .responded(peer: peer, batch: batch, status: report.head?.status ?? 0, body: report.body))
        }
    }

    private func fetchNext(_ fetch: Fetch) {
        var fetch: Fetch = fetch
        fetch.markRequested(at: Clock.now())
        let count: UInt64 = min(UInt64(fetch.chunk), fetch.remaining)
        let (last, overflow) = fetch.offset.addingReportingOverflow(count - 1)
        guard !overflow else { return fail(fetch, "the requested byte offset is too large") }
        let template: RequestTemplate = RequestTemplate(
            key: group.rawValue, url: fetch.url, headers: headers + ["Range: bytes=\(fetch.offset)-\(last)"],
            isGet: true)
        running[fetch.id] = client.start(
            template, body: [], to: fetch.node, as: .bulk,
            .whole(maxBytes: Int(count), timeout: client.limits.fetchTimeout)
        ) { [self, fetch] in receive($0, of: fetch) }
    }

    private func receive(_ report: CallReport, of fetch: Fetch) {
        running[fetch.id] = nil
        if case .failure(let error)? = report.end { return fail(fetch, error.reason) }
        let status: Int = report.head?.status ?? 0
        if status == 200, fetch.offset == 0, fetch.total == nil {
            // The server ignored the range and sent the whole resource, which fits into one range.
            return onReport(.fetched(id: fetch.id, offset: 0, bytes: report.body, isLast: true))
        }
        guard status == 206 else { return fail(fetch, "the peer returned status \(status)") }
        guard let range = report.field("content-range").flatMap(Fetch.parse(contentRange:)),
            range.first == fetch.offset, range.last - range.first + 1 == UInt64(report.body.count)
        else { return fail(fetch, "the peer returned a different range than was requested") }
        guard fetch.total == nil || fetch.total == range.total else {
            return fail(fetch, "the resource changed while it was fetched")
        }
        var next: Fetch = fetch
        next.adjustChunkSize(at: Clock.now(), client.limits)
        next.total = range.total
        next.offset = range.last + 1
        next.remaining -= UInt64(report.body.count)
        let isLast: Bool = next.offset == range.total
        if !isLast, next.remaining > 0 { paused[fetch.id] = next }
        onReport(.fetched(id: fetch.id, offset: fetch.offset, bytes: report.body, isLast: isLast))
        if !isLast, next.remaining == 0 { fail(fetch, "the resource is larger than the limit") }
    }

    private func fail(_ fetch: Fetch, _ reason: String) {
        onReport(.fetchFailed(id: fetch.id, reason: reason))
    }
}

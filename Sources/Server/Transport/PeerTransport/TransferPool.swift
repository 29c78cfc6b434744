import Curl
import Platform
import Primitives

/// Sends the calls to peers without channels, each as an HTTP request on a pooled connection.
final class TransferPool {
    private final class Transfer {
        let call: PeerCall
        let slot: ChannelSlot
        let thread: CurlThread
        let startedAt: Instant
        /// The next part, if the request is split.
        var part: RequestPart?
        var status: Int = 0

        init(_ call: PeerCall, in slot: ChannelSlot, on thread: CurlThread, at now: Instant) {
            self.call = call
            self.slot = slot
            self.thread = thread
            startedAt = now
        }
    }

    private static let idleInterval: Instant.TimeAmount = .seconds(5)

    /// Whether all peers accept a large request in parts.
    var splitsRequests: Bool = false
    private let limits: PeerLimits
    private let queue: ReportQueue
    private let rootThread: CurlThread
    private let makeThread: (String) -> CurlThread?
    private var threads: [String: CurlThread] = [:]
    private var transfers: [UInt64: Transfer] = [:]
    /// The small batches among them. A running peer responds to those at once.
    private var batches: [UInt64: Transfer] = [:]
    private var pings: [UInt64: PeerRoute] = [:]
    /// Counts down, because the numbers of calls count up.
    private var nextPing: UInt64 = .max
    /// Nil while libcurl has no pooled connections.
    private var lastTransferAt: Instant?

    init(
        limits: PeerLimits, queue: ReportQueue, rootThread: CurlThread,
        makeThread: @escaping (String) -> CurlThread?
    ) {
        self.limits = limits
        self.queue = queue
        self.rootThread = rootThread
        self.makeThread = makeThread
    }

    var count: Int { transfers.count }
    func contains(_ call: PeerCall) -> Bool { transfers[call.number] != nil }

    // MARK: Calls

    func start(_ call: PeerCall, in slot: ChannelSlot, at now: Instant) {
        let transfer: Transfer = Transfer(call, in: slot, on: thread(for: call), at: now)
        transfers[call.number] = transfer
        if slot.trafficClass == .control, call.template.isBatch { batches[call.number] = transfer }
        if splitsRequests, call.body.count > RequestPart.bytes {
            transfer.part = RequestPart(upload: Entropy.seed(), offset: 0)
        }
        send(transfer, at: now)
    }

    func acknowledge(_ count: Int, of call: PeerCall) {
        transfers[call.number]?.thread.post(.acknowledge(call.number, count: count))
    }

    func cancel(_ call: PeerCall) { remove(call.number)?.thread.post(.cancel(call.number)) }

    func failCalls(in slot: ChannelSlot, _ reason: String) {
        for transfer in transfers.values where transfer.slot === slot { queue.fail(transfer.call, reason) }
    }

    private func remove(_ number: UInt64) -> Transfer? {
        guard !transfers.isEmpty else { return nil }
        batches[number] = nil
        return transfers.removeValue(forKey: number)
    }

    /// The namespaces and relayed requests have threads of their own, so that their many handshakes do not
    /// delay the root group.
    private func thread(for call: PeerCall) -> CurlThread {
        guard !call.template.isOfRootGroup else { return rootThread }
        let name: String = call.timeout == nil ? "relay" : "namespaces"
        if threads[name] == nil { threads[name] = makeThread(name) }
        return threads[name] ?? rootThread
    }

    /// Sends the request, or its next part.
    private func send(_ transfer: Transfer, at now: Instant) {
        let (call, route): (PeerCall, PeerRoute) = (transfer.call, transfer.slot.route)
        var headers: [String] = call.template.headers
        var body: [UInt8]
        if let part = transfer.part {
            let end: Int = part.offset + (call.body.count - part.offset - 1) % RequestPart.bytes + 1
            headers.append(part.headerLine)
            body = Array(call.body[part.offset..<end])
            transfer.part = end < call.body.count ? RequestPart(upload: part.upload, offset: end) : nil
        } else {
            body = call.body
        }
        let isLast: Bool = transfer.part == nil
        if isLast { (call.isSent, call.body) = (true, []) }
        lastTransferAt = now
        transfer.thread.post(
            .start(
                call.number,
                CurlThread.Transfer(
                    url: route.origin + (isLast ? call.template.target : RequestPart.path),
                    address: route.address, headers: headers,
                    body: call.template.isGet ? nil : exchange(&body, with: []),
                    timeout: isLast ? call.timeout : limits.sendTimeout, stalledAt: route.stalledAt)))
    }

    // MARK: Reports

    func receive(_ report: CallReport, of number: UInt64, at now: Instant) {
        if let route = pings.removeValue(forKey: number) { return finishPing(report, on: route, at: now) }
        guard let transfer = transfers[number] else { return }
        let (call, route): (PeerCall, PeerRoute) = (transfer.call, transfer.slot.route)
        if case .failure(let failure)? = report.end { record(failure, in: transfer.slot, at: now) }
        if let status = report.head?.status {
            transfer.status = status
            if !report.isFromProxy { route.recordSuccess() } else if status >= 500 { route.isFailing = true }
            // The relay has rules of its own for the responses that it passes on.
            if report.isFromProxy, call.timeout != nil || !call.isSent {
                return fail(call, "\(CallReport.proxyReason) \(status)")
            }
        }
        guard call.isSent else { return receivePart(report, of: transfer, at: now) }
        queue.reports.append((call, report))
        guard let end = report.end else { return }
        if case .success = end, batches[number] != nil {
            let sample: Instant.TimeAmount = now - transfer.startedAt
            route.transferTime = route.transferTime?.smoothed(with: sample) ?? sample
        }
        _ = remove(number)
    }

    private func receivePart(_ report: CallReport, of transfer: Transfer, at now: Instant) {
        switch report.end {
        case nil: break
        case .success where transfer.status == 204: send(transfer, at: now)
        case .success: fail(transfer.call, "it rejected a part of the request with \(transfer.status)")
        case .failure(let failure): fail(transfer.call, failure.reason)
        }
    }

    private func fail(_ call: PeerCall, _ reason: String) {
        cancel(call)
        queue.fail(call, reason)
    }

    private func record(_ failure: CallReport.Failure, in slot: ChannelSlot, at now: Instant) {
        if failure.reached, failure.reason == PeerCall.timeoutReason { slot.route.stalledAt = now }
        guard !failure.reached, !failure.wasQueued else { return }
        slot.route.recordFailure(limits, at: now)
        // The peer may return with a later release.
        slot.usesTransfers = false
    }

    // MARK: Frozen connections

    /// Pings the peers that leave a batch unanswered, on a new connection. Returns when to check again.
    func checkBatches(headers: [String], at now: Instant) -> Instant {
        var deadline: Instant = .never
        for (_, transfer) in batches.sorted(by: { $0.key < $1.key }) {
            let route: PeerRoute = transfer.slot.route
            guard let usual = route.transferTime else { continue }
            let due: Instant = max(transfer.startedAt + limits.pingDelay + usual * 2, route.nextPingAt)
            guard due <= now else {
                deadline = min(deadline, due)
                continue
            }
            (route.stalledAt, route.nextPingAt) = (now, now + limits.sendTimeout)
            nextPing -= 1
            pings[nextPing] = route
            rootThread.post(
                .start(
                    nextPing,
                    CurlThread.Transfer(
                        url: route.origin + ChannelUpgrade.pingPath, address: route.address, headers: headers,
                        body: nil, timeout: limits.sendTimeout, stalledAt: now)))
        }
        return deadline
    }

    /// If the ping has overtaken batches, their connections are frozen. Heartbeats can't wait for them.
    private func finishPing(_ report: CallReport, on route: PeerRoute, at now: Instant) {
        guard report.head != nil, !report.isFromProxy, let stalledAt = route.stalledAt else { return }
        let overtaken: [Transfer] = batches.values.filter {
            $0.slot.route === route && $0.startedAt < stalledAt
        }
        for transfer in overtaken.sorted(by: { $0.call.number < $1.call.number }) {
            fail(transfer.call, PeerCall.silenceReason)
        }
        if overtaken.isEmpty { (route.stalledAt, route.nextPingAt) = (nil, now + limits.falseAlarmPause) }
    }

    /// Only a new transfer makes libcurl close old connections, and none follows once all peers have started.
    func closeIdleConnections(unless areNeeded: () -> Bool, at now: Instant) {
        guard let lastTransferAt, now - lastTransferAt >= Self.idleInterval, transfers.isEmpty, !areNeeded()
        else { return }
        self.lastTransferAt = nil
        for thread in [rootThread] + threads.values { thread.post(.closeIdleConnections) }
    }
}

package import Curl
package import Platform
package import Primitives

/// Sends the requests of a whole node to its peers, and to itself. The main event loop drives it.
package final class PeerClient {
    private static let reportsToken: UInt64 = .max
    private static let idleInterval: Instant.TimeAmount = .seconds(5)
    /// When to ask again for an upgrade that was refused: by a node that may be starting, and by any other.
    private static let startupRetry: Instant.TimeAmount = .seconds(1)
    private static let upgradeRetry: Instant.TimeAmount = .seconds(10)

    /// The header lines of upgrade requests and pings.
    package var headers: [String] = [] { didSet { ping = Self.makePing(headers) } }
    /// Returns a member's current URL. The one in a request may be out of date.
    package var locate: (NodeID) -> String? = { _ in nil }
    let limits: PeerLimits
    private let cluster: ClusterID
    private let localID: NodeID
    private let process: UInt64
    private let queue: ReportQueue = ReportQueue()
    private let reports: Mailbox<CurlThread.Report>
    private let thread: CurlThread
    private let transfers: TransferPool
    private var ping: RequestTemplate = PeerClient.makePing([])
    private let local: ClientChannel
    private var poller: Poller
    private var ready: [Poller.Ready] = []
    private var buffer: [UInt8] = Array(repeating: 0, count: 64 << 10)
    /// Indexed by ``TrafficClass``.
    private var slots: [NodeID: [ChannelSlot]] = [:]
    private var channels: [Int32: ClientChannel] = [:]
    private var attempts: [UInt64: ChannelSlot] = [:]
    private var unflushed: [ChannelSlot] = []
    /// The sockets whose TLS sessions may hold more input.
    private var unread: [Int32] = []
    private var nextCheck: Instant = .never
    private var now: Instant = Clock.now()
    private var lastNumber: UInt64 = 0

    package init(cluster: ClusterID, localID: NodeID, limits: PeerLimits, files: ClientFiles)
        throws(SystemError)
    {
        let reports: Mailbox<CurlThread.Report> = try Mailbox(capacity: .max)
        let poller: Poller = try Poller()
        try poller.add(reports.wakeup.descriptor, token: Self.reportsToken, for: .read)
        thread = try CurlThread(named: "peers", limits: limits, files: files, reports: reports)
        transfers = TransferPool(limits: limits, queue: queue, rootThread: thread) {
            try? CurlThread(named: $0, limits: limits, files: files, reports: reports)
        }
        self.cluster = cluster
        self.localID = localID
        self.limits = limits
        self.reports = reports
        self.poller = poller
        process = Entropy.seed()
        local = ClientChannel(nil, address: nil, queue: queue, at: .zero)
    }

    private static func makePing(_ headers: [String]) -> RequestTemplate {
        RequestTemplate(
            key: RequestTemplate.keyCount - 1, url: ChannelUpgrade.pingPath, headers: headers, isGet: true)
    }

    // MARK: Calls

    /// Queues a request for the next ``flush()``. Only ``poll()`` calls the handler.
    package func start(
        _ template: RequestTemplate, body: [UInt8], to node: NodeID, as trafficClass: TrafficClass,
        _ delivery: PeerCall.Delivery, handler: @escaping (CallReport) -> Void
    ) -> PeerCall {
        lastNumber += 1
        now = Clock.now()
        let call: PeerCall = PeerCall(number: lastNumber, template, body: body, delivery, at: now)
        call.handler = handler
        if node == localID {
            local.open(call, at: now)
        } else if let slot = slots[node]?[trafficClass.rawValue], !slot.route.addresses.isEmpty {
            slot.pending.append(call)
            scheduleFlush(of: slot)
        } else {
            queue.fail(call, "the peer's address is not known")
        }
        return call
    }

    /// Allows this many more bytes of a response that is delivered in parts.
    package func acknowledge(_ count: Int, of call: PeerCall) {
        transfers.acknowledge(count, of: call)
        call.channel?.acknowledge(count, of: call)
        scheduleFlush(of: call.channel?.slot)
    }

    /// Ends a call without a report. Only a channel can pass on `clientClosed`.
    package func cancel(_ call: PeerCall, clientClosed: Bool = false) {
        call.handler = nil
        transfers.cancel(call)
        scheduleFlush(of: call.channel?.slot)
        call.channel?.reset(call, clientClosed: clientClosed)
    }

    /// Whether a call has a connection of its own, because its peer has no channel.
    package func isTransfer(_ call: PeerCall) -> Bool { transfers.contains(call) }
    package var transferCount: Int { transfers.count }

    /// Lets large requests without a channel travel in parts. All peers must accept those.
    package func splitLargeRequests() { transfers.splitsRequests = true }

    // MARK: Peers

    /// There are no DNS lookups here, so a peer is unreachable until this has been called.
    package func setAddresses(_ addresses: [SocketAddress], of node: NodeID) {
        let route: PeerRoute = slots[node]?.first?.route ?? PeerRoute(node: node)
        slots[node] = slots[node] ?? TrafficClass.allCases.map { ChannelSlot(route: route, $0) }
        route.setAddresses(addresses.map(\.description))
        for slot in slots[node] ?? [] {
            if let address = slot.current?.address, !route.addresses.contains(address) {
                slot.replaceCurrent()
            }
            if let address = slot.attempt?.address, !route.addresses.contains(address) { slot.attempt = nil }
            scheduleFlush(of: slot)
        }
    }

    /// Returns false while a peer is unreachable or silent, and then reconnects without making a call wait.
    package func probe(_ node: NodeID) -> Bool {
        guard let slot = slots[node]?[TrafficClass.control.rawValue] else { return true }
        guard slot.route.isFailing else {
            return slot.current?.liveness.silence(at: now) ?? .zero < limits.pingInterval
        }
        now = Clock.now()
        if slot.nextAttemptAt <= now { connect(slot) }
        return false
    }

    /// Drops a peer's addresses and channels. Its calls fail.
    package func forget(_ node: NodeID) {
        let reason: String = "the peer was removed"
        for slot in slots.removeValue(forKey: node) ?? [] {
            slot.attempt = nil
            slot.needsReplacement = false
            for channel in slot.channels { close(channel, reason) }
            transfers.failCalls(in: slot, reason)
            for call in slot.takePending() { queue.fail(call, reason) }
        }
    }

    /// Reconnects at the next address, because another node has responded at the current one.
    package func recordMisdirection(of node: NodeID) {
        guard let slots = slots[node], !slots.contains(where: \.needsReplacement) else { return }
        slots.first?.route.rotate()
        replaceChannels(in: slots)
    }

    /// Opens new channels, which present this node's current certificate. No call is interrupted.
    package func replaceChannels() { replaceChannels(in: slots.values.flatMap { $0 }) }

    private func replaceChannels(in slots: [ChannelSlot]) {
        for slot in slots where slot.current != nil {
            slot.needsReplacement = true
            scheduleFlush(of: slot)
        }
    }

    /// Closes all channels, and releases the handlers without calling them.
    package func stop() {
        for node in slots.keys { forget(node) }
        local.failCalls("the node has stopped")
        for (call, _) in exchange(&queue.reports, with: []) { cancel(call) }
    }

    // MARK: Event loop

    /// Makes `outer` report `token` whenever ``poll()`` has I/O to do.
    package func register(with outer: borrowing Poller, token: UInt64) throws(SystemError) {
        try outer.add(poller, token: token)
    }

    /// When ``poll()`` and ``flush()`` are due even without I/O.
    package var deadline: Instant {
        queue.reports.isEmpty && unflushed.isEmpty && unread.isEmpty && !hasLocalOutput
            ? nextCheck : .zero
    }

    package func poll() {
        poller.wait(until: .zero, into: &ready)
        now = Clock.now()
        for socket in exchange(&unread, with: []) { if let channel = channels[socket] { read(channel) } }
        for event in ready {
            if event.token == Self.reportsToken {
                receiveReports()
            } else if let channel = channels[Int32(event.token)] {
                if event.isReadable || event.hasFailed { read(channel) }
                if event.isWritable { write(channel) }
            }
        }
        // Only now, because a response that waits in a socket is not a stall.
        if nextCheck <= now { checkTimeouts() }
        deliver()
    }

    /// Writes what has been queued, with one system call for each channel.
    package func flush() {
        while let slot = unflushed.popLast() {
            slot.needsFlush = false
            now = Clock.now()
            nextCheck = min(nextCheck, now + min(limits.checkInterval, limits.pingDelay))
            if !slot.pending.isEmpty { sendPending(of: slot) }
            if slot.needsReplacement, slot.nextAttemptAt <= now { connect(slot) }
            for channel in slot.replaced { write(channel) }
            if let channel = slot.current { write(channel) }
        }
    }

    package var hasLocalOutput: Bool { local.frames.hasOutput }

    /// Passes the frames for this node to `server`, which returns its own.
    package func exchangeLocally(with server: ([UInt8]) -> [UInt8]) {
        do {
            try local.receive(server(local.frames.takeOutput(at: now)), at: now)
        } catch { preconditionFailure("the node can't read its own frames") }
    }

    private func deliver() {
        for (call, report) in exchange(&queue.reports, with: []) {
            guard let handler = call.handler, let report = assemble(report, of: call) else { continue }
            if report.end != nil { cancel(call) }
            handler(report)
        }
    }

    /// Returns nil while a response that is delivered whole is incomplete.
    private func assemble(_ report: CallReport, of call: PeerCall) -> CallReport? {
        guard case .whole(let maxBytes, _) = call.delivery else { return report }
        if report.head == nil { call.response.body += report.body } else { call.response = report }
        call.response.end = report.end
        if call.response.body.count > maxBytes {
            call.response.end = .failure(
                .init(reason: "the response is larger than \(maxBytes) bytes", reached: true))
        }
        return call.response.end == nil ? nil : exchange(&call.response, with: CallReport())
    }

    // MARK: Channels

    private func scheduleFlush(of slot: ChannelSlot?) {
        if let slot, !exchange(&slot.needsFlush, with: true) { unflushed.append(slot) }
    }

    private func sendPending(of slot: ChannelSlot) {
        // Noticing a closed connection now keeps it certain that the requests have not reached the peer.
        if let channel = slot.current, !channel.hasCalls { read(channel) }
        if let channel = slot.current { verify(channel) }
        if let channel = slot.current {
            for call in slot.takePending() { channel.open(call, at: now) }
            return
        }
        slot.route.origin = locate(slot.route.node) ?? slot.pending[0].template.origin
        if now < slot.route.backoffUntil, slot.attempt == nil {
            for call in slot.takePending() {
                queue.fail(call, "backing off after a failed connection to the peer")
            }
            return
        }
        if slot.usesTransfers { for call in slot.takePending() { transfers.start(call, in: slot, at: now) } }
        if !slot.usesTransfers || slot.nextAttemptAt <= now { connect(slot) }
    }

    private func connect(_ slot: ChannelSlot, isSpare: Bool = false) {
        let route: PeerRoute = slot.route
        guard slot.attempt == nil, !route.addresses.isEmpty else { return }
        lastNumber += 1
        slot.attempt = (lastNumber, route.address, now, isSpare)
        attempts[lastNumber] = slot
        let upgrade: ChannelUpgrade = ChannelUpgrade(
            cluster: cluster, recipient: route.node, process: process)
        let request: [UInt8] = upgrade.request(to: route.origin, headers: headers)
        thread.post(.openChannel(lastNumber, url: route.origin, address: route.address, request: request))
    }

    private func finishAttempt(_ number: UInt64, _ outcome: ChannelHandshake.Outcome) {
        guard let slot = attempts.removeValue(forKey: number), slot.attempt?.number == number,
            let attempt = slot.attempt.take()
        else { return }
        slot.usesTransfers = false
        slot.nextAttemptAt = now + Self.startupRetry
        scheduleFlush(of: slot)
        if attempt.isSpare, let channel = slot.current {
            read(channel)
            if channel === slot.current, channel.liveness.heardAt > attempt.startedAt {
                // The peer was only busy.
                slot.trustedUntil = now + limits.falseAlarmPause
                slot.spareRetryAt = now + limits.sendTimeout
                return
            }
            if case .upgraded = outcome {
                channel.failBatches()
            } else {
                slot.spareRetryAt = slot.nextAttemptAt
            }
        }
        switch outcome {
        case .upgraded(let stream, let input):
            // The handshakes of TCP and of the upgrade have taken a round trip each.
            let elapsed: Instant.TimeAmount = min(now - attempt.startedAt, limits.connectTimeout)
            let channel: ClientChannel = ClientChannel(
                stream, address: attempt.address, queue: queue,
                roundTrip: Instant.TimeAmount(nanoseconds: elapsed.nanoseconds / 2), at: now)
            channel.slot = slot
            channels[stream.socket] = channel
            slot.route.recordSuccess()
            slot.replaceCurrent()
            slot.current = channel
            slot.route.lacksChannels = false
            slot.needsReplacement = false
            // The first ping tells the peer that more will follow.
            channel.pingIfDue(with: ping, limits, at: now)
            use(channel) {
                try poller.add(number: stream.socket, token: UInt64(stream.socket), for: .read)
                try channel.receive(input, at: now)
            }
        case .refused(let status, let isFromProxy):
            slot.usesTransfers = true
            // The peer may be down, or the proxy may respond like this to every upgrade.
            guard !isFromProxy || status < 500 else { return }
            slot.route.recordSuccess()
            slot.route.lacksChannels = isFromProxy || ![403, 421, 503].contains(status)
            if slot.route.lacksChannels { slot.nextAttemptAt = now + Self.upgradeRetry }
        case .failed(let reason):
            slot.route.recordFailure(limits, at: now)
            guard slot.current == nil else { return }
            slot.needsReplacement = false
            for call in slot.takePending() { queue.fail(call, reason) }
        }
    }

    private func verify(_ channel: ClientChannel) { use(channel) { try channel.stream?.verifyServer() } }

    private func read(_ channel: ClientChannel) {
        use(channel) {
            let hasMore: Bool = try buffer.withUnsafeMutableBytes { try channel.read(through: $0, at: now) }
            if hasMore, let socket = channel.stream?.socket, !unread.contains(socket) {
                unread.append(socket)
            }
        }
    }

    private func write(_ channel: ClientChannel) {
        guard let socket = channel.stream?.socket, channel.slot != nil else { return }
        use(channel) {
            try channel.write(at: now)
            guard exchange(&channel.awaitsWritability, with: channel.hasOutput) != channel.hasOutput else {
                return
            }
            try poller.set(
                number: socket, token: UInt64(socket), for: channel.hasOutput ? [.read, .write] : .read)
        }
    }

    /// Closes the channel if `body` fails.
    private func use(_ channel: ClientChannel, _ body: () throws -> Void) {
        do { try body() } catch { close(channel, "\(error)") }
    }

    private func close(_ channel: ClientChannel, _ reason: String) {
        guard let slot = channel.slot.take(), let socket = channel.stream?.socket else { return }
        if slot.current === channel { slot.current = nil }
        slot.replaced.removeAll { $0 === channel }
        poller.remove(number: socket)
        channels[socket] = nil
        channel.failCalls(reason)
    }

    private func checkTimeouts() {
        nextCheck = channels.isEmpty ? .never : now + min(Self.idleInterval, limits.idleTimeout)
        nextCheck = min(nextCheck, transfers.checkBatches(headers: headers, at: now))
        transfers.closeIdleConnections(
            unless: { slots.values.joined().contains(where: \.route.lacksChannels) }, at: now)
        for slot in slots.values.joined() {
            // The attempt goes on, for the sake of later calls.
            for call in slot.takePending() {
                let isLate: Bool =
                    slot.current == nil && now - call.startedAt >= call.timeout ?? limits.connectTimeout
                if isLate { queue.fail(call, PeerCall.timeoutReason) } else { slot.pending.append(call) }
            }
            for channel in slot.channels { check(channel, in: slot) }
            if slot.suspicionDeadline(limits) <= now { connect(slot, isSpare: true) }
            nextCheck = min(nextCheck, max(slot.suspicionDeadline(limits), now + .milliseconds(1)))
            for channel in slot.unusedChannels(limits, at: now) {
                close(channel, "the connection was replaced")
            }
            if !slot.pending.isEmpty || slot.needsReplacement
                || slot.channels.contains(where: { $0.needsChecks || $0.hasOutput })
            {
                scheduleFlush(of: slot)
            }
        }
    }

    /// Pings a channel, and replaces or closes it if it does not work.
    private func check(_ channel: ClientChannel, in slot: ChannelSlot) {
        verify(channel)
        // The response may be waiting behind other sockets in the poller.
        if channel.liveness.waitingSince != nil { read(channel) }
        guard channel.slot != nil else { return }
        let isMoving: Bool = channel.checkProgress(limits, at: now)
        let isCurrent: Bool = channel === slot.current
        let hasSuccessor: Bool = !isCurrent && slot.current != nil
        let isDead: Bool =
            channel.liveness.silence(at: now) >= (hasSuccessor ? limits.sendTimeout : limits.maxSilence)
        if isDead { close(channel, PeerCall.silenceReason) }
        if isCurrent, isDead || !isMoving {
            slot.route.isFailing = true
            slot.replaceCurrent()
            connect(slot)
        }
        guard !isDead else { return }
        channel.pingIfDue(with: ping, limits, at: now)
        nextCheck = min(nextCheck, channel.liveness.pingDeadline(limits))
        if channel.hasCalls { nextCheck = min(nextCheck, now + limits.pingInterval) }
    }

    private func receiveReports() {
        var batch: [CurlThread.Report] = []
        reports.drain(into: &batch)
        for report in batch {
            switch report {
            case .channel(let number, let outcome): finishAttempt(number, outcome)
            case .transfer(let number, let report): transfers.receive(report, of: number, at: now)
            }
        }
    }
}

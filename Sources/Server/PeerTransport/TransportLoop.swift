// Drives libcurl for all peers. Each iteration waits, runs commands, advances the transfers and takes the
// reports.

import Curl
import Platform
import Primitives

struct TransportLoop: ~Copyable {
    private enum Work {
        case none
        /// A retry follows an attempt on a stream, which may have reached the peer.
        case send(NodeID, batch: UInt64, isRetry: Bool)
        case fetch(Fetch)
    }

    private static let wakeupToken = UInt64.max
    private static let contentType = ["Content-Type: application/x-parley-frames"]
    private static let unknownAddressReason = "the peer's address is not known"

    private let limits: PeerTransport.Limits
    private var reports: [PeerReport] = []
    private var ready: [Poller.Ready] = []
    private var poller: Poller
    private var multi: MultiHandle
    private var streams: PeerStreamPool?
    private var peers: [NodeID: Peer] = [:]
    /// The send or fetch that each libcurl transfer is performing, indexed by the transfer's slot in the
    /// multi handle.
    private var work: [Work] = []
    /// The stall detector of each libcurl transfer, indexed by the transfer's slot.
    private var stallDetectors: [StallDetector] = []
    /// When to next check for sends that have stopped making progress.
    private var nextStallCheck = Instant.never
    private var fetches = 0
    /// The downloads that are paused until a `continueFetch` command requests their next range.
    private var pausedFetches: [UInt64: Fetch] = [:]
    private var sockets = CurlSockets()
    private var now = Instant.zero

    init(limits: PeerTransport.Limits, headers: [String], files: ClientFiles) throws(SystemError) {
        poller = try Poller(batch: 128)
        self.limits = limits
        var settings = MultiHandle.Settings()
        settings.postHeaders = Self.contentType + headers
        settings.getHeaders = headers
        // libcurl has one timeout for both handshakes, so with TLS the stall check enforces TCP's.
        settings.connectTimeout = files.hooks == nil ? limits.connectTimeout : limits.handshakeTimeout
        settings.idleConnections = limits.idleConnections
        settings.files = files
        multi = MultiHandle(settings)
        if limits.streamsPerPeer > 0 {
            streams = PeerStreamPool(limits: limits, headers: settings.postHeaders, files: files)
        }
    }

    /// Makes `event` end a ``wait(until:)``.
    func wake(on event: borrowing EventFD) throws(SystemError) {
        try poller.add(event.descriptor, token: Self.wakeupToken, for: .read)
    }

    /// Makes another poller report `token` while one of the sockets is ready.
    func register(with outer: borrowing Poller, token: UInt64) throws(SystemError) {
        try outer.add(poller, token: token)
    }

    var deadline: Instant {
        reports.isEmpty ? min(multi.deadline, nextStallCheck, streams?.deadline ?? .never) : .zero
    }

    /// Waits for events, and lets libcurl handle its ready sockets.
    mutating func wait(until deadline: Instant) -> (isWoken: Bool, hasWritten: Bool) {
        poller.wait(until: deadline, into: &ready)
        now = Clock.now()
        var result = (isWoken: false, hasWritten: false)
        for event in ready {
            if event.token == Self.wakeupToken {
                result.isWoken = true
            } else if PeerStreamPool.owns(event.token) {
                streams?.handle(event, on: poller, at: now)
            } else {
                multi.act(on: event, at: now)
                if event.isWritable { result.hasWritten = true }
            }
        }
        // Only now, because a response that waits in a socket is not a stall.
        while let finished = multi.takeFinished() { complete(finished) }
        if nextStallCheck <= now { failStalledBatches() }
        return result
    }

    /// Starts new transfers and reports finished ones.
    mutating func advance() {
        // libcurl starts new transfers from a timer that is due immediately. Running that timer now saves an
        // event loop iteration.
        if multi.deadline <= now { multi.timeout(at: now) }
        while let finished = multi.takeFinished() { complete(finished) }
        while let finished = streams?.takeFinished() { complete(finished) }
        if multi.count == 0, streams?.isBusy != true { nextStallCheck = .never }
        sockets.update(poller, from: &multi)
        // Only now, or the removal of a closed socket could unregister a stream that reuses its descriptor.
        streams?.advanceConnections(on: poller, at: now)
    }

    mutating func takeReports(into taken: inout [PeerReport]) {
        taken.removeAll(keepingCapacity: true)
        swap(&taken, &reports)
    }

    private mutating func report(_ report: PeerReport) { reports.append(report) }

    /// Runs a command. Call ``advance()`` afterwards.
    mutating func perform(_ command: PeerCommand) {
        now = Clock.now()
        switch command {
        case .setAddresses(let peer, let authority, let addresses):
            peers[peer, default: Peer()].setAddresses(addresses.map(\.description), of: authority)
        case .send(let peer, let batch, let url, let body):
            send(Peer.Batch(number: batch, url: url, body: body), to: peer)
        case .fetch(let id, let peer, let url, let offset, let limit):
            guard fetches < limits.fetches, limit > 0 else {
                report(.fetchFailed(id: id, reason: limit > 0 ? "too many fetches" : "nothing to fetch"))
                break
            }
            fetches += 1
            fetchNext(Fetch(id: id, peer: peer, url: url, offset: offset, remaining: limit, limits: limits))
        case .continueFetch(let id):
            if let fetch = pausedFetches.removeValue(forKey: id) { fetchNext(fetch) }
        case .cancelFetch(let id):
            cancelFetch(id)
        case .forget(let peer):
            forget(peer)
        case .setHeaders(let headers):
            multi.setHeaders(post: Self.contentType + headers, get: headers)
            streams?.setHeaders(Self.contentType + headers)
        case .stop: break
        }
    }

    private mutating func complete(_ finished: MultiHandle.Finished) {
        let ended = work[finished.slot]
        work[finished.slot] = .none
        switch ended {
        case .send(let peer, let batch, let isRetry):
            complete(batch, to: peer, finished.outcome, body: finished.body, isRetry: isRetry)
        case .fetch(let fetch): complete(finished, fetch)
        case .none: preconditionFailure("libcurl reported a finished transfer in an unused slot")
        }
    }

    private mutating func assign(_ task: Work, at slot: Int) {
        while work.count <= slot {
            work.append(.none)
            stallDetectors.append(StallDetector(at: now))
        }
        work[slot] = task
        stallDetectors[slot] = StallDetector(at: now)
    }

    private var stallCheckInterval: Instant.TimeAmount {
        Instant.TimeAmount(nanoseconds: limits.sendTimeout.nanoseconds / 8)
    }

    /// Fails the sends that have stopped making progress. A slow send continues as long as it makes progress.
    private mutating func failStalledBatches() {
        streams?.failStalled(on: poller, at: now)
        nextStallCheck = streams?.isBusy == true ? now + stallCheckInterval : .never
        for slot in work.indices {
            guard case .send = work[slot] else { continue }
            nextStallCheck = now + stallCheckInterval
            let limit =
                switch multi.phase(of: slot) {
                case .connect: limits.connectTimeout
                case .handshake: limits.handshakeTimeout
                case .request: limits.sendTimeout
                }
            if stallDetectors[slot].isStalled(multi.progress(of: slot), for: limit, at: now) {
                complete(multi.failWithTimeout(slot))
            }
        }
    }

    /// Reports all pending work as failed, including the commands in `rest`, which were not run.
    mutating func finish(_ rest: [PeerCommand]) {
        for peer in peers.keys.sorted() { forget(peer) }
        for slot in work.indices {
            guard case .fetch(let fetch) = work[slot] else { continue }
            work[slot] = .none
            _ = multi.cancel(slot)
            report(.fetchFailed(id: fetch.id, reason: "the transport was stopped"))
        }
        for id in pausedFetches.keys.sorted() {
            report(.fetchFailed(id: id, reason: "the transport was stopped"))
        }
        for command in rest {
            switch command {
            case .send(let peer, let batch, _, _):
                report(.failed(peer: peer, batch: batch, reason: "the transport was stopped", reached: false))
            case .fetch(let id, _, _, _, _): report(.fetchFailed(id: id, reason: "the transport was stopped"))
            case .setAddresses, .continueFetch, .cancelFetch, .forget, .setHeaders, .stop: break
            }
        }
    }
}

// MARK: Batches

extension TransportLoop {
    private mutating func send(_ batch: Peer.Batch, to peer: NodeID) {
        var state = peers.removeValue(forKey: peer) ?? Peer()
        defer { peers[peer] = state }
        guard state.route.isKnown else { return fail(batch, peer, Self.unknownAddressReason) }
        guard state.backoffUntil <= now else {
            return fail(batch, peer, "backing off after a failed connection to the peer")
        }
        guard state.inFlight >= limits.inFlightPerPeer else { return begin(batch, peer, &state) }
        state.enqueue(batch)
        while state.queuedCount > limits.queuedPerPeer || state.queuedBytes > limits.queuedBytesPerPeer {
            guard let oldest = state.dequeue() else { break }
            fail(oldest, peer, "too many batches are queued for the peer")
        }
    }

    private mutating func begin(_ batch: Peer.Batch, _ peer: NodeID, _ state: inout Peer) {
        state.inFlight += 1
        nextStallCheck = min(nextStallCheck, now + stallCheckInterval)
        if streams?.send(batch, to: peer, via: state.route.address, on: poller, at: now) == true { return }
        post(batch, to: peer, via: state.route.address, isRetry: false)
    }

    private mutating func post(_ batch: Peer.Batch, to peer: NodeID, via address: String?, isRetry: Bool) {
        let slot = multi.post(
            batch.url, via: address, body: batch.body, timeout: limits.sendLimit,
            responseLimit: limits.maxResponseBytes, at: now)
        assign(.send(peer, batch: batch.number, isRetry: isRetry), at: slot)
        nextStallCheck = min(nextStallCheck, now + stallCheckInterval)
    }

    private mutating func complete(_ finished: PeerStreamPool.Finished) {
        let (peer, batch): (NodeID, Peer.Batch) = (finished.peer, finished.batch)
        switch finished.outcome {
        case .responded(let status, let body, _):
            complete(batch.number, to: peer, .success(status), body: body)
        case .broken, .unsupported:
            // The peer drops the batch if it has already received it.
            guard let route = peers[peer]?.route, route.isKnown else { fallthrough }
            post(batch, to: peer, via: route.address, isRetry: true)
        case .stalled: complete(batch.number, to: peer, .failure(.timeout(reached: true)), body: [])
        }
    }

    private mutating func complete(
        _ batch: UInt64, to peer: NodeID, _ outcome: Result<Int, CurlError>, body: [UInt8],
        isRetry: Bool = false
    ) {
        // Take the peer's state out of the dictionary while changing it, to avoid a copy-on-write copy of its
        // queue.
        var state = peers.removeValue(forKey: peer) ?? Peer()
        defer { peers[peer] = state }
        state.inFlight -= 1
        switch outcome {
        case .success(let status):
            state.markReachable()
            if status == 421 { state.markMisdirected() }
            report(.responded(peer: peer, batch: batch, status: status, body: body))
        case .failure(let error):
            report(.failed(peer: peer, batch: batch, reason: error.reason, reached: error.reached || isRetry))
            if error.reached && error.kind != .cannotConnect { break }
            state.markUnreachable(at: now, limits)
            while let waiting = state.dequeue() { fail(waiting, peer, error.reason) }
        }
        while state.inFlight < limits.inFlightPerPeer, let next = state.dequeue() {
            begin(next, peer, &state)
        }
    }

    private mutating func fail(_ batch: Peer.Batch, _ peer: NodeID, _ reason: String) {
        report(.failed(peer: peer, batch: batch.number, reason: reason, reached: false))
    }

    private mutating func forget(_ peer: NodeID) {
        guard var state = peers.removeValue(forKey: peer) else { return }
        for slot in work.indices {
            guard case .send(peer, let batch, let isRetry) = work[slot] else { continue }
            work[slot] = .none
            let hasSent = multi.cancel(slot) || isRetry
            report(.failed(peer: peer, batch: batch, reason: "the peer was removed", reached: hasSent))
        }
        for batch in streams?.forget(peer, on: poller) ?? [] {
            report(.failed(peer: peer, batch: batch.number, reason: "the peer was removed", reached: true))
        }
        while let waiting = state.dequeue() { fail(waiting, peer, "the peer was removed") }
    }
}

// MARK: Fetches

extension TransportLoop {
    private mutating func fetchNext(_ fetch: Fetch) {
        var fetch = fetch
        fetch.markRequested(at: now)
        let chunk = min(UInt64(fetch.chunk), fetch.remaining)
        let (last, overflow) = fetch.offset.addingReportingOverflow(chunk - 1)
        guard !overflow else { return failFetch(fetch, "the requested byte offset is too large") }
        guard let route = peers[fetch.peer]?.route, route.isKnown else {
            return failFetch(fetch, Self.unknownAddressReason)
        }
        let slot = multi.get(
            fetch.url, via: route.address, range: fetch.offset...last, timeout: limits.fetchTimeout,
            responseLimit: Int(chunk), at: now)
        assign(.fetch(fetch), at: slot)
    }

    private mutating func complete(_ finished: MultiHandle.Finished, _ fetch: Fetch) {
        let status: Int
        switch finished.outcome {
        case .success(let code): status = code
        case .failure(let error): return failFetch(fetch, error.reason)
        }
        if status == 200 && fetch.offset == 0 && fetch.total == nil {
            // The server ignored the range and sent the whole resource, which fits into one range.
            return completeFetch(fetch, finished.body)
        }
        guard status == 206 else { return failFetch(fetch, "the peer returned status \(status)") }
        guard let range = finished.contentRange.flatMap(Fetch.parse(contentRange:)),
            range.first == fetch.offset, range.last - range.first + 1 == UInt64(finished.body.count)
        else { return failFetch(fetch, "the peer returned a different range than was requested") }
        guard fetch.total == nil || fetch.total == range.total else {
            return failFetch(fetch, "the resource changed while it was fetched")
        }
        var next = fetch
        next.adjustChunkSize(at: now, limits)
        next.total = range.total
        next.offset = range.last + 1
        next.remaining = fetch.remaining - UInt64(finished.body.count)
        guard next.offset < range.total else { return completeFetch(fetch, finished.body) }
        report(.fetched(id: fetch.id, offset: fetch.offset, bytes: finished.body, isLast: false))
        guard next.remaining > 0 else { return failFetch(next, "the resource is larger than the limit") }
        pausedFetches[next.id] = next
    }

    private mutating func completeFetch(_ fetch: Fetch, _ bytes: [UInt8]) {
        fetches -= 1
        report(.fetched(id: fetch.id, offset: fetch.offset, bytes: bytes, isLast: true))
    }

    private mutating func failFetch(_ fetch: Fetch, _ reason: String) {
        fetches -= 1
        report(.fetchFailed(id: fetch.id, reason: reason))
    }

    private mutating func cancelFetch(_ id: UInt64) {
        if pausedFetches.removeValue(forKey: id) != nil { fetches -= 1 }
        for slot in work.indices {
            guard case .fetch(let fetch) = work[slot], fetch.id == id else { continue }
            work[slot] = .none
            _ = multi.cancel(slot)
            fetches -= 1
        }
    }
}

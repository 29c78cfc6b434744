// The transport's event loop. Each iteration waits, lets libcurl handle the ready sockets, runs all commands,
// reports finished transfers, starts queued ones, and updates the poller.

import Curl
import Platform
import Primitives
import Synchronization

struct TransportLoop: ~Copyable {
    private enum Work {
        case none
        case send(NodeID, batch: UInt64)
        case fetch(Fetch)
    }

    private static let bellToken = UInt64.max
    private static let contentType = ["Content-Type: application/x-parley-frames"]
    private static let lost = "the peer's address is not known"

    private let limits: PeerTransport.Limits
    private let commands: Mailbox<PeerCommand>
    private let stop: Stop
    private let report: @Sendable (PeerReport) -> Void
    private var poller: Poller
    private var multi: MultiHandle
    private var peers: [NodeID: Peer] = [:]
    /// The work in each of the multi handle's slots.
    private var work: [Work] = []
    /// The stall detector of each slot.
    private var motions: [Motion] = []
    /// When to check for stalled batches.
    private var nextLook = Instant.never
    private var fetches = 0
    /// The fetches that are paused until the owner requests their next range.
    private var resting: [UInt64: Fetch] = [:]
    /// Whether each of libcurl's sockets is registered with the poller, indexed by descriptor.
    private var watched: [Bool] = []
    private var now = Instant.zero

    init(
        limits: PeerTransport.Limits, headers: [String], files: ClientFiles,
        commands: Mailbox<PeerCommand>, stop: Stop,
        report: @escaping @Sendable (PeerReport) -> Void
    ) throws(SystemError) {
        let poller = try Poller(batch: 128)
        try poller.add(commands.bell.descriptor, token: Self.bellToken, for: .read)
        self.limits = limits
        self.commands = commands
        self.stop = stop
        self.report = report
        self.poller = poller
        var settings = MultiHandle.Settings()
        settings.postHeaders = Self.contentType + headers
        settings.getHeaders = headers
        settings.connectTimeout = limits.connectTimeout
        settings.files = files
        multi = MultiHandle(settings)
    }

    consuming func run() {
        var ready: [Poller.Ready] = []
        var batch: [PeerCommand] = []
        var changes: [MultiHandle.SocketChange] = []
        while !stop.flag.load(ordering: .acquiring) {
            poller.wait(until: min(multi.deadline, nextLook), into: &ready)
            now = Clock.now()
            for event in ready {
                if event.token == Self.bellToken {
                    commands.drain(into: &batch)
                } else {
                    multi.act(
                        on: Int32(truncatingIfNeeded: event.token), read: event.isReadable,
                        write: event.isWritable,
                        failed: event.hasFailed, at: now)
                }
            }
            for command in batch {
                guard obey(command) else {
                    stop.flag.store(true, ordering: .releasing)
                    break
                }
            }
            batch.removeAll(keepingCapacity: true)
            // New transfers are due immediately, and starting them here saves an iteration.
            if multi.deadline <= now { multi.timeout(at: now) }
            while let finished = multi.takeFinished() { complete(finished) }
            if nextLook <= now { endStopped() }
            multi.takeChanges(into: &changes)
            for change in changes { apply(change) }
        }
        finish()
    }

    private mutating func apply(_ change: MultiHandle.SocketChange) {
        var interest: Poller.Interest = []
        if change.read { interest.insert(.read) }
        if change.write { interest.insert(.write) }
        let socket = Int(change.socket)
        while watched.count <= socket { watched.append(false) }
        defer { watched[socket] = !interest.isEmpty }
        guard !interest.isEmpty else { return poller.remove(number: change.socket) }
        // A failure means that libcurl has closed the socket. Its own timeouts then end the transfer.
        try? poller.set(
            number: change.socket, token: UInt64(change.socket), for: interest, isNew: !watched[socket])
    }

    /// Runs a command. Returns false for the stop command.
    private mutating func obey(_ command: PeerCommand) -> Bool {
        switch command {
        case .locate(let peer, let place, let addresses):
            peers[peer, default: Peer()].locate(addresses.map(\.description), of: place)
        case .send(let peer, let batch, let url, let body):
            send(Peer.Batch(number: batch, url: url, body: body), to: peer)
        case .fetch(let id, let peer, let url, let offset, let limit):
            guard fetches < limits.fetches, limit > 0 else {
                report(.fetchFailed(id: id, reason: limit > 0 ? "too many fetches" : "nothing to fetch"))
                break
            }
            fetches += 1
            fetchNext(Fetch(id: id, peer: peer, url: url, offset: offset, left: limit, limits: limits))
        case .continueFetch(let id):
            if let fetch = resting.removeValue(forKey: id) { fetchNext(fetch) }
        case .cancelFetch(let id):
            cancelFetch(id)
        case .forget(let peer):
            forget(peer)
        case .say(let headers): multi.say(post: Self.contentType + headers, get: headers)
        case .stop:
            return false
        }
        return true
    }

    private mutating func complete(_ finished: MultiHandle.Finished) {
        let ended = work[finished.place]
        work[finished.place] = .none
        switch ended {
        case .send(let peer, let batch): complete(finished, peer, batch)
        case .fetch(let fetch): complete(finished, fetch)
        case .none: preconditionFailure("an unknown transfer finished")
        }
    }

    private mutating func note(_ task: Work, at place: Int) {
        while work.count <= place {
            work.append(.none)
            motions.append(Motion(at: now))
        }
        work[place] = task
        motions[place] = Motion(at: now)
    }

    private var lookInterval: Instant.Span {
        Instant.Span(nanoseconds: limits.sendTimeout.nanoseconds / 8)
    }

    /// Fails the batches that have stalled. Slow batches continue as long as they make progress.
    private mutating func endStopped() {
        nextLook = .never
        for place in work.indices {
            guard case .send = work[place] else { continue }
            nextLook = now + lookInterval
            if motions[place].hasStopped(multi.motion(of: place), for: limits.sendTimeout, at: now) {
                complete(multi.giveUp(place))
            }
        }
    }

    /// Reports all pending work as failed.
    private mutating func finish() {
        for peer in peers.keys.sorted() { forget(peer) }
        for place in work.indices {
            guard case .fetch(let fetch) = work[place] else { continue }
            work[place] = .none
            _ = multi.cancel(place)
            report(.fetchFailed(id: fetch.id, reason: "the transport was stopped"))
        }
        for id in resting.keys { report(.fetchFailed(id: id, reason: "the transport was stopped")) }
        // Fail the commands that arrived after the last iteration.
        var rest: [PeerCommand] = []
        commands.drain(into: &rest)
        for command in rest {
            switch command {
            case .send(let peer, let batch, _, _):
                report(.failed(peer: peer, batch: batch, reason: "the transport was stopped", reached: false))
            case .fetch(let id, _, _, _, _): report(.fetchFailed(id: id, reason: "the transport was stopped"))
            case .locate, .continueFetch, .cancelFetch, .forget, .say, .stop: break
            }
        }
    }
}

// MARK: Batches

extension TransportLoop {
    private mutating func send(_ batch: Peer.Batch, to peer: NodeID) {
        var state = peers.removeValue(forKey: peer) ?? Peer()
        defer { peers[peer] = state }
        guard state.route.isKnown else { return fail(batch, peer, Self.lost) }
        guard state.restsUntil <= now else {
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
        let place = multi.post(
            batch.url, via: state.route.address, body: batch.body, timeout: limits.sendLimit,
            responseLimit: limits.answer, at: now)
        note(.send(peer, batch: batch.number), at: place)
        nextLook = min(nextLook, now + lookInterval)
        state.inFlight += 1
    }

    private mutating func complete(_ finished: MultiHandle.Finished, _ peer: NodeID, _ batch: UInt64) {
        // Remove and reinsert the state, so that its queue is mutated without a copy.
        var state = peers.removeValue(forKey: peer) ?? Peer()
        defer { peers[peer] = state }
        state.inFlight -= 1
        switch finished.outcome {
        case .success(let status):
            state.becomeReachable()
            if status == 421 { state.becomeMistaken() }
            report(.answered(peer: peer, batch: batch, status: status, body: finished.body))
        case .failure(let error):
            report(.failed(peer: peer, batch: batch, reason: error.reason, reached: error.reached))
            if error.reached && error.kind != .cannotConnect { break }
            state.becomeUnreachable(at: now, limits)
            while let waiting = state.dequeue() { fail(waiting, peer, error.reason) }
        }
        while state.inFlight < limits.inFlightPerPeer, let next = state.dequeue() {
            begin(next, peer, &state)
        }
    }

    private func fail(_ batch: Peer.Batch, _ peer: NodeID, _ reason: String) {
        report(.failed(peer: peer, batch: batch.number, reason: reason, reached: false))
    }

    private mutating func forget(_ peer: NodeID) {
        guard var state = peers.removeValue(forKey: peer) else { return }
        for place in work.indices {
            guard case .send(peer, let batch) = work[place] else { continue }
            work[place] = .none
            let hasSent = multi.cancel(place)
            report(.failed(peer: peer, batch: batch, reason: "the peer was removed", reached: hasSent))
        }
        while let waiting = state.dequeue() { fail(waiting, peer, "the peer was removed") }
    }
}

// MARK: Fetches

extension TransportLoop {
    private mutating func fetchNext(_ fetch: Fetch) {
        var fetch = fetch
        fetch.ask(at: now)
        let chunk = min(UInt64(fetch.chunk), fetch.left)
        let (last, overflow) = fetch.offset.addingReportingOverflow(chunk - 1)
        guard !overflow else { return end(fetch, "the offset is too large") }
        guard let route = peers[fetch.peer]?.route, route.isKnown else { return end(fetch, Self.lost) }
        let place = multi.get(
            fetch.url, via: route.address, range: fetch.offset...last, timeout: limits.fetchTimeout,
            responseLimit: Int(chunk), at: now)
        note(.fetch(fetch), at: place)
    }

    private mutating func complete(_ finished: MultiHandle.Finished, _ fetch: Fetch) {
        let status: Int
        switch finished.outcome {
        case .success(let code): status = code
        case .failure(let error): return end(fetch, error.reason)
        }
        if status == 200 && fetch.offset == 0 && fetch.total == nil {
            // The server ignored the range and sent the whole resource, which fits into one range.
            return endWell(fetch, finished.body)
        }
        guard status == 206 else { return end(fetch, "the peer returned status \(status)") }
        guard let range = finished.contentRange.flatMap(Fetch.parse(contentRange:)),
            range.first == fetch.offset, range.last - range.first + 1 == UInt64(finished.body.count)
        else { return end(fetch, "the peer returned a different range than was requested") }
        guard fetch.total == nil || fetch.total == range.total else {
            return end(fetch, "the resource changed while it was fetched")
        }
        var next = fetch
        next.pace(at: now, limits)
        next.total = range.total
        next.offset = range.last + 1
        next.left = fetch.left - UInt64(finished.body.count)
        guard next.offset < range.total else { return endWell(fetch, finished.body) }
        report(.fetched(id: fetch.id, offset: fetch.offset, bytes: finished.body, isLast: false))
        guard next.left > 0 else { return end(next, "the resource is larger than the limit") }
        resting[next.id] = next
    }

    private mutating func endWell(_ fetch: Fetch, _ bytes: [UInt8]) {
        fetches -= 1
        report(.fetched(id: fetch.id, offset: fetch.offset, bytes: bytes, isLast: true))
    }

    private mutating func end(_ fetch: Fetch, _ reason: String) {
        fetches -= 1
        report(.fetchFailed(id: fetch.id, reason: reason))
    }

    private mutating func cancelFetch(_ id: UInt64) {
        if resting.removeValue(forKey: id) != nil { fetches -= 1 }
        for place in work.indices {
            guard case .fetch(let fetch) = work[place], fetch.id == id else { continue }
            work[place] = .none
            _ = multi.cancel(place)
            fetches -= 1
        }
    }
}

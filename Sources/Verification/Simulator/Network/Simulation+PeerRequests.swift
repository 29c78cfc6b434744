// Requests between nodes, as the production transport sends them: a POST with a batch of messages, whose
// response can contain messages too.
//
// A request times out after two seconds without progress. After a failure to connect, requests to that peer
// fail immediately for a short time. A failure reported as "not delivered" is always accurate, but many
// undelivered requests are reported as "may have arrived".

import Primitives
import Replication

extension Simulation {
    private static var sendTimeout: Int64 { 2_000_000_000 }
    private static var connectTimeout: Int64 { 1_000_000_000 }

    func post(_ envelope: Envelope, from node: SimulatedNode) {
        let (from, to) = (node.index, Int(envelope.to.rawValue) - 1)
        guard nodes.indices.contains(to), to != from else { return }
        let link = network.linkIndex(from, to)
        let body = envelope.encode()
        statistics.peerRequests += 1
        statistics.bytes += body.count
        hash.add(from << 48 | to << 32 | body.count)
        hash.add(body.suffix(3).reduce(0) { $0 << 8 | Int($1) })
        let id = network.requests.insert(
            SimulatedRequest(
                from: from, to: to, incarnation: node.incarnation, batch: envelope.batch,
                lastProgressAt: time, body: body))
        track(id, on: link)
        if network.links[link].backoffUntil > time {
            return breakConnection(id, after: 1_000, reached: false)
        }
        let target = nodes[to]
        let isUp = target.isAlive
        let isEstablished = network.links[link].isEstablished
        if network.isCut(from, to) || (target.isPoweredOff && !isUp) {
            // The peer is unreachable: connecting times out after one second, and a request on an open
            // connection after two.
            if !isEstablished { breakConnection(id, after: Self.connectTimeout, reached: false) }
            return recordLoss(id, .request)
        }
        guard isUp else {
            let arrival = network.arrivalTime(on: link, at: time)
            return breakConnection(id, after: arrival - time, reached: isEstablished)
        }
        send(id, on: link)
    }

    private func send(_ id: SimulatedRequestID, on link: Int) {
        let plan = network.plan
        if network.dropsMessage(on: link) {
            // Half of the losses break the connection, and the other half time out.
            if network.links[link].random.coinFlip() {
                breakConnection(id, after: network.arrivalTime(on: link, at: time) - time, reached: true)
            }
            return recordLoss(id, .request)
        }
        let arrival = arrivalTime(id, bytes: network.requests[id].body.count, on: link)
        transmit(.request(post: id.slot, generation: id.generation, copy: 0), id, on: link, at: arrival)
        if plan.breaks > 0, network.links[link].random.happens(plan.breaks) {
            // The sender drops the connection, possibly before the request arrives.
            let after = network.links[link].random.duration(.zero, .milliseconds(20))
            breakConnection(id, after: after.nanoseconds, reached: true)
        }
        if let span = network.duplicateDelays.last {
            transmit(
                ScheduledEvent.request(post: id.slot, generation: id.generation, copy: 1), id, on: link,
                at: arrival + span.nanoseconds)
            if isObserved { emit(.duplicated(transmission(id, .request))) }
        } else if plan.duplicates > 0, network.links[link].random.happens(plan.duplicates) {
            var later = network.arrivalTime(on: link, at: time)
            if network.links[link].random.happens(200_000) {
                later += network.links[link].random.logUniform(.milliseconds(1), .seconds(60)).nanoseconds
            }
            let copy = ScheduledEvent.request(post: id.slot, generation: id.generation, copy: 1)
            transmit(copy, id, on: link, at: later)
            if isObserved { emit(.duplicated(transmission(id, .request))) }
        }
    }

    /// Returns the arrival time of a request or its response. The sender's timeout restarts while data is
    /// being transferred.
    private func arrivalTime(_ id: SimulatedRequestID, bytes: Int, on link: Int) -> Int64 {
        let span = network.transferDelay(bytes, on: link, at: time)
        if span > 0 { network.requests[id].lastProgressAt = time + span }
        return network.arrivalTime(on: link, at: time) + span
    }

    /// Schedules a message's arrival, or holds it back if the link is clogged.
    private func transmit(_ event: ScheduledEvent, _ id: SimulatedRequestID, on link: Int, at arrival: Int64)
    {
        network.requests[id].eventsInFlight += 1
        if network.links[link].clogs > 0 {
            network.links[link].held.append(event)
        } else {
            queue.add(event, at: arrival)
        }
    }

    private func transmission(_ id: SimulatedRequestID, _ kind: Transmission.Kind) -> Transmission {
        let post = network.requests[id]
        return Transmission(
            from: kind == .request ? post.from : post.to, to: kind == .request ? post.to : post.from,
            number: post.batch, kind: kind)
    }

    private func recordLoss(_ id: SimulatedRequestID, _ kind: Transmission.Kind) {
        if isObserved { emit(.lost(transmission(id, kind))) }
    }

    /// Schedules the moment when the sender detects a broken connection.
    private func breakConnection(_ id: SimulatedRequestID, after span: Int64, reached: Bool) {
        network.requests[id].mayHaveArrived = reached
        network.requests[id].eventsInFlight += 1
        queue.add(.broken(post: id.slot, generation: id.generation), at: time + span)
    }

    // MARK: - At the receiver

    func receiveRequest(_ id: SimulatedRequestID, copy: Int) {
        guard network.requests.contains(id) else { return }
        network.requests[id].eventsInFlight -= 1
        defer { network.requests.release(id) }
        let post = network.requests[id]
        let link = network.linkIndex(post.from, post.to)
        let target = nodes[post.to]
        // If the link was cut or the receiver lost power in the meantime, the request times out.
        guard network.links[link].cuts == 0, !(target.isPoweredOff && !target.isAlive) else {
            return recordLoss(id, .request)
        }
        guard target.isAlive else {
            if !post.isClosed {
                let back = network.arrivalTime(on: network.linkIndex(post.to, post.from), at: time)
                breakConnection(id, after: back - time, reached: true)
            }
            return
        }
        var body = post.body
        if network.plan.corruption > 0, network.links[link].random.happens(network.plan.corruption) {
            body[network.links[link].random.below(body.count)] ^=
                1 << UInt8(network.links[link].random.below(8))
        }
        let envelope: Envelope
        do throws(WireError) {
            envelope = try Envelope(decoding: body)
        } catch {
            network.requests[id].isRejected = true
            return sendResponse(id)
        }
        network.links[link].isOpenAtReceiver = true
        let number = UInt64(UInt32(bitPattern: id.slot)) << 32 | UInt64(id.generation) << 1 | UInt64(copy)
        if copy == 0 {
            network.requests[id].receivedBy.first = target.incarnation
        } else {
            network.requests[id].receivedBy.second = target.incarnation
        }
        deliver(.event(.peerRequest(PeerRequestID(number), envelope)), to: target)
    }

    func respond(_ request: PeerRequestID, _ envelope: Envelope, from node: SimulatedNode) {
        let id = SimulatedRequestID(request)
        // Drop the response if the request is gone, because its sender gave up long ago.
        guard network.requests.contains(id) else { return }
        if request.rawValue & 1 == 0 {
            network.requests[id].hasResponded.first = true
        } else {
            network.requests[id].hasResponded.second = true
        }
        guard !network.requests[id].isClosed, network.requests[id].response == nil else { return }
        if !envelope.messages.isEmpty {
            let body = envelope.encode()
            statistics.bytes += body.count
            hash.add(Int(body[body.count - 1]) | Int(body[body.count - 2]) << 8 | body.count << 16)
            network.requests[id].response = body
        }
        sendResponse(id)
    }

    /// Responds that the sender was removed from the cluster.
    func rejectAsRemoved(_ request: PeerRequestID) {
        let id = SimulatedRequestID(request)
        guard network.requests.contains(id), !network.requests[id].isClosed,
            network.requests[id].response == nil
        else {
            return
        }
        (network.requests[id].isRejected, network.requests[id].reportsRemoval) = (true, true)
        sendResponse(id)
    }

    private func sendResponse(_ id: SimulatedRequestID) {
        let post = network.requests[id]
        let link = network.linkIndex(post.to, post.from)
        if network.dropsMessage(on: link) {
            if network.links[link].cuts == 0, network.links[link].random.coinFlip() {
                breakConnection(id, after: network.arrivalTime(on: link, at: time) - time, reached: true)
            }
            return recordLoss(id, .answer)
        }
        let arrival = arrivalTime(id, bytes: post.response?.count ?? 0, on: link)
        transmit(.response(post: id.slot, generation: id.generation), id, on: link, at: arrival)
    }

    // MARK: - At the sender

    func receiveResponse(_ id: SimulatedRequestID) {
        guard network.requests.contains(id) else { return }
        network.requests[id].eventsInFlight -= 1
        defer { network.requests.release(id) }
        let post = network.requests[id]
        let node = nodes[post.from]
        guard !post.isClosed else { return }
        guard !network.isCut(post.to, post.from) else { return recordLoss(id, .answer) }
        guard node.isAlive, node.incarnation == post.incarnation else { return }
        network.requests[id].isClosed = true
        let link = network.linkIndex(post.from, post.to)
        network.links[link].becomeReachable()
        if post.isRejected {
            if post.reportsRemoval { node.inbox.append(.removed(by: nodes[post.to].id)) }
            // The peer rejected the request. Still report that it may have arrived, because the peer may have
            // accepted a duplicate of it earlier.
            return deliver(
                .event(.peerFailed(nodes[post.to].id, batch: post.batch, reached: true)), to: node)
        }
        let envelope = post.response.flatMap { try? Envelope(decoding: $0) }
        deliver(.event(.peerResponded(nodes[post.to].id, batch: post.batch, envelope)), to: node)
    }

    func handleBrokenConnection(_ id: SimulatedRequestID) {
        guard network.requests.contains(id) else { return }
        network.requests[id].eventsInFlight -= 1
        defer { network.requests.release(id) }
        let post = network.requests[id]
        guard !post.isClosed else { return }
        if isObserved { emit(.broke(transmission(id, .request))) }
        failRequest(id, reached: post.mayHaveArrived)
    }

    /// Closes the request and reports the failure to the sender.
    private func failRequest(_ id: SimulatedRequestID, reached: Bool) {
        let post = network.requests[id]
        network.requests[id].isClosed = true
        let link = network.linkIndex(post.from, post.to)
        if !reached {
            network.links[link].becomeUnreachable(at: time)
        } else {
            network.links[link].isEstablished = false
        }
        closeAtReceiver(id)
        let node = nodes[post.from]
        guard node.isAlive, node.incarnation == post.incarnation else { return }
        deliver(.event(.peerFailed(nodes[post.to].id, batch: post.batch, reached: reached)), to: node)
    }

    /// Closes the connection at a receiver that has not responded yet.
    private func closeAtReceiver(_ id: SimulatedRequestID) {
        let post = network.requests[id]
        let link = network.linkIndex(post.from, post.to)
        for copy in 0...1 {
            let (incarnation, hasResponded) =
                copy == 0
                ? (post.receivedBy.first, post.hasResponded.first)
                : (post.receivedBy.second, post.hasResponded.second)
            guard incarnation > 0, incarnation == nodes[post.to].incarnation, !hasResponded,
                !network.isCut(post.from, post.to)
            else { continue }
            network.requests[id].eventsInFlight += 1
            let gone = ScheduledEvent.connectionClosed(
                post: id.slot, generation: id.generation, copy: Int32(copy))
            queue.add(gone, at: network.arrivalTime(on: link, at: time))
        }
    }

    func handleClosedConnection(_ id: SimulatedRequestID, copy: Int) {
        guard network.requests.contains(id) else { return }
        network.requests[id].eventsInFlight -= 1
        defer { network.requests.release(id) }
        let post = network.requests[id]
        let node = nodes[post.to]
        let incarnation = copy == 0 ? post.receivedBy.first : post.receivedBy.second
        guard node.isAlive, node.incarnation == incarnation else { return }
        let number = UInt64(UInt32(bitPattern: id.slot)) << 32 | UInt64(id.generation) << 1 | UInt64(copy)
        deliver(.event(.peerRequestClosed(PeerRequestID(number))), to: node)
        // In 30 % of the cases, treat the closed connection as the sender's last one, and report to the
        // receiver that the sender has disconnected.
        let link = network.linkIndex(post.from, post.to)
        if network.links[link].random.happens(300_000), node.isAlive {
            network.links[link].isOpenAtReceiver = false
            deliver(.event(.peerDisconnected(nodes[post.from].id)), to: node)
        }
    }

    // MARK: - Timeouts

    private func track(_ id: SimulatedRequestID, on link: Int) {
        network.links[link].pending.append(id)
        guard !network.links[link].isSweepScheduled else { return }
        network.links[link].isSweepScheduled = true
        queue.add(.sweep(link: Int32(link)), at: time + Self.sendTimeout)
    }

    /// Fails the requests that have timed out, and schedules the next check.
    func expireRequests(_ link: Int) {
        var rest: [SimulatedRequestID] = []
        var late: [SimulatedRequestID] = []
        for id in network.links[link].pending
        where network.requests.contains(id) && !network.requests[id].isClosed {
            if network.requests[id].lastProgressAt + Self.sendTimeout <= time {
                late.append(id)
            } else {
                rest.append(id)
            }
        }
        network.links[link].pending = rest
        network.links[link].isSweepScheduled = !rest.isEmpty
        if let first = rest.map({ network.requests[$0].lastProgressAt }).min() {
            queue.add(.sweep(link: Int32(link)), at: min(first, time) + Self.sendTimeout)
        }
        for id in late where network.requests.contains(id) && !network.requests[id].isClosed {
            if isObserved { emit(.timedOut(transmission(id, .request))) }
            failRequest(id, reached: true)
            network.requests.release(id)
        }
    }
}

extension SimulatedRequestID {
    /// Decodes the id of a peer request. The id's lowest bit distinguishes the original request from its
    /// duplicate.
    fileprivate init(_ request: PeerRequestID) {
        self.init(
            slot: Int32(truncatingIfNeeded: request.rawValue >> 32),
            generation: Int32(truncatingIfNeeded: (request.rawValue & 0xffff_ffff) >> 1))
    }
}

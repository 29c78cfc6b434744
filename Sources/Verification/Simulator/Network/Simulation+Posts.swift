// Requests between nodes, as the production transport sends them: a POST with a batch of messages, whose
// response can contain messages too.
//
// A request times out after two seconds without progress. After a failure to connect, requests to that peer
// fail immediately for a short time. A request is reported as undelivered only if that is true, but an
// undelivered request is often reported as uncertain.

import NodeCore
import Primitives
import Wire

extension Simulation {
    private static var sendTimeout: Int64 { 2_000_000_000 }
    private static var connectTimeout: Int64 { 1_000_000_000 }

    func post(_ envelope: Envelope, from node: SimulatedNode) {
        let (from, to) = (node.index, Int(envelope.to.rawValue) - 1)
        guard nodes.indices.contains(to), to != from else { return }
        let link = network.place(from, to)
        let body = envelope.encode()
        statistics.posts += 1
        statistics.bytes += body.count
        hash.add(from << 48 | to << 32 | body.count)
        hash.add(body.suffix(3).reduce(0) { $0 << 8 | Int($1) })
        let id = network.posts.insert(
            Post(from: from, to: to, life: node.life, batch: envelope.batch, moved: time, body: body))
        track(id, on: link)
        if network.links[link].restsUntil > time { return breaks(id, after: 1_000, reached: false) }
        let target = nodes[to]
        let isThere = target.isAlive
        let isEstablished = network.links[link].isEstablished
        if network.isCut(from, to) || (target.isDark && !isThere) {
            // The peer is unreachable: connecting times out after one second, and a request on an open
            // connection after two.
            if !isEstablished { breaks(id, after: Self.connectTimeout, reached: false) }
            return lose(id, .request)
        }
        guard isThere else {
            let arrival = network.arrival(on: link, at: time)
            return breaks(id, after: arrival - time, reached: isEstablished)
        }
        send(id, on: link)
    }

    private func send(_ id: PostID, on link: Int) {
        let plan = network.plan
        if network.loses(on: link) {
            // Half of the losses break the connection, and the other half time out.
            if network.links[link].random.coin() {
                breaks(id, after: network.arrival(on: link, at: time) - time, reached: true)
            }
            return lose(id, .request)
        }
        let arrival = carry(id, bytes: network.posts[id].body.count, on: link)
        travel(.request(post: id.place, generation: id.generation, copy: 0), id, on: link, at: arrival)
        if plan.breaks > 0, network.links[link].random.chance(plan.breaks) {
            // The sender drops the connection, possibly before the request arrives.
            let after = network.links[link].random.span(.zero, .milliseconds(20))
            breaks(id, after: after.nanoseconds, reached: true)
        }
        if let span = network.extraCopies.last {
            travel(
                Due.request(post: id.place, generation: id.generation, copy: 1), id, on: link,
                at: arrival + span.nanoseconds)
            if isObserved { emit(.duplicated(transit(id, .request))) }
        } else if plan.duplicates > 0, network.links[link].random.chance(plan.duplicates) {
            var later = network.arrival(on: link, at: time)
            if network.links[link].random.chance(200_000) {
                later += network.links[link].random.magnitude(.milliseconds(1), .seconds(60)).nanoseconds
            }
            let copy = Due.request(post: id.place, generation: id.generation, copy: 1)
            travel(copy, id, on: link, at: later)
            if isObserved { emit(.duplicated(transit(id, .request))) }
        }
    }

    /// Returns the arrival time of a request or its response. The sender's timeout restarts while data is
    /// being transferred.
    private func carry(_ id: PostID, bytes: Int, on link: Int) -> Int64 {
        let span = network.carry(bytes, on: link, at: time)
        if span > 0 { network.posts[id].moved = time + span }
        return network.arrival(on: link, at: time) + span
    }

    /// Schedules a message's arrival, or holds it back if the link is clogged.
    private func travel(_ due: Due, _ id: PostID, on link: Int, at arrival: Int64) {
        network.posts[id].underWay += 1
        if network.links[link].clogs > 0 {
            network.links[link].held.append(due)
        } else {
            queue.add(due, at: arrival)
        }
    }

    private func transit(_ id: PostID, _ kind: Transit.Kind) -> Transit {
        let post = network.posts[id]
        return Transit(
            from: kind == .request ? post.from : post.to, to: kind == .request ? post.to : post.from,
            number: post.batch, kind: kind)
    }

    private func lose(_ id: PostID, _ kind: Transit.Kind) {
        if isObserved { emit(.lost(transit(id, kind))) }
    }

    /// Schedules the moment when the sender detects a broken connection.
    private func breaks(_ id: PostID, after span: Int64, reached: Bool) {
        network.posts[id].reached = reached
        network.posts[id].underWay += 1
        queue.add(.broken(post: id.place, generation: id.generation), at: time + span)
    }

    // MARK: - At the receiver

    func arriveRequest(_ id: PostID, copy: Int) {
        guard network.posts.contains(id) else { return }
        network.posts[id].underWay -= 1
        defer { network.posts.release(id) }
        let post = network.posts[id]
        let link = network.place(post.from, post.to)
        let target = nodes[post.to]
        // If the link was cut or the receiver lost power in the meantime, the request times out.
        guard network.links[link].cuts == 0, !(target.isDark && !target.isAlive) else {
            return lose(id, .request)
        }
        guard target.isAlive else {
            if !post.isClosed {
                let back = network.arrival(on: network.place(post.to, post.from), at: time)
                breaks(id, after: back - time, reached: true)
            }
            return
        }
        var body = post.body
        if network.plan.corruption > 0, network.links[link].random.chance(network.plan.corruption) {
            body[network.links[link].random.below(body.count)] ^=
                1 << UInt8(network.links[link].random.below(8))
        }
        let envelope: Envelope
        do throws(WireError) {
            envelope = try Envelope(decoding: body)
        } catch {
            network.posts[id].isRefused = true
            return sendAnswer(id)
        }
        network.links[link].isSeen = true
        let number = UInt64(UInt32(bitPattern: id.place)) << 32 | UInt64(id.generation) << 1 | UInt64(copy)
        if copy == 0 {
            network.posts[id].taken.first = target.life
        } else {
            network.posts[id].taken.second = target.life
        }
        deliver(.event(.peerRequest(PeerRequestID(number), envelope, wantsJSON: false)), to: target)
    }

    func answer(_ request: PeerRequestID, _ envelope: Envelope, from node: SimulatedNode) {
        let id = PostID(request)
        // The sender may have given up long ago.
        guard network.posts.contains(id) else { return }
        if request.rawValue & 1 == 0 {
            network.posts[id].isAnswered.first = true
        } else {
            network.posts[id].isAnswered.second = true
        }
        guard !network.posts[id].isClosed, network.posts[id].answer == nil else { return }
        if !envelope.messages.isEmpty {
            let body = envelope.encode()
            statistics.bytes += body.count
            hash.add(Int(body[body.count - 1]) | Int(body[body.count - 2]) << 8 | body.count << 16)
            network.posts[id].answer = body
        }
        sendAnswer(id)
    }

    /// Responds that the sender was removed from the cluster.
    func refuse(_ request: PeerRequestID) {
        let id = PostID(request)
        guard network.posts.contains(id), !network.posts[id].isClosed, network.posts[id].answer == nil else {
            return
        }
        (network.posts[id].isRefused, network.posts[id].tellsRemoval) = (true, true)
        sendAnswer(id)
    }

    private func sendAnswer(_ id: PostID) {
        let post = network.posts[id]
        let link = network.place(post.to, post.from)
        if network.loses(on: link) {
            if network.links[link].cuts == 0, network.links[link].random.coin() {
                breaks(id, after: network.arrival(on: link, at: time) - time, reached: true)
            }
            return lose(id, .answer)
        }
        let arrival = carry(id, bytes: post.answer?.count ?? 0, on: link)
        travel(.answer(post: id.place, generation: id.generation), id, on: link, at: arrival)
    }

    // MARK: - At the sender

    func arriveAnswer(_ id: PostID) {
        guard network.posts.contains(id) else { return }
        network.posts[id].underWay -= 1
        defer { network.posts.release(id) }
        let post = network.posts[id]
        let node = nodes[post.from]
        guard !post.isClosed else { return }
        guard !network.isCut(post.to, post.from) else { return lose(id, .answer) }
        guard node.isAlive, node.life == post.life else { return }
        network.posts[id].isClosed = true
        let link = network.place(post.from, post.to)
        network.links[link].becomeReachable()
        if post.isRefused {
            if post.tellsRemoval { node.inbox.append(.removed(by: nodes[post.to].id)) }
            // The peer rejected the whole batch, but another copy of it may have arrived earlier.
            return deliver(
                .event(.peerFailed(nodes[post.to].id, batch: post.batch, reached: true)), to: node)
        }
        let envelope = post.answer.flatMap { try? Envelope(decoding: $0) }
        deliver(.event(.peerAnswered(nodes[post.to].id, batch: post.batch, envelope)), to: node)
    }

    func hearBroken(_ id: PostID) {
        guard network.posts.contains(id) else { return }
        network.posts[id].underWay -= 1
        defer { network.posts.release(id) }
        let post = network.posts[id]
        guard !post.isClosed else { return }
        if isObserved { emit(.broke(transit(id, .request))) }
        giveUp(id, reached: post.reached)
    }

    /// Closes the request and reports the failure to the sender.
    private func giveUp(_ id: PostID, reached: Bool) {
        let post = network.posts[id]
        network.posts[id].isClosed = true
        let link = network.place(post.from, post.to)
        if !reached {
            network.links[link].becomeUnreachable(at: time)
        } else {
            network.links[link].isEstablished = false
        }
        tellReceiver(id)
        let node = nodes[post.from]
        guard node.isAlive, node.life == post.life else { return }
        deliver(.event(.peerFailed(nodes[post.to].id, batch: post.batch, reached: reached)), to: node)
    }

    /// Closes the connection at a receiver that has not responded yet.
    private func tellReceiver(_ id: PostID) {
        let post = network.posts[id]
        let link = network.place(post.from, post.to)
        for copy in 0...1 {
            let (life, isAnswered) =
                copy == 0
                ? (post.taken.first, post.isAnswered.first) : (post.taken.second, post.isAnswered.second)
            guard life > 0, life == nodes[post.to].life, !isAnswered, !network.isCut(post.from, post.to)
            else { continue }
            network.posts[id].underWay += 1
            let gone = Due.gone(post: id.place, generation: id.generation, copy: Int32(copy))
            queue.add(gone, at: network.arrival(on: link, at: time))
        }
    }

    func hearGone(_ id: PostID, copy: Int) {
        guard network.posts.contains(id) else { return }
        network.posts[id].underWay -= 1
        defer { network.posts.release(id) }
        let post = network.posts[id]
        let node = nodes[post.to]
        let life = copy == 0 ? post.taken.first : post.taken.second
        guard node.isAlive, node.life == life else { return }
        let number = UInt64(UInt32(bitPattern: id.place)) << 32 | UInt64(id.generation) << 1 | UInt64(copy)
        deliver(.event(.peerRequestGone(PeerRequestID(number))), to: node)
        // Sometimes this was the last connection, so the node considers the peer disconnected.
        let link = network.place(post.from, post.to)
        if network.links[link].random.chance(300_000), node.isAlive {
            network.links[link].isSeen = false
            deliver(.event(.peerDisconnected(nodes[post.from].id)), to: node)
        }
    }

    // MARK: - Timeouts

    private func track(_ id: PostID, on link: Int) {
        network.links[link].open.append(id)
        guard !network.links[link].isSwept else { return }
        network.links[link].isSwept = true
        queue.add(.sweep(link: Int32(link)), at: time + Self.sendTimeout)
    }

    /// Fails the requests that have timed out, and schedules the next check.
    func sweep(_ link: Int) {
        var rest: [PostID] = []
        var late: [PostID] = []
        for id in network.links[link].open where network.posts.contains(id) && !network.posts[id].isClosed {
            if network.posts[id].moved + Self.sendTimeout <= time { late.append(id) } else { rest.append(id) }
        }
        network.links[link].open = rest
        network.links[link].isSwept = !rest.isEmpty
        if let first = rest.map({ network.posts[$0].moved }).min() {
            queue.add(.sweep(link: Int32(link)), at: min(first, time) + Self.sendTimeout)
        }
        for id in late where network.posts.contains(id) && !network.posts[id].isClosed {
            if isObserved { emit(.timedOut(transit(id, .request))) }
            giveUp(id, reached: true)
            network.posts.release(id)
        }
    }
}

extension PostID {
    /// Decodes the id of a peer request. Its lowest bit identifies the copy.
    fileprivate init(_ request: PeerRequestID) {
        self.init(
            place: Int32(truncatingIfNeeded: request.rawValue >> 32),
            generation: Int32(truncatingIfNeeded: (request.rawValue & 0xffff_ffff) >> 1))
    }
}

internal import Primitives

/// The dissemination of events: pushing new events to peers, repairing losses by anti-entropy, and sending
/// delivery receipts to an event's origin.
extension EventGossip {
    /// Pushes new events to random peers, starting with those that were pushed least often.
    mutating func push(at now: Instant, into effects: inout [Effect]) {
        let pending = entries.indices.filter { entries[$0].pushesLeft > 0 }.sorted {
            (entries[$1].pushesLeft, $0) < (entries[$0].pushesLeft, $1)
        }
        guard !pending.isEmpty, !peers.isEmpty else { return }
        let targets = choose(options.fanout)
        var budget = EventOptions.maxDatagramsPerRound
        for index in pending {
            let parts = EventFragment.count(of: entries[index].event.body.count) * targets.count
            guard parts <= budget else { break }
            budget -= parts
            entries[index].pushesLeft -= 1
            for target in targets {
                sendFragments(of: entries[index].event, to: target, at: now, into: &effects)
            }
        }
    }

    private mutating func choose(_ count: Int) -> [NodeID] {
        var candidates = peers
        var chosen: [NodeID] = []
        while chosen.count < count, !candidates.isEmpty {
            let index = Int(random.next(below: UInt64(candidates.count)))
            candidates.swapAt(index, candidates.count - 1)
            chosen.append(candidates.removeLast())
        }
        return chosen
    }

    private mutating func send(_ message: EventMessage, to peer: NodeID, into effects: inout [Effect]) {
        let payload = message.encode()
        counters.sent += 1
        counters.bytesSent += UInt64(payload.count)
        effects.append(.send(to: peer, payload: payload))
    }

    private mutating func sendFragments(
        of event: Event, to peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        let age = min(event.ttl, event.age + (now - event.received))
        for part in 0..<EventFragment.count(of: event.body.count) {
            let start = part * EventOptions.fragmentSize
            let bytes = event.body[start..<min(start + EventOptions.fragmentSize, event.body.count)]
            let message = EventFragment(
                id: event.id, topic: event.topic, ttl: event.ttl, age: age, hops: event.hops,
                length: event.body.count, part: part, bytes: bytes)
            send(.part(message), to: peer, into: &effects)
        }
    }

    // MARK: Receiving

    mutating func handle(_ part: EventFragment, at now: Instant, into effects: inout [Effect]) {
        // The origin may have left the cluster, or have joined without this node knowing yet.
        guard hasSpace(for: part.id.stream) else {
            counters.unknownOrigins += 1
            return
        }
        guard !isStale(part.id.stream) else {
            counters.stale += 1
            return
        }
        var isNew = !hasSeen(part.id)
        if isPlanted(.eventsComeTwice) { isNew = true }
        guard isNew, part.age < part.ttl else {
            counters.duplicates += 1
            return
        }
        let count = EventFragment.count(of: part.length)
        var parts = [ArraySlice<UInt8>?](repeating: nil, count: count)
        let index = partial.firstIndex { $0.first.id == part.id }
        if let index {
            // Ignore a fragment that is inconsistent with those already received.
            guard partial[index].first.length == part.length, partial[index].first.topic == part.topic else {
                counters.malformed += 1
                return
            }
            partial[index].parts[part.part] = part.bytes
            parts = partial[index].parts
        } else {
            parts[part.part] = part.bytes
        }
        guard parts.allSatisfy({ $0 != nil }) else {
            if index == nil {
                if partial.count == EventOptions.maxPartialEvents { partial.removeFirst() }
                partial.append(Partial(first: part, received: now, parts: parts))
            }
            return
        }
        if let index { partial.remove(at: index) }
        counters.delivered += 1
        store(
            Event(
                id: part.id, topic: part.topic, body: parts.flatMap { Array($0 ?? []) }, ttl: part.ttl,
                hops: part.hops + 1, age: part.age, received: now, position: 0), into: &effects)
    }

    // MARK: Anti-entropy

    /// Sends a digest, which lists the events that this node has seen from each publishing process (stream).
    /// The digest covers as many streams as fit in a datagram, starting where the previous digest ended.
    mutating func sendDigest(to peer: NodeID, wantsReply: Bool, into effects: inout [Effect]) {
        var digest = EventDigest(wantsReply: wantsReply, first: cursor, last: .last, streams: [])
        // The header is a kind, a Boolean, and four varints of at most ten bytes each.
        var size = 42
        for record in records where record.stream >= cursor && record.highest > 0 {
            var sets: [SeenCounters] = [record.seen]
            if !record.seen.contains(record.highest) {
                sets.append(SeenCounters())
                sets[1].formUnion(record.highest...record.highest)
            }
            var writer = ByteWriter(capacity: 32)
            for counters in sets { counters.encode(into: &writer) }
            size += 20 * sets.count + writer.count
            guard size <= MembershipOptions.maxPayloadBytes else {
                digest.last = digest.streams.last?.stream ?? cursor
                break
            }
            digest.streams += sets.map { (record.stream, $0) }
        }
        cursor = digest.last == .last ? .first : EventStream(after: digest.last)
        send(.digest(digest), to: peer, into: &effects)
    }

    /// Sends the events that the peer lacks, oldest first, and replies with a digest if it requested one.
    mutating func handleDigest(
        _ digest: EventDigest, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        expectEvents(in: digest, at: now)
        let theirs = Dictionary(digest.streams.map { ($0.stream, $0.seen) }) { first, _ in first }
        var budget = EventOptions.maxDatagramsPerRepair
        for index in entries.indices {
            let event = entries[index].event
            let stream = event.id.stream
            guard stream >= digest.first, stream <= digest.last, event.expires > now,
                theirs[stream]?.contains(event.id.counter) != true
            else { continue }
            if isPlanted(.comparisonsRepairNothing) { continue }
            budget -= EventFragment.count(of: event.body.count)
            guard budget >= 0 else { break }
            counters.repairs += 1
            sendFragments(of: event, to: peer, at: now, into: &effects)
        }
        if digest.wantsReply { sendDigest(to: peer, wantsReply: false, into: &effects) }
    }

    // MARK: Receipts

    /// Sends receipts to the events' origins, and retries with exponential backoff until they are
    /// acknowledged.
    mutating func sendReceipts(at now: Instant, into effects: inout [Effect]) {
        var receipts: [NodeID: [EventReceipt]] = [:]
        for index in entries.indices {
            guard let due = entries[index].receipt, due.at <= now else { continue }
            let event = entries[index].event
            guard origins.contains(event.id.origin),
                receipts[event.id.origin, default: []].count < EventMessage.maxReceipts
            else { continue }
            receipts[event.id.origin, default: []].append(
                EventReceipt(
                    process: event.id.process, counter: event.id.counter, hops: event.hops, age: event.age))
            entries[index].receipt = (now + due.wait, min(due.wait * 2, .seconds(30)))
        }
        for (origin, receipts) in receipts.sorted(by: { $0.key < $1.key }) {
            send(.receipts(receipts), to: origin, into: &effects)
        }
    }

    /// Records that a peer has received events that this node published. Acknowledges all receipts, even for
    /// events that are no longer stored.
    mutating func recordReceipts(_ receipts: [EventReceipt], from peer: NodeID, into effects: inout [Effect])
    {
        for receipt in receipts {
            let id = EventID(origin: localID, process: receipt.process, counter: receipt.counter)
            guard let index = entries.firstIndex(where: { $0.event.id == id }) else { continue }
            entries[index].reached[peer] = EventCoverage.Entry(
                node: peer, hops: receipt.hops, age: receipt.age)
        }
        send(.noted(receipts), to: peer, into: &effects)
    }

    mutating func clearReceipts(_ receipts: [EventReceipt], acknowledgedBy origin: NodeID) {
        for receipt in receipts {
            let id = EventID(origin: origin, process: receipt.process, counter: receipt.counter)
            guard let index = entries.firstIndex(where: { $0.event.id == id }) else { continue }
            entries[index].receipt = nil
        }
    }
}

extension EventStream {
    /// Creates the successor of `stream`: the smallest stream ID that sorts after it.
    init(after stream: EventStream) {
        self = stream
        if process < .max {
            process += 1
        } else {
            (origin, process) = (origin.next, 0)
        }
    }
}
